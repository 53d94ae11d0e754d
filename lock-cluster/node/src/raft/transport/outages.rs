//! Tracks which peers are unreachable, so that an outage is logged once, and not at each retry.
//!
//! Only logging uses this. Raft keeps calling an unreachable peer.

use std::collections::BTreeMap;
use std::io;
use std::io::ErrorKind::{PermissionDenied, TimedOut, UnexpectedEof};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The most causes that are logged for one outage.
const CAUSES_MAX: usize = 8;
/// For this long after a response, network errors are ignored. For as long after a rejection, responses do
/// not end the outage.
const DEBOUNCE_WINDOW: Duration = Duration::from_secs(2);
/// Members never start at the same moment. For this long, a peer that has yet to respond is not logged.
const STARTUP_GRACE: Duration = Duration::from_secs(5);

/// Each peer's reachability, by member id.
#[derive(Debug)]
pub(crate) struct Outages {
    peers: Mutex<BTreeMap<u64, PeerState>>,
    started_at: Instant,
    is_muted: AtomicBool,
}

#[derive(Debug, Default)]
struct PeerState {
    /// The causes of the current outage; empty if there is none.
    causes: Vec<Cause>,
    responded_at: Option<Instant>,
    rejected_at: Option<Instant>,
}

#[derive(Debug, PartialEq)]
enum Cause {
    /// A dead peer causes resets, refused connections and timeouts in turn, so they count as one cause.
    Network,
    /// For example, the peer has restarted with a wrong secret.
    Other(String),
}

impl Outages {
    pub(super) fn new() -> Self {
        Self { peers: Mutex::default(), started_at: Instant::now(), is_muted: AtomicBool::new(false) }
    }

    /// Ignores all further failures.
    pub(crate) fn mute(&self) {
        self.is_muted.store(true, Ordering::Relaxed);
    }

    /// Records a failed call. Returns whether to log it: it begins an outage, or reveals a new cause.
    pub(super) fn note_failure(&self, member: u64, error: &io::Error) -> bool {
        if self.is_muted.load(Ordering::Relaxed) {
            return false;
        }
        let mut peers = self.peers();
        let peer = peers.entry(member).or_default();
        let may_be_starting = peer.responded_at.is_none() && self.started_at.elapsed() < STARTUP_GRACE;
        if may_be_starting && error.kind() != PermissionDenied {
            return false;
        }
        let is_network_error =
            error.raw_os_error().is_some() || matches!(error.kind(), TimedOut | UnexpectedEof);
        if is_network_error && is_recent(peer.responded_at) {
            // The call may predate a recovery, or all members are stopping. A real outage fails again.
            return false;
        }

        let cause = if is_network_error { Cause::Network } else { Cause::Other(error.to_string()) };
        if error.kind() == PermissionDenied {
            peer.rejected_at = Some(Instant::now());
        }
        let is_new = !peer.causes.contains(&cause) && peer.causes.len() < CAUSES_MAX;
        if is_new {
            peer.causes.push(cause);
        }
        is_new
    }

    /// Records a response. Returns whether it ends an outage.
    pub(super) fn note_response(&self, member: u64) -> bool {
        let mut peers = self.peers();
        let peer = peers.entry(member).or_default();
        peer.responded_at = Some(Instant::now());
        // A peer can respond on an old connection while it rejects new ones.
        let has_recovered = !peer.causes.is_empty() && !is_recent(peer.rejected_at);
        if has_recovered {
            peer.causes.clear();
        }
        has_recovered
    }

    /// Forgets a removed member, so that the outage of a new member with its id is logged.
    pub(super) fn forget(&self, member: u64) {
        self.peers().remove(&member);
    }

    /// Whether no outage of this member is known.
    pub(crate) fn is_reachable(&self, member: u64) -> bool {
        self.peers().get(&member).is_none_or(|peer| peer.causes.is_empty())
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<u64, PeerState>> {
        self.peers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < DEBOUNCE_WINDOW)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const EPIPE: i32 = 32;
    const PEER: u64 = 2;
    const OTHER_PEER: u64 = 3;

    #[tokio::test(start_paused = true)]
    async fn an_outage_is_reported_once_per_cause_and_once_at_its_end() {
        let outages = Outages::new();
        let timeout = TimedOut.into();
        let rejection = PermissionDenied.into();

        assert!(!outages.note_failure(PEER, &timeout), "the peer may still be starting");
        advance(STARTUP_GRACE).await;

        // Different network errors count as one cause.
        assert!(outages.note_failure(PEER, &timeout));
        assert!(!outages.note_failure(PEER, &io::Error::from_raw_os_error(EPIPE)));
        assert!(!outages.note_failure(PEER, &UnexpectedEof.into()));
        assert!(!outages.is_reachable(PEER));
        assert!(outages.is_reachable(OTHER_PEER));

        // A rejection is a new cause.
        assert!(outages.note_failure(PEER, &rejection));
        assert!(!outages.note_failure(PEER, &rejection));
        assert!(!outages.note_response(PEER), "the peer still rejects connections");

        // The peer recovers.
        advance(DEBOUNCE_WINDOW).await;
        assert!(outages.note_response(PEER));
        assert!(!outages.note_response(PEER));
        assert!(!outages.note_failure(PEER, &timeout), "a call from before the recovery");

        // A second outage begins.
        advance(DEBOUNCE_WINDOW).await;
        assert!(outages.note_failure(PEER, &timeout));

        outages.mute();
        assert!(!outages.note_failure(OTHER_PEER, &timeout));
    }
}
