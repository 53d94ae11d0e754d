//! Describes the machine, for benchmark reports.

use std::fmt;

use serde::{Deserialize, Serialize};

const UNKNOWN: &str = "unknown";

/// The machine that a program runs on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The CPU model.
    pub cpu: String,
    /// The number of CPUs available to this process.
    pub cores: usize,
    /// Memory in MiB.
    pub memory_mib: u64,
    /// Operating system and kernel.
    pub os: String,
}

impl Machine {
    /// Asks the operating system. Without Linux's `/proc`, the CPU model is "unknown" and the memory is 0.
    pub fn describe() -> Self {
        let memory_kib = total_memory_kib().unwrap_or(0);
        let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Self {
            cpu: read_proc_field("/proc/cpuinfo", "model name").unwrap_or_else(|| UNKNOWN.to_owned()),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_mib: memory_kib / 1024,
            os: format!("{} {}", std::env::consts::OS, kernel).trim().to_owned(),
        }
    }

    /// Says that the machine is too busy, if this process has mostly waited for a CPU. Linux only.
    pub fn overload() -> Option<String> {
        let (mut running_s, mut waiting_s) = (0.0, 0.0);
        for thread in std::fs::read_dir("/proc/self/task").ok()?.flatten() {
            let text = std::fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            let mut seconds = text.split(' ').map(|nanoseconds| nanoseconds.parse().unwrap_or(0.0) / 1e9);
            running_s += seconds.next().unwrap_or(0.0);
            waiting_s += seconds.next().unwrap_or(0.0);
        }
        (waiting_s > f64::max(2.0, 5.0 * running_s)).then(|| {
            format!("the machine is too busy: {waiting_s:.0} s of waiting for {running_s:.1} s of CPU time")
        })
    }
}

/// Leaves out what is unknown.
impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.cores, self.cpu.as_str()) {
            (1, UNKNOWN) => write!(f, "1 core, ")?,
            (cores, UNKNOWN) => write!(f, "{cores} cores, ")?,
            (cores, cpu) => write!(f, "{cores} × {cpu}, ")?,
        }
        if self.memory_mib > 0 {
            write!(f, "{} MiB, ", self.memory_mib)?;
        }
        f.write_str(&self.os)
    }
}

/// Reads the number in a line such as `MemTotal: 16384000 kB`.
fn total_memory_kib() -> Option<u64> {
    let value = read_proc_field("/proc/meminfo", "MemTotal")?;
    value.split_whitespace().next()?.parse().ok()
}

/// Returns the value of the first `key: value` line with this key, from a file in Linux's `/proc`.
fn read_proc_field(path: &str, key: &str) -> Option<String> {
    let text = std::fs::read_to_string(path).ok()?;
    let line = text.lines().find(|line| line.starts_with(key))?;
    let (_, value) = line.split_once(':')?;
    Some(value.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_description_has_only_what_is_known() {
        let machine = Machine { cpu: UNKNOWN.into(), cores: 8, memory_mib: 0, os: "macos".into() };
        assert_eq!(machine.to_string(), "8 cores, macos");
        assert_eq!(
            Machine { cpu: "M1".into(), memory_mib: 512, ..machine }.to_string(),
            "8 × M1, 512 MiB, macos"
        );
    }
}
