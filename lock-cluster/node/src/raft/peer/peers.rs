//! What the connections of a node learn about the other members, and about its own place among them.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use openraft::RaftMetrics;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::watch;
use tokio::time::Instant;

use super::super::ids::DiskId;
use super::super::types::Position;
use super::messages::C;

/// The library's report of what is in the log.
type Metrics = WatchReceiverOf<C, RaftMetrics<C>>;

/// Shared by all connections of a node.
pub(crate) struct Peers {
    /// When a leader last sent something; at first, the node's start.
    last_contact: Mutex<Instant>,
    /// Whether a leader has ever opened a connection for entries.
    had_leader: AtomicBool,
    /// Set when the consensus library has started, which needs the network first.
    log: OnceLock<Metrics>,
    /// The disks that the members have shown.
    disks: Mutex<BTreeMap<u64, DiskId>>,
    /// Why this node must stop.
    expelled: watch::Sender<Option<String>>,
    pub(super) problems: Problems,
}

impl Peers {
    pub(crate) fn new() -> Self {
        Self {
            last_contact: Mutex::new(Instant::now()),
            had_leader: AtomicBool::new(false),
            log: OnceLock::new(),
            disks: Mutex::default(),
            expelled: watch::Sender::new(None),
            problems: Problems::default(),
        }
    }

    /// A leader has sent something.
    pub(super) fn note_contact(&self) {
        *self.last_contact.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    /// For how long no leader has sent anything.
    pub(crate) fn silence(&self) -> Duration {
        self.last_contact.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }

    pub(super) fn note_leader(&self) {
        self.had_leader.store(true, Ordering::Relaxed);
    }

    pub(super) fn had_leader(&self) -> bool {
        self.had_leader.load(Ordering::Relaxed)
    }

    pub(crate) fn read_log(&self, log: Metrics) {
        // There is one log, so a second call changes nothing.
        let _ = self.log.set(log);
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

    pub(super) fn disks(&self) -> BTreeMap<u64, DiskId> {
        self.disks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Makes the node stop. The first reason counts.
    pub(super) fn expel(&self, why: String) {
        self.expelled.send_if_modified(|expelled| {
            let is_first = expelled.is_none();
            if is_first {
                tracing::error!(why, "this node must stop");
                *expelled = Some(why);
            }
            is_first
        });
    }

    /// Waits until this node must stop, and returns the reason.
    pub(crate) async fn expelled(&self) -> String {
        let mut expelled = self.expelled.subscribe();
        let why = expelled.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        match why {
            Some(why) => why,
            // The sender lives as long as `self`.
            None => std::future::pending().await,
        }
    }
}

/// Limits what is logged about connections that fail: a member that is down is tried ten times a second, and strangers can
/// be refused ten thousand times a second.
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
