//! The secrets that the shop makes for itself. The first start that needs one creates it beside the data,
//! readable by its owner only.

use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::Context as _;
use lock_node::Secret;

/// Returns the secret by which the lock nodes recognize each other. They run in this process, but every user
/// of the machine can connect to their ports.
pub(crate) fn peer_secret(data_dir: &Path) -> anyhow::Result<Secret> {
    read_or_create(&data_dir.join("peer-secret"))
}

/// Reads the secret in this file, or creates it.
pub(crate) fn read_or_create(path: &Path) -> anyhow::Result<Secret> {
    let context = || format!("cannot read or create the secret in {}", path.display());
    // A first start that was killed may have left the file empty. No data depends on the secret.
    if path.metadata().is_ok_and(|file| file.len() == 0) {
        std::fs::remove_file(path).with_context(context)?;
    }
    match std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
        Ok(mut file) => {
            // Two random UUIDs have 244 random bits.
            let random = format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple());
            file.write_all(random.as_bytes()).and_then(|()| file.sync_all()).with_context(context)?;
        }
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => {}
        Err(error) => return Err(error).with_context(context),
    }
    let text = std::fs::read_to_string(path).with_context(context)?;
    Secret::new(text).with_context(|| format!("{} is empty: delete it to get a new secret", path.display()))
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
