//! The limit of open files. A thousand buyers need two thousand sockets if all services run in one process, and many
//! shells start programs with a limit of 1,024.

/// The limit to request.
const NOFILE_WANTED: u64 = 65_536;
/// Too few for a burst of a thousand buyers if the limit is lower.
const NOFILE_ENOUGH: u64 = 8_192;

/// Most connections of one port.
const CONNECTIONS_MAX: u64 = 16_384;
/// Fewest connections of one port.
const CONNECTIONS_MIN: u64 = 64;

/// Returns how many connections one port may have: a quarter of the open files, because there are other ports, outgoing
/// connections and files.
pub fn connections_max() -> usize {
    let files = rlimit::Resource::NOFILE.get_soft().unwrap_or(NOFILE_WANTED);
    let connections = (files / 4).clamp(CONNECTIONS_MIN, CONNECTIONS_MAX);
    usize::try_from(connections).expect("a small number")
}

/// Raises the limit of open files as far as the system allows, and warns if that is not enough.
pub fn raise_nofile() {
    match rlimit::increase_nofile_limit(NOFILE_WANTED) {
        Ok(limit) if limit >= NOFILE_ENOUGH => tracing::debug!(limit, "open files"),
        Ok(limit) => tracing::warn!(limit, "few files may be open at once; large bursts may be refused"),
        Err(error) => tracing::warn!(%error, "cannot raise the limit of open files"),
    }
}
