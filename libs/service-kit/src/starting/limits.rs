//! Raises the open file limit. A thousand buyers need two thousand sockets if all services run in one
//! process, and many shells start programs with a limit of 1,024.

/// The open file limit (`RLIMIT_NOFILE`) to request.
const NOFILE_TARGET: u64 = 65_536;
/// The lowest limit that supports a burst of a thousand buyers.
const NOFILE_FOR_BURST: u64 = 8_192;

const CONNECTIONS_MAX: u64 = 16_384;
const CONNECTIONS_MIN: u64 = 64;

/// Returns how many connections one port may have: a quarter of the open file limit, because there are other
/// ports, outgoing connections and files.
pub fn connections_max() -> usize {
    let files_max = rlimit::Resource::NOFILE.get_soft().unwrap_or(NOFILE_TARGET);
    let connections = (files_max / 4).clamp(CONNECTIONS_MIN, CONNECTIONS_MAX);
    usize::try_from(connections).expect("a small number")
}

/// Raises the open file limit as far as the system allows, and warns if that is too low. On Linux, also
/// pre-sizes the file descriptor table.
pub fn raise_nofile() {
    match rlimit::increase_nofile_limit(NOFILE_TARGET) {
        Ok(limit) if limit >= NOFILE_FOR_BURST => tracing::debug!(limit, "open files"),
        Ok(limit) => tracing::warn!(limit, "the open file limit is low; large bursts may be rejected"),
        Err(error) => tracing::warn!(%error, "cannot raise the open file limit"),
    }
    #[cfg(target_os = "linux")]
    grow_file_table();
}

/// Linux doubles a process's file descriptor table whenever it is full, and each time blocks the thread for
/// 10 ms or more. The buyers of the first burst would arrive far apart (decision 0029). The table never
/// shrinks, so briefly opening one high-numbered descriptor grows it for good.
#[cfg(target_os = "linux")]
fn grow_file_table() {
    let files_max =
        rlimit::Resource::NOFILE.get_soft().map_or(NOFILE_FOR_BURST, |limit| limit.min(NOFILE_FOR_BURST));
    let highest_fd = i32::try_from(files_max).expect("a small number") - 1;
    let duplicate_to_highest_fd = |file| Ok(rustix::io::fcntl_dupfd_cloexec(file, highest_fd)?);
    if let Err(error) = std::fs::File::open("/dev/null").and_then(duplicate_to_highest_fd) {
        tracing::debug!(%error, "the table of open files grows when it is needed");
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_open_files_has_room_for_a_burst() {
        raise_nofile();

        let status = std::fs::read_to_string("/proc/self/status").expect("Linux has /proc/self/status");
        let table_size =
            status.lines().find_map(|line| line.strip_prefix("FDSize:")).expect("an FDSize line");
        let table_size: u64 = table_size.trim().parse().expect("a number");
        let limit = rlimit::Resource::NOFILE.get_soft().expect("the soft limit on open files");
        assert!(table_size >= limit.min(NOFILE_FOR_BURST), "{table_size}");
    }
}
