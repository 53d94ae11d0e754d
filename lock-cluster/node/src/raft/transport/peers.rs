//! What the connections of a node learn about the other members, and about its own place among them.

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
use crate::config::Member;
use crate::raft::LOST_DATA_HELP;
use crate::raft::address_book::{AddressBook, Announced, Members};
use crate::raft::ids::DiskId;
use crate::raft::integrity::recovery::Unusable;
use crate::raft::integrity::stale_copy::{Memory, Seen};
use crate::raft::integrity::stale_marker::Mark;
use crate::raft::membership::members::members_of;
use crate::raft::storage::identity::Identity;
use crate::raft::storage::log::LogStore;
use crate::raft::types::{C, Position};
use crate::runtime::Tokio;

/// The library's report of what is in the log.
type Metrics = WatchReceiverOf<C, RaftMetrics<C>>;

/// What a member adds to its greeting.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Notes {
    /// The sender's own addresses, which may have changed since the log has recorded them.
    pub(super) peer_addr: String,
    pub(super) client_url: String,
    /// What the sender has seen on the disk of the receiver.
    pub(super) seen: Option<Seen>,
}

/// The parts of this member that are needed to write and to read [`Notes`].
pub(crate) struct Own {
    pub(crate) member: Member,
    pub(crate) identity: Arc<Identity>,
    pub(crate) log: LogStore<Tokio>,
    pub(crate) addresses: Arc<AddressBook>,
    pub(crate) mark: Mark,
}

impl Own {
    /// Tells the address book this member's own addresses, which it records when it leads.
    fn announce(&self, peer_addr: Option<String>) {
        let disk = self.identity.peer_id().disk;
        let client_url = self.member.client_url();
        self.addresses.announce(self.member.id, Announced { disk, peer_addr, client_url });
    }
}

/// Shared by all connections of a node.
pub(crate) struct Peers {
    /// Without it, this member sends and reads no notes, like one of a release before 0.6.
    own: Option<Own>,
    /// When a leader last sent something.
    last_contact: Mutex<Option<Instant>>,
    /// Whether a leader has ever opened a connection for entries.
    had_leader: AtomicBool,
    /// Set when the consensus library has started, which needs the network first.
    log: OnceLock<Metrics>,
    /// The disks that the members have shown.
    disks: Mutex<BTreeMap<u64, DiskId>>,
    /// Why this node must stop.
    expelled: watch::Sender<Option<Unusable>>,
    pub(super) memory: Memory,
    pub(super) problems: Problems,
}

impl Peers {
    pub(crate) fn new(own: Option<Own>) -> Self {
        if let Some(own) = &own {
            own.announce(None);
        }
        Self {
            own,
            last_contact: Mutex::default(),
            had_leader: AtomicBool::new(false),
            log: OnceLock::new(),
            disks: Mutex::default(),
            expelled: watch::Sender::new(None),
            memory: Memory::default(),
            problems: Problems::default(),
        }
    }

    pub(super) fn notes_for(&self, member: u64) -> Option<Notes> {
        let me = &self.own.as_ref()?.member;
        let metrics = self.log.get().map(WatchReceiver::borrow_watched);
        let seen = self.memory.seen(member, metrics.as_deref());
        Some(Notes { peer_addr: me.peer_addr.clone(), client_url: me.client_url(), seen })
    }

    /// Fails if this member must take part in nothing with the sender of these notes. Changes nothing.
    pub(super) fn check(&self, member: u64, notes: Option<&Notes>) -> io::Result<()> {
        if self.expelled.borrow().is_some() {
            return Err(io::Error::other("this member must stop"));
        }
        match self.is_behind(notes)? {
            true => Err(denied(format!(
                "member {member} has seen votes or log entries that this disk lacks. If it is a member of \
                 this cluster, and no copy, replace this member: see {LOST_DATA_HELP}"
            ))),
            false => Ok(()),
        }
    }

    /// Acts on the notes of the process that has answered at a member's address, and was accepted.
    ///
    /// The notes of a process that calls this member are only [checked](Peers::check). It could be
    /// a member that was removed, or a copy of a member that runs somewhere else.
    pub(super) fn believe(
        &self,
        member: u64,
        called_at: &str,
        disk: DiskId,
        notes: Option<Notes>,
    ) -> io::Result<()> {
        let (Some(own), Some(notes)) = (&self.own, notes) else {
            return self.check(member, None);
        };
        let is_present = self.recorded(member).0 == Some(disk);
        if let Some(seen) = notes.seen
            && is_present
            && self.is_behind(Some(&notes))?
        {
            self.expel_after(|| Unusable::LostData(own.mark.write(member, seen)));
        }
        self.check(member, Some(&notes))?;
        let peer_addr = (notes.peer_addr == called_at).then_some(notes.peer_addr);
        own.addresses.announce(member, Announced { disk, peer_addr, client_url: notes.client_url });
        Ok(())
    }

    /// Notes that another member has reached this one at `addr`.
    pub(super) fn note_call_at(&self, addr: &str) {
        if let Some(own) = &self.own
            && own.member.peer_addr == addr
        {
            own.announce(Some(addr.to_owned()));
        }
    }

    fn is_behind(&self, notes: Option<&Notes>) -> io::Result<bool> {
        let (Some(own), Some(seen)) = (&self.own, notes.and_then(|notes| notes.seen)) else {
            return Ok(false);
        };
        Ok(self.memory.is_behind(seen, own.identity.peer_id().disk, own.log.state()?))
    }

    /// A leader has sent something.
    pub(super) fn note_contact(&self) {
        *self.last_contact.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    /// For how long no leader has sent anything. Without any contact since the start, it is the
    /// maximum: the leader in the stored vote may be long gone.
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

    /// The disk that the log records for a member, and the position of the newest membership in the log.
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

    /// Makes the node stop. The first reason counts.
    pub(crate) fn expel(&self, why: Unusable) {
        self.expel_after(|| why);
    }

    /// Does the same after a last step, which returns the reason. No greeting is accepted during that step.
    fn expel_after(&self, last_step: impl FnOnce() -> Unusable) {
        self.expelled.send_if_modified(|expelled| {
            let is_first = expelled.is_none();
            if is_first {
                let why = last_step();
                tracing::error!(%why, "this member must stop");
                *expelled = Some(why);
            }
            is_first
        });
    }

    /// Waits until this node must stop, and returns the reason.
    pub(crate) async fn expelled(&self) -> Unusable {
        let mut expelled = self.expelled.subscribe();
        let why = expelled.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // The sender lives as long as `self`.
            None => std::future::pending().await,
        }
    }
}

/// Limits what is logged about connections that fail: a member that is down is tried ten times a second, and
/// strangers can be refused ten thousand times a second.
#[derive(Debug, Default)]
pub(super) struct Problems(Mutex<BTreeMap<u64, (String, Instant)>>);

/// How often the same problem is logged.
const REPEAT_EVERY: Duration = Duration::from_secs(60);
/// How often different problems are logged.
const LOG_EVERY: Duration = Duration::from_secs(1);

impl Problems {
    /// Whether to log this problem with a member.
    pub(super) fn is_news(&self, member: u64, problem: &dyn Display) -> bool {
        let problem = problem.to_string();
        let mut logged = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_news = logged
            .get(&member)
            .is_none_or(|(last, at)| at.elapsed() >= if *last == problem { REPEAT_EVERY } else { LOG_EVERY });
        if is_news {
            logged.insert(member, (problem, Instant::now()));
        }
        is_news
    }

    /// The member is connected.
    pub(super) fn end(&self, member: u64) {
        if self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&member).is_some() {
            tracing::info!(peer.id = member, "a member is connected again");
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_problem_is_logged_once_a_minute_and_another_one_after_a_second() {
        let problems = Problems::default();
        let is_news = |problem: &str| problems.is_news(2, &problem);
        assert!(is_news("refused"));
        assert!(!is_news("refused") && !is_news("late"));
        assert!(problems.is_news(3, &"refused"), "another member");
        advance(LOG_EVERY).await;
        assert!(!is_news("refused") && is_news("late"));
        advance(REPEAT_EVERY).await;
        assert!(is_news("late"));
        problems.end(2);
        assert!(is_news("late"), "it was connected since");
    }
}
