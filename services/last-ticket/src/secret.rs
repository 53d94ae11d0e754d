//! Generates the shop's secrets on first use, and stores them in the data folder with owner-only permissions.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use lock_node::Secret;

/// Returns the secret that authenticates lock cluster members to each other. They all run in this process,
/// but any local user can connect to their ports.
pub(crate) fn peer_secret(data_dir: &Path) -> anyhow::Result<Secret> {
    read_or_create(&data_dir.join("peer-secret"))
}

/// Reads the secret in this file, or creates it.
pub(crate) fn read_or_create(path: &Path) -> anyhow::Result<Secret> {
    let context = || format!("cannot read or create the secret in {}", path.display());

    // A crash during the first startup can leave the file empty. Replacing it is safe: no data depends on it.
    if path.metadata().is_ok_and(|file| file.len() == 0) {
        std::fs::remove_file(path).with_context(context)?;
    }

    match std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => {
            // Two random UUIDs have 244 random bits.
            let random = format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple());
            file.write_all(random.as_bytes()).with_context(context)?;
            file.sync_all().with_context(context)?;
        }
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error).with_context(context),
    }

    Secret::from_file(path).context("cannot use the saved secret; delete its file to get a new one")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_secret_is_created_once_and_readable_by_its_owner_only() {
        use std::os::unix::fs::PermissionsExt as _;
        let dir = tempfile::tempdir().unwrap();
        let first = peer_secret(dir.path()).unwrap();
        assert_eq!(peer_secret(dir.path()).unwrap(), first);

        let mode = std::fs::metadata(dir.path().join("peer-secret")).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0);
    }
}
