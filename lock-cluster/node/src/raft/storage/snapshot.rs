//! Snapshots on disk: the whole state as of one log index, which allows the log up to there to be purged.
//!
//! The file `snapshot` has the newest one. A new one is written to another file, flushed, and renamed, so
//! that there is a whole snapshot after a crash at any moment:
//!
//! ```text
//! magic (8 bytes) · length of the header · checksum of the header · header · state
//! ```
//!
//! **A snapshot is replaced only by a newer one.** A member can finish building its own snapshot after it has
//! received a newer one from the leader. If the older one replaced it, the log between the two would be
//! missing, and the member could not start again.
//!
//! A corrupt snapshot stops the member at startup. Continuing without it would forget acknowledged locks.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use openraft::AsyncRuntime;
use serde::{Deserialize, Serialize};

use super::durable;
use crate::raft::types::{Membership, Meta, Position, Snapshot};
use crate::runtime::Tokio;

/// The name of the directory, within the data directory.
pub(crate) const FOLDER: &str = "snapshots";
pub(crate) const FILE: &str = "snapshot";
/// Changes with the format.
const MAGIC: &[u8; 8] = b"LTSNAP01";
/// The size of what precedes the header: the magic, and the header's length and checksum.
const PREFIX_BYTES: usize = MAGIC.len() + 2 * size_of::<u32>();

/// Where a state machine keeps its snapshot. The simulation implements this on a simulated disk.
pub trait SnapshotStore: Send + Sync + 'static {
    /// Stores `snapshot` durably, unless the stored one is at least as new.
    fn save(&self, snapshot: Snapshot) -> BoxFuture<'static, io::Result<()>>;
    /// Reads the stored snapshot, if there is one.
    fn load(&self) -> BoxFuture<'static, io::Result<Option<Snapshot>>>;
}

/// Snapshots in a directory.
pub(crate) struct SnapshotDir {
    dir: PathBuf,
    /// Locked while the snapshot is replaced.
    stored: Arc<Mutex<Option<StoredFile>>>,
}

/// What is remembered about the snapshot on disk.
struct StoredFile {
    last: Option<Position>,
    fingerprint: Fingerprint,
}

/// Identifies a snapshot file without reading all of it. The prefix ends with the checksum of the header,
/// which in turn contains the checksum of the state.
#[derive(PartialEq)]
struct Fingerprint {
    file_len: u64,
    prefix: Vec<u8>,
}

impl SnapshotDir {
    /// Opens the directory, and checks the snapshot in it.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        // A crash may have left a half-written snapshot behind.
        match fs::remove_file(durable::temp_path(dir, FILE)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }

        let stored = match read(dir)? {
            Some(Snapshot { meta, .. }) => {
                Some(StoredFile { last: meta.last_log_id, fingerprint: fingerprint(dir)? })
            }
            None => None,
        };
        Ok(Self { dir: dir.to_owned(), stored: Arc::new(Mutex::new(stored)) })
    }

    /// Returns the last entry in the snapshot, if there is one.
    pub(crate) fn last(&self) -> Option<Position> {
        self.stored.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.last
    }

    /// Whether the directory still has the newest snapshot, if there was one. Blocks on the disk.
    pub(crate) fn is_stored(&self) -> io::Result<bool> {
        match &*self.stored.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(stored) => Ok(fingerprint(&self.dir)? == stored.fingerprint),
            None => Ok(true),
        }
    }
}

impl SnapshotStore for SnapshotDir {
    fn save(&self, snapshot: Snapshot) -> BoxFuture<'static, io::Result<()>> {
        let dir = self.dir.clone();
        let stored = self.stored.clone();
        let save = move || -> io::Result<()> {
            let mut stored = stored.lock().unwrap_or_else(PoisonError::into_inner);
            let last = snapshot.meta.last_log_id;
            let stored_last = stored.as_ref().and_then(|stored| stored.last);
            if stored_last < last {
                write(&dir, &snapshot)?;
                *stored = Some(StoredFile { last, fingerprint: fingerprint(&dir)? });
            }
            Ok(())
        };
        Box::pin(async { Tokio::spawn_blocking(save).await? })
    }

    fn load(&self) -> BoxFuture<'static, io::Result<Option<Snapshot>>> {
        let dir = self.dir.clone();
        Box::pin(async { Tokio::spawn_blocking(move || read(&dir)).await? })
    }
}

/// Copies the snapshot of version 0.1, if there is one. Its state began with a term, which is not needed any
/// more.
pub(crate) fn convert_format_2(from: &Path, to: &Path) -> io::Result<()> {
    let Some(Snapshot { meta, snapshot }) = read(from)? else { return Ok(()) };
    let (_term, state) = postcard::take_from_bytes::<u64>(&snapshot).map_err(io::Error::other)?;
    fs::create_dir_all(to)?;
    write(to, &Snapshot { meta, snapshot: snapshot.slice_ref(state) })
}

/// Describes the state that follows it in the file.
#[derive(Serialize, Deserialize)]
struct Header {
    last: Option<Position>,
    membership: Membership,
    state_bytes: u64,
    state_crc: u32,
}

fn write(dir: &Path, Snapshot { meta, snapshot: state }: &Snapshot) -> io::Result<()> {
    let header = Header {
        last: meta.last_log_id,
        membership: meta.last_membership.clone(),
        state_bytes: state.len() as u64,
        state_crc: crc32fast::hash(state),
    };
    let header = postcard::to_vec(&header).map_err(io::Error::other)?;

    // Until the first snapshot, the directory is empty, and a cleanup tool may remove it.
    if !dir.try_exists()? {
        durable::create_dir(dir)?;
    }

    let header_len = u32::try_from(header.len()).map_err(io::Error::other)?.to_le_bytes();
    let header_crc = crc32fast::hash(&header).to_le_bytes();
    durable::replace(dir, FILE, &[MAGIC, &header_len, &header_crc, &header, state])
}

fn fingerprint(dir: &Path) -> io::Result<Fingerprint> {
    let file = File::open(dir.join(FILE))?;
    let mut prefix = Vec::new();
    (&file).take(PREFIX_BYTES as u64).read_to_end(&mut prefix)?;
    Ok(Fingerprint { file_len: file.metadata()?.len(), prefix })
}

fn read(dir: &Path) -> io::Result<Option<Snapshot>> {
    let path = dir.join(FILE);
    let file = match fs::read(&path) {
        Ok(file) => Bytes::from(file),
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    parse(file).map(Some).map_err(|reason| {
        let message = format!("the snapshot {} is damaged: {reason}", path.display());
        io::Error::new(io::ErrorKind::InvalidData, message)
    })
}

/// Decodes and verifies a snapshot file. The error says what is wrong with it.
fn parse(mut file: Bytes) -> Result<Snapshot, &'static str> {
    if file.len() < PREFIX_BYTES || file.split_to(MAGIC.len()) != MAGIC[..] {
        return Err("it does not begin like a snapshot");
    }

    let header_len = file.get_u32_le() as usize;
    let header_crc = file.get_u32_le();
    if file.len() < header_len {
        return Err("it ends inside its header");
    }
    let header = file.split_to(header_len);
    if crc32fast::hash(&header) != header_crc {
        return Err("the checksum of its header is wrong");
    }
    let header: Header = postcard::from_bytes(&header).map_err(|_| "its header is unreadable")?;

    if file.len() as u64 != header.state_bytes || crc32fast::hash(&file) != header.state_crc {
        return Err("the checksum of its state is wrong");
    }
    let meta = Meta { last_log_id: header.last, last_membership: header.membership };
    Ok(Snapshot { meta, snapshot: file })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::CommittedLeaderId;

    fn snapshot(term: u64, index: u64, state: &'static str) -> Snapshot {
        let last_log_id = Some(Position { leader_id: CommittedLeaderId::new(term), index });
        Snapshot {
            meta: Meta { last_log_id, last_membership: Membership::default() },
            snapshot: Bytes::from_static(state.as_bytes()),
        }
    }

    async fn load_state(store: &SnapshotDir) -> Option<Bytes> {
        store.load().await.unwrap().map(|snapshot| snapshot.snapshot)
    }

    #[tokio::test]
    async fn a_stored_snapshot_is_only_replaced_by_a_newer_one() {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotDir::open(dir.path()).unwrap();
        assert_eq!(load_state(&store).await, None);
        store.save(snapshot(1, 10, "ten")).await.unwrap();
        store.save(snapshot(1, 5, "five, built later")).await.unwrap();
        assert_eq!(load_state(&store).await.as_deref(), Some(&b"ten"[..]));
        store.save(snapshot(2, 20, "twenty")).await.unwrap();

        let reopened = SnapshotDir::open(dir.path()).unwrap();
        reopened.save(snapshot(1, 19, "nineteen, after a restart")).await.unwrap();
        assert_eq!(load_state(&reopened).await.as_deref(), Some(&b"twenty"[..]));
    }

    #[tokio::test]
    async fn is_stored_requires_the_newest_snapshot_once_there_is_one() {
        let data = tempfile::tempdir().unwrap();
        let dir = data.path().join(FOLDER);
        let file = dir.join(FILE);
        let store = SnapshotDir::open(&dir).unwrap();

        // Before the first snapshot, there is nothing to lose.
        fs::remove_dir(&dir).unwrap();
        assert!(store.is_stored().unwrap());

        store.save(snapshot(1, 10, "ten")).await.unwrap();
        let older = fs::read(&file).unwrap();
        store.save(snapshot(1, 11, "ten")).await.unwrap();
        let newest = fs::read(&file).unwrap();
        fs::remove_file(&file).unwrap();
        assert_eq!(store.is_stored().unwrap_err().kind(), io::ErrorKind::NotFound);

        let truncated = &newest[..newest.len() - 1];
        for (content, is_stored) in [(&older[..], false), (truncated, false), (&newest, true)] {
            fs::write(&file, content).unwrap();
            assert_eq!(store.is_stored().unwrap(), is_stored);
        }
    }

    #[tokio::test]
    async fn a_snapshot_that_is_not_synced_does_not_replace_the_stored_one() {
        let dir = tempfile::tempdir().unwrap();
        let store = SnapshotDir::open(dir.path()).unwrap();
        store.save(snapshot(1, 10, "ten")).await.unwrap();

        durable::break_next_sync(dir.path(), FILE);

        store.save(snapshot(1, 11, "eleven")).await.expect_err("the snapshot's fsync fails");
        assert_eq!(load_state(&store).await.as_deref(), Some(&b"ten"[..]));
    }

    #[tokio::test]
    async fn a_half_written_snapshot_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        SnapshotDir::open(dir.path()).unwrap().save(snapshot(1, 10, "ten")).await.unwrap();
        fs::write(dir.path().join("snapshot.new"), b"LTSN").unwrap();
        let store = SnapshotDir::open(dir.path()).unwrap();
        assert!(!dir.path().join("snapshot.new").exists());
        assert_eq!(load_state(&store).await.as_deref(), Some(&b"ten"[..]));
    }

    #[tokio::test]
    async fn a_flipped_bit_anywhere_is_noticed() {
        let dir = tempfile::tempdir().unwrap();
        SnapshotDir::open(dir.path()).unwrap().save(snapshot(1, 10, "ten")).await.unwrap();
        let intact = fs::read(dir.path().join(FILE)).unwrap();

        for offset in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[offset] ^= 0x10;
            fs::write(dir.path().join(FILE), damaged).unwrap();
            assert!(SnapshotDir::open(dir.path()).is_err(), "byte {offset} was flipped unnoticed");
        }

        fs::write(dir.path().join(FILE), &intact[..intact.len() - 1]).unwrap();
        assert!(SnapshotDir::open(dir.path()).is_err(), "a missing byte went unnoticed");
    }
}
