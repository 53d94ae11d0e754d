//! State that all connections share: what this member has learned about its peers, and whether it must halt.
//!
//! A member halts (stops for safety) when its data turns out to be lost, stale or diverged: see `integrity`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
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

/// The fields that follow a handshake request or response.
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
    /// `None` only in tests. The member then neither sends nor reads handshake extensions.
    local: Option<LocalMember>,
    last_leader_contact: Mutex<Option<Instant>>,
    /// Whether a leader has ever opened a connection for entries.
    has_leader_connected: AtomicBool,
    /// Set once openraft has started, which needs the network first.
    metrics: OnceLock<Metrics>,
    /// The disk ids from the peers' handshakes.
    disks: Mutex<BTreeMap<u64, DiskId>>,
    halt_reason: watch::Sender<Option<UnusableData>>,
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
            last_leader_contact: Mutex::default(),
            has_leader_connected: AtomicBool::new(false),
            metrics: OnceLock::new(),
            disks: Mutex::default(),
            halt_reason: watch::Sender::new(None),
            progress: ProgressTracker::default(),
            log_throttle: LogThrottle::default(),
            outages: Outages::new(),
        }
    }

    /// Returns the extension to send in a handshake with `member`.
    pub(super) fn extension_for(&self, member: u64) -> Option<HandshakeExtension> {
        let me = &self.local.as_ref()?.member;
        let metrics = self.metrics.get().map(WatchReceiver::borrow_watched);
        let seen = self.progress.highest_observed(member, metrics.as_deref());
        Some(HandshakeExtension { peer_addr: me.peer_addr.clone(), client_url: me.client_url(), seen })
    }

    /// Fails if this member has halted, or if the extension shows that its data is stale. Changes nothing.
    pub(super) fn check(&self, member: u64, extension: Option<&HandshakeExtension>) -> io::Result<()> {
        if self.halt_reason.borrow().is_some() {
            return Err(io::Error::other("this member must stop"));
        }
        if self.is_behind(extension)? {
            return Err(denied(format!(
                "member {member} has seen votes or log entries that this disk lacks. If it is a member of \
                 this cluster, and no copy, replace this member: see {LOST_DATA_HELP}"
            )));
        }
        Ok(())
    }

    /// Applies the extension from an outgoing connection: records the peer's addresses, or halts this member
    /// if the peer shows that its data is stale.
    ///
    /// An incoming connection's extension is only [checked](Peers::check). Its sender could be a removed
    /// member, or a copy that runs elsewhere.
    pub(super) fn apply_extension(
        &self,
        member: u64,
        dialed_addr: &str,
        disk: DiskId,
        extension: Option<HandshakeExtension>,
    ) -> io::Result<()> {
        let (Some(local), Some(extension)) = (&self.local, extension) else {
            return self.check(member, None);
        };

        // Only a peer whose disk id is in the log can declare this member's data stale.
        let is_current_member = self.recorded_disk(member) == Some(disk);
        if let Some(seen) = extension.seen
            && is_current_member
            && self.is_behind(Some(&extension))?
        {
            self.halt_after(|| UnusableData::Lost(local.stale_marker.write(member, seen)));
        }
        self.check(member, Some(&extension))?;

        // Adopt the announced peer address only if this connection has shown that it works.
        let peer_addr = (extension.peer_addr == dialed_addr).then_some(extension.peer_addr);
        local.addresses.announce(member, Announced { disk, peer_addr, client_url: extension.client_url });
        Ok(())
    }

    /// Announces this member's configured peer address, once a peer has reached it at that address.
    pub(super) fn note_reached_at(&self, addr: &str) {
        if let Some(local) = &self.local
            && local.member.peer_addr == addr
        {
            local.announce(Some(addr.to_owned()));
        }
    }

    /// Whether the extension's sender has observed progress that this member's disk lacks.
    fn is_behind(&self, extension: Option<&HandshakeExtension>) -> io::Result<bool> {
        let (Some(local), Some(seen)) = (&self.local, extension.and_then(|extension| extension.seen)) else {
            return Ok(false);
        };
        Ok(self.progress.is_behind(seen, local.identity.peer_id().disk, local.log.state()?))
    }

    pub(super) fn note_leader_contact(&self) {
        *lock(&self.last_leader_contact) = Some(Instant::now());
    }

    /// Returns the time since the last message from a leader, or `Duration::MAX` if there was none since
    /// startup: the leader in the stored vote may be long gone.
    pub(crate) fn since_leader_contact(&self) -> Duration {
        lock(&self.last_leader_contact).map_or(Duration::MAX, |at| at.elapsed())
    }

    pub(super) fn note_leader_connected(&self) {
        self.has_leader_connected.store(true, Ordering::Relaxed);
    }

    pub(in crate::raft) fn has_leader_connected(&self) -> bool {
        self.has_leader_connected.load(Ordering::Relaxed)
    }

    /// Provides openraft's metrics, and with them the disk ids and addresses in the log.
    pub(crate) fn set_metrics(&self, metrics: Metrics) {
        // A member has one Raft instance, so a second call changes nothing.
        let _ = self.metrics.set(metrics);
    }

    /// The members in the log; none before openraft has started.
    pub(super) fn logged_members(&self) -> Members {
        self.metrics.get().map_or_default(|metrics| members_of(&metrics.borrow_watched()))
    }

    /// The disk id that the log records for a member.
    pub(super) fn recorded_disk(&self, member: u64) -> Option<DiskId> {
        let metrics = self.metrics.get()?.borrow_watched();
        metrics.membership_config.membership().get_node(&member)?.disk
    }

    /// The position of the newest membership in the log.
    pub(super) fn membership_position(&self) -> Option<Position> {
        let metrics = self.metrics.get()?.borrow_watched();
        *metrics.membership_config.log_id()
    }

    pub(super) fn note_disk(&self, member: u64, disk: DiskId) {
        lock(&self.disks).insert(member, disk);
    }

    pub(super) fn forget_disk(&self, member: u64) {
        lock(&self.disks).remove(&member);
    }

    pub(in crate::raft) fn disks(&self) -> BTreeMap<u64, DiskId> {
        lock(&self.disks).clone()
    }

    /// Halts this member. Only the first reason is kept.
    pub(crate) fn halt(&self, reason: UnusableData) {
        self.halt_after(|| reason);
    }

    /// Halts this member after `last_step`, which returns the reason. No handshake is accepted during that
    /// step.
    fn halt_after(&self, last_step: impl FnOnce() -> UnusableData) {
        self.halt_reason.send_if_modified(|halted| {
            let is_first = halted.is_none();
            if is_first {
                let reason = last_step();
                tracing::error!(why = %reason, "this member must stop");
                *halted = Some(reason);
            }
            is_first
        });
    }

    /// Waits until this member has halted, and returns the reason.
    pub(crate) async fn halted(&self) -> UnusableData {
        let mut halted = self.halt_reason.subscribe();
        let reason = halted.wait_for(Option::is_some).await.ok().and_then(|reason| reason.clone());
        match reason {
            Some(reason) => reason,
            // The sender lives as long as `self`.
            None => std::future::pending().await,
        }
    }
}

/// Throttles log messages about rejected incoming connections, which can arrive ten thousand times a second.
#[derive(Debug, Default)]
pub(super) struct LogThrottle {
    last: Mutex<Option<LoggedProblem>>,
}

#[derive(Debug)]
struct LoggedProblem {
    problem: String,
    logged_at: Instant,
}

/// How often the same problem is logged.
const SAME_PROBLEM_INTERVAL: Duration = Duration::from_secs(60);
/// How often different problems are logged.
const NEW_PROBLEM_INTERVAL: Duration = Duration::from_secs(1);

impl LogThrottle {
    /// Whether to log this problem now. If so, counts it as logged.
    pub(super) fn should_log(&self, problem: &dyn Display) -> bool {
        let problem = problem.to_string();
        let mut last = lock(&self.last);
        let should_log = last.as_ref().is_none_or(|last| {
            let interval = if last.problem == problem { SAME_PROBLEM_INTERVAL } else { NEW_PROBLEM_INTERVAL };
            last.logged_at.elapsed() >= interval
        });
        if should_log {
            *last = Some(LoggedProblem { problem, logged_at: Instant::now() });
        }
        should_log
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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

        advance(NEW_PROBLEM_INTERVAL).await;
        assert!(!should_log("refused"));
        assert!(should_log("late"));

        advance(SAME_PROBLEM_INTERVAL).await;
        assert!(should_log("late"));
    }
}
