//! `backup` and `restore`: what a new cluster needs to know of a lost one, in a file.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use lock_api::Backup;
use lock_client::ClusterClient;

use crate::out::{say_json, say_line};

pub(crate) async fn backup(cluster: &ClusterClient, file: &Path, json: bool) -> anyhow::Result<ExitCode> {
    let backup = cluster.backup().await?;
    write(file, &serde_json::to_vec(&backup)?).with_context(|| format!("writing {}", file.display()))?;
    if json {
        say_json(&backup)?;
    } else {
        let token = backup.last_token;
        say_line(format_args!("{} was written: the last fencing token is {token}", file.display()))?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) async fn restore(
    cluster: &ClusterClient,
    file: &Path,
    token_floor: Option<u64>,
    json: bool,
) -> anyhow::Result<ExitCode> {
    let bytes = fs::read(file).with_context(|| format!("reading {}", file.display()))?;
    let backup = match bytes.strip_prefix(b"LTBACK01") {
        Some(binary) => read_binary(binary).context("it is damaged"),
        None => serde_json::from_slice(&bytes).map_err(anyhow::Error::from),
    };
    let backup = backup.with_context(|| format!("{} is not a backup", file.display()))?;
    let restored = cluster.restore(&backup, token_floor).await?;
    if json {
        say_json(&restored)?;
    } else {
        let (floor, last) = (restored.token_floor, backup.last_token);
        say_line(format_args!("fencing tokens continue above {floor} (the backup ends at {last})"))?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads a backup of the release 432e785: the length and the checksum of a header, the header, and the state.
fn read_binary(bytes: &[u8]) -> Option<Backup> {
    let (length, bytes) = bytes.split_first_chunk()?;
    let (header_crc, bytes) = bytes.split_first_chunk()?;
    let (header, state) = bytes.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let ([_index, last_token, _sessions, _locks, _state_bytes], state_crc): ([u64; 5], u32) =
        postcard::from_bytes(header).ok()?;
    let is_whole =
        crc32fast::hash(header).to_le_bytes() == *header_crc && crc32fast::hash(state) == state_crc;
    is_whole.then_some(Backup { last_token })
}

/// Replaces the file as a whole, or not at all.
fn write(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let mut new = path.as_os_str().to_owned();
    new.push(format!(".{}.new", std::process::id()));
    let written = File::create(&new).and_then(|mut file| {
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&new, path)
    });
    if written.is_err() {
        let _ = fs::remove_file(&new);
    }
    written
}
