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
    /// Reads the description from the operating system. A value that cannot be read is "unknown", or 0.
    pub fn describe() -> Self {
        let field = |file: &str, key: &str| {
            let text = std::fs::read_to_string(file).ok()?;
            let line = text.lines().find(|line| line.starts_with(key))?;
            Some(line.split_once(':')?.1.trim().to_owned())
        };
        let memory_kib = field("/proc/meminfo", "MemTotal")
            .and_then(|text| text.split_whitespace().next().and_then(|n| n.parse::<u64>().ok()));
        let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
        Self {
            cpu: field("/proc/cpuinfo", "model name").unwrap_or_else(|| UNKNOWN.to_owned()),
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            memory_mib: memory_kib.unwrap_or(0) / 1024,
            os: format!("{} {}", std::env::consts::OS, kernel).trim().to_owned(),
        }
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
