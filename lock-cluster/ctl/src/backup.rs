//! `backup` and `restore`: save the latest fencing token to a file, and raise a new cluster's tokens above
//! it.
//!
//! Databases remember the tokens of a lost cluster, and would reject writes with lower ones. A backup is a
//! small JSON file; the binary format of version 0.1 can still be read.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write};
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use kit_text::file::{MIB, read_from};
use lock_api::Backup;
use lock_client::ClusterClient;

use crate::out::{print_json, print_line};

/// The maximum number of symbolic links to follow, as in Linux.
const SYMLINKS_MAX: usize = 40;
/// The magic number of version 0.1's binary backups.
const BINARY_MAGIC: &[u8] = b"LTBACK01";
/// The size limit of a binary backup. It contains the whole state: at most a million acquisitions, each with
/// 4 KiB of lock names.
const BINARY_BYTES_MAX: usize = u32::MAX as usize;
/// The size limit of any other file. A JSON backup has fewer than 40 bytes.
const JSON_BYTES_MAX: usize = MIB;

/// Runs `lockctl backup`.
pub(crate) async fn backup(cluster: &ClusterClient, file: &Path, json: bool) -> anyhow::Result<ExitCode> {
    let backup = cluster.backup().await?;
    save(file, backup).with_context(|| format!("writing {}", file.display()))?;

    if json {
        print_json(&backup)?;
    } else {
        let token = backup.last_token;
        print_line(format_args!("saved backup to {}: the last fencing token is {token}", file.display()))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs `lockctl restore`. Without a `token_floor`, the leader takes the floor from its clock.
pub(crate) async fn restore(
    cluster: &ClusterClient,
    file: &Path,
    token_floor: Option<u64>,
    json: bool,
) -> anyhow::Result<ExitCode> {
    let backup = load(file)?;
    let restored = cluster.restore(&backup, token_floor).await?;

    if json {
        print_json(&restored)?;
    } else {
        let floor = restored.token_floor;
        let last = backup.last_token;
        print_line(format_args!(
            "restored backup: fencing tokens continue above {floor} (the backup's last token is {last})"
        ))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Writes a backup to `file`, or to its target if it is a symbolic link.
fn save(file: &Path, backup: Backup) -> anyhow::Result<()> {
    check_replaceable(file, backup)?;
    let path = resolve_symlinks(file)?;
    let bytes = serde_json::to_vec(&backup)?;
    write_atomically(&path, &bytes)?;
    Ok(())
}

/// Reads a backup in either format.
fn load(file: &Path) -> anyhow::Result<Backup> {
    let cannot_read = || format!("cannot read {}", file.display());
    let mut reader = BufReader::new(File::open(file).with_context(cannot_read)?);
    // Choose the limit by the magic number, so that a wrong file is rejected without reading gigabytes.
    let is_binary = reader.fill_buf().with_context(cannot_read)?.starts_with(BINARY_MAGIC);
    let bytes = read_from(reader, file, if is_binary { BINARY_BYTES_MAX } else { JSON_BYTES_MAX })?;

    let backup = match bytes.strip_prefix(BINARY_MAGIC) {
        Some(binary) => parse_binary(binary).context("the file is corrupt"),
        None => serde_json::from_slice(&bytes).map_err(anyhow::Error::from),
    };
    backup.with_context(|| format!("{} is not a backup", file.display()))
}

/// Parses a version 0.1 backup: the header's length and checksum, the header, then the state.
fn parse_binary(bytes: &[u8]) -> Option<Backup> {
    let (header_length, bytes) = bytes.split_first_chunk()?;
    let (header_crc, bytes) = bytes.split_first_chunk()?;
    let (header, state) = bytes.split_at_checked(u32::from_le_bytes(*header_length) as usize)?;
    let ([_index, last_token, _sessions, _locks, _state_bytes], state_crc): ([u64; 5], u32) =
        postcard::from_bytes(header).ok()?;

    let header_is_intact = crc32fast::hash(header) == u32::from_le_bytes(*header_crc);
    if !header_is_intact || crc32fast::hash(state) != state_crc {
        return None;
    }
    Some(Backup { last_token })
}

/// Follows symbolic links, even to a file that does not exist yet.
fn resolve_symlinks(file: &Path) -> anyhow::Result<PathBuf> {
    let mut path = std::path::absolute(file)?;
    for _ in 0..SYMLINKS_MAX {
        let Ok(target) = fs::read_link(&path) else { return Ok(path) };
        // A relative target starts from the link's directory, and an absolute one replaces the whole path.
        path = path.with_file_name(target);
    }
    bail!("too many levels of symbolic links (more than {SYMLINKS_MAX})")
}

/// Fails if overwriting the file would lose data: it is not a backup, or has a higher token. A missing or
/// empty file is fine.
fn check_replaceable(file: &Path, new: Backup) -> anyhow::Result<()> {
    let metadata = match file.metadata() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        result => result?,
    };
    ensure!(metadata.is_file(), "not a regular file");
    if metadata.len() == 0 {
        return Ok(());
    }

    let old = load(file).context("the existing file was not replaced; delete it, or choose another path")?;
    ensure!(
        old.last_token <= new.last_token,
        "the existing backup was not replaced, because its fencing token ({}) is higher than the cluster's \
         ({}). If the cluster has lost its data, run `lockctl restore` with this file. If the backup is \
         from another cluster, choose another path",
        old.last_token,
        new.last_token
    );
    Ok(())
}

/// Replaces the file atomically, keeping its permissions.
fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut temp_path = path.as_os_str().to_owned();
    temp_path.push(format!(".{}.new", std::process::id()));
    if let Err(error) = write_and_rename(Path::new(&temp_path), path, bytes) {
        let _ = fs::remove_file(&temp_path);
        return Err(error);
    }

    // Sync the directory so that the rename survives a power failure. An unreadable one is skipped.
    if let Some(parent) = path.parent()
        && let Ok(directory) = File::open(parent)
    {
        directory.sync_all()?;
    }
    Ok(())
}

/// Writes and syncs `temp_path`, then renames it to `path`.
fn write_and_rename(temp_path: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(temp_path)?;
    if let Ok(existing) = path.metadata() {
        // Only root can keep the owner of another user's file.
        let _ = fchown(&file, Some(existing.uid()), Some(existing.gid()));
        file.set_permissions(existing.permissions())?;
    }
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(temp_path, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load_bytes(bytes: &[u8]) -> anyhow::Result<Backup> {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, bytes).unwrap();
        load(file.path())
    }

    #[test]
    fn a_binary_backup_may_be_larger_than_a_json_one() {
        let state = vec![7; JSON_BYTES_MAX + 1];
        let header = postcard::to_vec(&([1, 42, 0, 0, state.len() as u64], crc32fast::hash(&state))).unwrap();
        let header_length = u32::try_from(header.len()).unwrap().to_le_bytes();
        let header_crc = crc32fast::hash(&header).to_le_bytes();

        let bytes = [BINARY_MAGIC, &header_length, &header_crc, &header, &state].concat();
        assert_eq!(load_bytes(&bytes).unwrap(), Backup { last_token: 42 });
    }

    #[test]
    fn a_json_backup_may_have_whitespace_and_other_fields_in_any_encoding() {
        let bytes = b"{\r\n  \"note\": \"by Zo\xeb\",\r\n  \"last_token\": 42\r\n}\r\n";
        assert_eq!(load_bytes(bytes).unwrap(), Backup { last_token: 42 });
    }
}
