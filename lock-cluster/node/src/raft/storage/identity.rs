//! The file `identity` in a member's data directory: which disk this is, and to which cluster it belongs.
//!
//! **The disk.** Raft relies on each member's stored vote and log. A member that comes back under its old id
//! with an empty disk has lost both, and could help to elect a leader that lacks committed entries. So each
//! data directory gets an id when it is first used, the log records the id for each member, and a member that
//! presents another one is rejected (`transport/handshake.rs`, decision 0016).
//!
//! **The cluster.** Bootstrap creates a random cluster id, which is in the log from the first entry on. A
//! member joins the cluster that first sends it entries or a snapshot or asks for its vote, and stays in it:
//! members of different clusters reject each other.
//!
//! ```text
//! lock-node 4
//! member 3
//! disk 5d0b9c1e-7b1c-4c3e-9d63-6c1b4f1b2f4a
//! log begun
//! cluster 0c9b3a44-58d1-4d57-9a6a-8f0e2b6f3d10
//! ```
//!
//! `log begun` is added when there is a log. From then on a directory without a log is rejected.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::durable;
use super::log::disk::{LOG, has_records};
use crate::raft::ids::{ClusterId, DiskId};

/// A member's persistent ids: its own, its disk's and its cluster's.
#[derive(Debug)]
pub(crate) struct Identity {
    dir: PathBuf,
    member: u64,
    disk: DiskId,
    cluster: Mutex<Option<Joined>>,
}

/// The ids that a member presents in a handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerId {
    pub(crate) member: u64,
    pub(crate) disk: DiskId,
    /// `None` until the member has bootstrapped or joined a cluster.
    pub(crate) cluster: Option<ClusterId>,
}

/// The parsed content of an identity file.
pub(crate) struct IdentityFile {
    disk: DiskId,
    /// Whether the directory has had a log.
    pub(crate) log_begun: bool,
    pub(crate) cluster: Option<ClusterId>,
}

/// The cluster that a member has founded or joined.
#[derive(Clone, Copy, Debug)]
struct Joined {
    cluster: ClusterId,
    /// Whether the cluster id is in the identity file yet.
    is_written: bool,
}

/// This member belongs to another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this member belongs to cluster {own}, not to {other}")]
pub(crate) struct OtherCluster {
    own: ClusterId,
    other: ClusterId,
}

/// The manual's section on recovering a member that lost its disk.
pub(crate) const LOST_DATA_HELP: &str = "docs/operations.md#a-member-has-lost-its-data";

pub(crate) const FILE: &str = "identity";
/// Change this whenever the directory's format changes, so that other versions reject the directory.
const FORMAT: &str = "lock-node 4";
/// The format of version 0.1, which `upgrade.rs` converts.
const FORMAT_2: &str = "lock-node 2";
const LOG_BEGUN: &str = "log begun";
/// The line with which version 0.6 marked a stale copy. It is ignored, because intact directories got it too.
const OLDER_COPY_MARK: &str = "older copy";

impl Identity {
    /// Reads the identity in `dir`, or writes a new one if the directory has no Raft data yet.
    ///
    /// # Errors
    /// The directory belongs to another member, was written by another version, or lacks its log or its
    /// identity.
    pub(crate) fn load_or_create(dir: &Path, member: u64) -> io::Result<Self> {
        kit_text::file::create_private_dir(dir)?;
        let build = |disk, cluster: Option<ClusterId>| Self {
            dir: dir.to_owned(),
            member,
            disk,
            cluster: Mutex::new(cluster.map(|cluster| Joined { cluster, is_written: true })),
        };
        match Self::peek(dir, member)? {
            Some(IdentityFile { disk, log_begun, cluster }) => {
                if log_begun && !Self::has_log(dir) {
                    return Err(invalid_data(&format!(
                        "its log is gone, and with it what this member voted and acknowledged. If the log \
                         still exists, put it back. Otherwise remove the member, and add it again with an \
                         empty directory. Start it without --bootstrap, or with all members in --member: see \
                         {LOST_DATA_HELP}",
                    )));
                }
                Ok(build(disk, cluster))
            }
            None => {
                if dir.join(LOG).exists() || dir.join("snapshots").exists() {
                    return Err(invalid_data(&format!(
                        "it has a log and no identity: an earlier version wrote it, or a part of it is lost. \
                         If the file identity still exists, put it back. Otherwise start with an empty \
                         directory. In a cluster that continues, remove the member first, and start it \
                         without --bootstrap, or with all members in --member: see {LOST_DATA_HELP}",
                    )));
                }
                let identity = build(DiskId::new(), None);
                identity.write(&identity.initial_text())?;
                Ok(identity)
            }
        }
    }

    /// Whether the directory has an earlier format. Changes nothing.
    ///
    /// # Errors
    /// The directory belongs to another member, or has an unknown format.
    pub(crate) fn needs_upgrade(dir: &Path, member: u64) -> io::Result<bool> {
        match fs::read_to_string(dir.join(FILE)) {
            Ok(text) => {
                parse(&text, member)?;
                Ok(text.lines().next() == Some(FORMAT_2))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads the identity file, if there is one. Changes nothing.
    pub(crate) fn peek(dir: &Path, member: u64) -> io::Result<Option<IdentityFile>> {
        match fs::read_to_string(dir.join(FILE)) {
            Ok(text) => parse(&text, member).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether the directory has a log file with at least one record.
    pub(crate) fn has_log(dir: &Path) -> bool {
        let Ok(files) = fs::read_dir(dir.join(LOG)) else { return false };
        files.filter_map(Result::ok).any(|file| has_records(&file.path()))
    }

    /// Records that the directory has the current format.
    pub(crate) fn mark_upgraded(&self) -> io::Result<()> {
        self.write(&self.text_with_log(self.cluster()))
    }

    /// Records that the log exists.
    pub(crate) fn mark_log_begun(&self) -> io::Result<()> {
        let text = self.text_with_log(self.cluster());
        if fs::read_to_string(self.dir.join(FILE))? != text {
            self.write(&text)?;
        }
        Ok(())
    }

    /// Whether the directory still has this identity. Blocks on the disk.
    pub(crate) fn is_stored(&self) -> io::Result<bool> {
        let bytes = fs::read(self.dir.join(FILE))?;
        let stored = parse(&String::from_utf8_lossy(&bytes), self.member);
        Ok(stored.is_ok_and(|stored| stored.disk == self.disk))
    }

    pub(crate) fn peer_id(&self) -> PeerId {
        PeerId { member: self.member, disk: self.disk, cluster: self.cluster() }
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.joined().map(|joined| joined.cluster)
    }

    /// Whether the file says that this member belongs to `cluster`.
    pub(crate) fn has_joined(&self, cluster: ClusterId) -> bool {
        self.joined().is_some_and(|joined| joined.cluster == cluster && joined.is_written)
    }

    /// Sets the cluster id for a bootstrap, in memory only. [`Identity::join`] persists it once the log has
    /// it, so after a crash before that log write, the member belongs to no cluster and can bootstrap again.
    pub(crate) fn found(&self, new: ClusterId) -> Result<(), OtherCluster> {
        let mut joined = self.joined();
        match *joined {
            Some(Joined { cluster: own, .. }) => Err(OtherCluster { own, other: new }),
            None => {
                *joined = Some(Joined { cluster: new, is_written: false });
                Ok(())
            }
        }
    }

    /// Durably joins the cluster `new`. Blocks on the disk the first time.
    ///
    /// # Errors
    /// This member belongs to another cluster, or the disk fails.
    pub(crate) fn join(&self, new: ClusterId) -> io::Result<()> {
        let mut joined = self.joined();
        match *joined {
            Some(Joined { cluster: own, .. }) if own != new => {
                Err(io::Error::new(io::ErrorKind::PermissionDenied, OtherCluster { own, other: new }))
            }
            Some(Joined { is_written: true, .. }) => Ok(()),
            Some(_) | None => {
                self.write(&self.text_with_log(Some(new)))?;
                *joined = Some(Joined { cluster: new, is_written: true });
                Ok(())
            }
        }
    }

    fn joined(&self) -> MutexGuard<'_, Option<Joined>> {
        self.cluster.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the file's content before there is a log.
    fn initial_text(&self) -> String {
        format!("{FORMAT}\nmember {}\ndisk {}\n", self.member, self.disk)
    }

    /// Returns the file's content once the log has begun.
    fn text_with_log(&self, cluster: Option<ClusterId>) -> String {
        let cluster_line = cluster.map_or_default(|cluster| format!("cluster {cluster}\n"));
        format!("{}{LOG_BEGUN}\n{cluster_line}", self.initial_text())
    }

    fn write(&self, text: &str) -> io::Result<()> {
        durable::replace(&self.dir, FILE, &[text.as_bytes()])
    }
}

/// Parses the identity file, and checks that it belongs to `member`.
fn parse(text: &str, member: u64) -> io::Result<IdentityFile> {
    let mut lines = text.lines();
    let damaged = || {
        invalid_data(&format!(
            "its identity is damaged. Put the file back, or replace the member: see {LOST_DATA_HELP}"
        ))
    };

    match lines.next() {
        Some(FORMAT | FORMAT_2) => {}
        Some(other) if other.starts_with("lock-node ") => {
            let message = format!(
                "another version of this program wrote it ({other}; this one writes {FORMAT}), and its log \
                 cannot be read. It was not changed: start that version",
            );
            return Err(io::Error::new(io::ErrorKind::Unsupported, message));
        }
        _ => return Err(damaged()),
    }

    let mut next_value = |key: &str| Some(lines.next()?.strip_prefix(key)?.to_owned());
    let owner: u64 = next_value("member ").and_then(|id| id.parse().ok()).ok_or_else(damaged)?;
    let disk: Uuid = next_value("disk ").and_then(|disk| disk.parse().ok()).ok_or_else(damaged)?;
    if owner != member {
        return Err(invalid_data(&format!("it belongs to member {owner}, but this is member {member}")));
    }

    let optional_lines: Vec<&str> = lines.filter(|line| *line != OLDER_COPY_MARK).collect();
    let cluster = match optional_lines.as_slice() {
        [] | [LOG_BEGUN] => None,
        [LOG_BEGUN, cluster] => {
            let cluster = cluster.strip_prefix("cluster ").and_then(|cluster| cluster.parse().ok());
            Some(ClusterId(cluster.ok_or_else(damaged)?))
        }
        _ => return Err(damaged()),
    };
    Ok(IdentityFile { disk: DiskId(disk), log_begun: !optional_lines.is_empty(), cluster })
}

fn invalid_data(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity_with_log(dir: &Path, member: u64) -> Identity {
        let identity = Identity::load_or_create(dir, member).unwrap();
        fs::create_dir_all(dir.join(LOG)).unwrap();
        fs::write(dir.join(LOG).join("chunk.wal"), "a first record, and entries").unwrap();
        identity.mark_log_begun().unwrap();
        identity
    }

    #[test]
    fn a_directory_keeps_its_id_and_two_never_share_one() {
        let one = tempfile::tempdir().unwrap();
        let other = tempfile::tempdir().unwrap();
        let disk = |dir: &Path| Identity::load_or_create(dir, 3).unwrap().peer_id().disk;
        let first_id = disk(one.path());
        assert_eq!(disk(one.path()), first_id);
        assert_ne!(disk(other.path()), first_id);
    }

    #[test]
    fn a_directory_of_another_member_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        Identity::load_or_create(dir.path(), 3).unwrap();
        let error = Identity::load_or_create(dir.path(), 4).unwrap_err();
        assert_eq!(error.to_string(), "it belongs to member 3, but this is member 4");
    }

    #[test]
    fn a_log_without_an_identity_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("log")).unwrap();
        let error = Identity::load_or_create(dir.path(), 1).unwrap_err();
        assert!(error.to_string().contains("no identity"), "{error}");
    }

    #[test]
    fn a_directory_whose_log_was_removed_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let identity = identity_with_log(dir.path(), 1);
        identity.mark_log_begun().unwrap();
        let reloaded = Identity::load_or_create(dir.path(), 1).unwrap();
        assert_eq!(reloaded.peer_id().disk, identity.peer_id().disk);

        let log = dir.path().join(LOG);
        fs::remove_file(log.join("chunk.wal")).unwrap();
        let error = Identity::load_or_create(dir.path(), 1).unwrap_err();
        assert!(error.to_string().contains("its log is gone"), "{error}");

        fs::remove_dir(&log).unwrap();
        assert!(Identity::load_or_create(dir.path(), 1).is_err());
    }

    #[test]
    fn a_member_stays_in_the_cluster_that_it_joined_first() {
        let dir = tempfile::tempdir().unwrap();
        let ours = ClusterId::new();
        let other = ClusterId::new();
        let identity = identity_with_log(dir.path(), 1);
        assert_eq!(identity.cluster(), None);
        identity.join(ours).unwrap();
        identity.join(ours).unwrap();

        let error = identity.join(other).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
        assert!(error.to_string().contains(&other.to_string()), "{error}");

        let reloaded = Identity::load_or_create(dir.path(), 1).unwrap();
        assert_eq!(reloaded.cluster(), Some(ours));
        assert!(reloaded.join(other).is_err());
        assert!(reloaded.found(other).is_err());
        reloaded.mark_log_begun().unwrap();
        assert_eq!(Identity::load_or_create(dir.path(), 1).unwrap().cluster(), Some(ours));
    }

    #[test]
    fn a_founder_that_crashed_before_its_cluster_was_written_belongs_to_none() {
        let dir = tempfile::tempdir().unwrap();
        let first = ClusterId::new();
        let second = ClusterId::new();
        let identity = identity_with_log(dir.path(), 1);

        identity.found(first).unwrap();
        assert!(identity.join(second).is_err(), "a founder cannot join another cluster");

        // The member restarts without having called `join`.
        let reloaded = Identity::load_or_create(dir.path(), 1).unwrap();
        assert_eq!(reloaded.cluster(), None);
        reloaded.found(second).unwrap();
        reloaded.join(second).unwrap();
        let founded = Identity::load_or_create(dir.path(), 1).unwrap();
        assert_eq!(founded.cluster(), Some(second));
    }

    #[test]
    fn a_directory_of_another_version_is_rejected_with_advice() {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskId::new();
        fs::write(dir.path().join(FILE), format!("lock-node 1\nmember 1\ndisk {disk}\n")).unwrap();
        let error = Identity::load_or_create(dir.path(), 1).unwrap_err().to_string();
        assert!(error.contains("(lock-node 1; this one writes lock-node 4)"), "{error}");
        assert!(error.contains("start that version"), "{error}");
    }

    #[test]
    fn a_damaged_identity_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskId::new();
        let damaged_files = [
            String::new(),
            "lock-node 4\nmember 1\ndisk 7\n".to_owned(),
            "lock-node 4\ndisk 7\n".to_owned(),
            format!("lock-node 4\nmember 1\ndisk {disk}\nlog begun\ncluster 7\n"),
            // There is no cluster before there is a log.
            format!("lock-node 4\nmember 1\ndisk {disk}\ncluster {disk}\n"),
        ];
        for text in damaged_files {
            fs::write(dir.path().join(FILE), &text).unwrap();
            assert!(Identity::load_or_create(dir.path(), 1).is_err(), "{text:?} was accepted");
        }
    }
}
