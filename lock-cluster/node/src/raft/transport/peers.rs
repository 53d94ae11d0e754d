//! State that all connections share: what this member has learned about its peers, and whether it must halt.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use super::channel::denied;
use super::outages::Outages;
use crate::config::Member;
use crate::raft::LOST_DATA_HELP;
use crate::raft::address_book::{AddressBook, Announced, Members, members_of};
use crate::raft::ids::DiskId;
use crate::raft::integrity::StaleMarker;
use crate::raft::integrity::recovery::UnusableData;
use crate::raft::integrity::stale_copy::{ObservedProgress, ProgressTracker};
use crate::raft::storage::identity::Identity;
use crate::raft::storage::log::LogStore;
use crate::raft::types::{C, Position};
use crate::runtime::Tokio;

/// openraft's metrics, which include the membership in the log.
type Metrics = WatchReceiverOf<C, RaftMetrics<C>>;

/// Optional fields that follow a handshake request or response.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HandshakeExtension {
    /// The sender's own addresses, which may have changed since the log recorded them.
    pub(super) peer_addr: String,
    pub(super) client_url: String,
    /// The progress that the sender has observed on the receiver's disk.
    pub(super) seen: Option<ObservedProgress>,
}

/// The parts of this member that are needed to write and to check a [`HandshakeExtension`].
pub(crate) struct LocalMember {
    pub(crate) member: Member,
    pub(crate) identity: Arc<Identity>,
    pub(crate) log: LogStore<Tokio>,
    pub(crate) addresses: Arc<AddressBook>,
    pub(crate) stale_marker: StaleMarker,
}

impl LocalMember {
    /// Tells the address book this member's own addresses, which it records when it leads.
    fn announce(&self, peer_addr: Option<String>) {
        let disk = self.identity.peer_id().disk;
        let client_url = self.member.client_url();
        self.addresses.announce(self.member.id, Announced { disk, peer_addr, client_url });
    }
}

/// Shared by all connections of a member.
pub(crate) struct Peers {
    /// If `None`, this member neither sends nor reads handshake extensions, like a release before 0.6.
    local: Option<LocalMember>,
    /// When a leader last sent something.
    last_contact: Mutex<Option<Instant>>,
    /// Whether a leader has ever opened a connection for entries.
    had_leader: AtomicBool,
    /// Set once openraft has started, which needs the network first.
    log: OnceLock<Metrics>,
    /// The disk ids from the peers' handshakes.
    disks: Mutex<BTreeMap<u64, DiskId>>,
    /// Why this member must halt.
    halted: watch::Sender<Option<UnusableData>>,
    pub(super) progress: ProgressTracker,
    pub(super) log_throttle: LogThrottle,
    pub(crate) outages: Outages,
}

impl Peers {
    pub(crate) fn new(local: Option<LocalMember>) -> Self {
        if let Some(local) = &local {
            local.announce(None);
        }
        Self {
            local,
            last_contact: Mutex::default(),
            had_leader: AtomicBool::new(false),
            log: OnceLock::new(),
            disks: Mutex::default(),
            halted: watch::Sender::new(None),
            progress: ProgressTracker::default(),
            log_throttle: LogThrottle::default(),
            outages: Outages::default(),
        }
    }

    pub(super) fn extension_for(&self, member: u64) -> Option<HandshakeExtension> {
        let me = &self.local.as_ref()?.member;
        let metrics = self.log.get().map(WatchReceiver::borrow_watched);
        let seen = self.progress.seen(member, metrics.as_deref());
        Some(HandshakeExtension { peer_addr: me.peer_addr.clone(), client_url: me.client_url(), seen })
    }

    /// Fails if this member has halted, or if the extension shows that its data is stale. Changes nothing.
    pub(super) fn check(&self, member: u64, extension: Option<&HandshakeExtension>) -> io::Result<()> {
        if self.halted.borrow().is_some() {
            return Err(io::Error::other("this member must stop"));
        }
        match self.is_behind(extension)? {
            true => Err(denied(format!(
                "member {member} has seen votes or log entries that this disk lacks. If it is a member of \
                 this cluster, and no copy, replace this member: see {LOST_DATA_HELP}"
            ))),
            false => Ok(()),
        }
    }

    /// Applies the extension of an accepted process that this member has dialed at a peer's address.
    ///
    /// An incoming connection's extension is only [checked](Peers::check). Its sender could be a removed
    /// member, or a copy that runs elsewhere.
    pub(super) fn apply_extension(
        &self,
        member: u64,
        called_at: &str,
        disk: DiskId,
        extension: Option<HandshakeExtension>,
    ) -> io::Result<()> {
        let (Some(local), Some(extension)) = (&self.local, extension) else {
            return self.check(member, None);
        };
        let is_present = self.recorded(member).0 == Some(disk);
        if let Some(seen) = extension.seen
            && is_present
            && self.is_behind(Some(&extension))?
        {
            self.halt_after(|| UnusableData::Lost(local.stale_marker.write(member, seen)));
        }
        self.check(member, Some(&extension))?;
        let peer_addr = (extension.peer_addr == called_at).then_some(extension.peer_addr);
        local.addresses.announce(member, Announced { disk, peer_addr, client_url: extension.client_url });
        Ok(())
    }

    /// Records that a peer reached this member at `addr`.
    pub(super) fn note_call_at(&self, addr: &str) {
        if let Some(local) = &self.local
            && local.member.peer_addr == addr
        {
            local.announce(Some(addr.to_owned()));
        }
    }

    fn is_behind(&self, extension: Option<&HandshakeExtension>) -> io::Result<bool> {
        let (Some(local), Some(seen)) = (&self.local, extension.and_then(|extension| extension.seen)) else {
            return Ok(false);
        };
        Ok(self.progress.is_behind(seen, local.identity.peer_id().disk, local.log.state()?))
    }

    /// Records that a message from a leader has arrived.
    pub(super) fn note_contact(&self) {
        *self.last_contact.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// Returns the time since the last message from a leader, or `Duration::MAX` if there was none since
    /// startup: the leader in the stored vote may be long gone.
    pub(crate) fn silence(&self) -> Duration {
        self.last_contact
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .map_or(Duration::MAX, |at| at.elapsed())
    }

    pub(super) fn note_leader(&self) {
        self.had_leader.store(true, Ordering::Relaxed);
    }

    pub(in crate::raft) fn had_leader(&self) -> bool {
        self.had_leader.load(Ordering::Relaxed)
    }

    pub(crate) fn read_log(&self, log: Metrics) {
        // There is one log, so a second call changes nothing.
        let _ = self.log.set(log);
    }

    pub(super) fn logged_members(&self) -> Members {
        self.log.get().map(|log| members_of(&log.borrow_watched())).unwrap_or_default()
    }

    /// The disk id that the log records for a member, and the position of the newest membership in the log.
    pub(super) fn recorded(&self, member: u64) -> (Option<DiskId>, Option<Position>) {
        let Some(log) = self.log.get() else {
            return (None, None);
        };
        let metrics = log.borrow_watched();
        let membership = &metrics.membership_config;
        let disk = membership.membership().get_node(&member).and_then(|node| node.disk);
        (disk, *membership.log_id())
    }

    pub(super) fn note_disk(&self, member: u64, disk: DiskId) {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).insert(member, disk);
    }

    pub(super) fn forget_disk(&self, member: u64) {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).remove(&member);
    }

    pub(in crate::raft) fn disks(&self) -> BTreeMap<u64, DiskId> {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Halts this member. Only the first reason is kept.
    pub(crate) fn halt(&self, why: UnusableData) {
        self.halt_after(|| why);
    }

    /// Halts this member after `last_step`, which returns the reason. No handshake is accepted during that
    /// step.
    fn halt_after(&self, last_step: impl FnOnce() -> UnusableData) {
        self.halted.send_if_modified(|halted| {
            let is_first = halted.is_none();
            if is_first {
                let why = last_step();
                tracing::error!(%why, "this member must stop");
                *halted = Some(why);
            }
            is_first
        });
    }

    /// Waits until this member has halted, and returns the reason.
    pub(crate) async fn halted(&self) -> UnusableData {
        let mut halted = self.halted.subscribe();
        let why = halted.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // The sender lives as long as `self`.
            None => std::future::pending().await,
        }
    }
}

/// Throttles log messages about rejected incoming connections, which can arrive ten thousand times a second.
#[derive(Debug, Default)]
pub(super) struct LogThrottle(Mutex<Option<(String, Instant)>>);

/// How often the same problem is logged.
const REPEAT_EVERY: Duration = Duration::from_secs(60);
/// How often different problems are logged.
const LOG_EVERY: Duration = Duration::from_secs(1);

impl LogThrottle {
    /// Whether to log this problem now. If so, counts it as logged.
    pub(super) fn should_log(&self, problem: &dyn Display) -> bool {
        let problem = problem.to_string();
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let should_log = logged
            .as_ref()
            .is_none_or(|(last, at)| at.elapsed() >= if *last == problem { REPEAT_EVERY } else { LOG_EVERY });
        if should_log {
            *logged = Some((problem, Instant::now()));
        }
        should_log
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_problem_is_logged_once_a_minute_and_another_one_after_a_second() {
        let log_throttle = LogThrottle::default();
        let should_log = |problem: &str| log_throttle.should_log(&problem);
        assert!(should_log("refused"));
        assert!(!should_log("refused"));
        assert!(!should_log("late"));
        advance(LOG_EVERY).await;
        assert!(!should_log("refused"));
        assert!(should_log("late"));
        advance(REPEAT_EVERY).await;
        assert!(should_log("late"));
    }
}
