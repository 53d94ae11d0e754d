//! Tracks which peers are unreachable, so that an outage is logged once, and not at each retry.
//!
//! Only logging uses this. Raft keeps calling an unreachable peer.

use std::collections::BTreeMap;
use std::io;
use std::io::ErrorKind::{PermissionDenied, TimedOut, UnexpectedEof};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// The most causes that are logged for one outage.
const CAUSES_MAX: usize = 8;
/// For this long, a response outweighs a network error, and a rejection outweighs a response.
const RECENT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Outages(Mutex<BTreeMap<u64, PeerState>>);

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
    /// Returns whether this error begins an outage, or reveals a new cause.
    pub(super) fn note_failure(&self, member: u64, error: &io::Error) -> bool {
        let mut peers = self.peers();
        let peer = peers.entry(member).or_default();
        let is_network = error.raw_os_error().is_some() || matches!(error.kind(), TimedOut | UnexpectedEof);
        if is_network && is_recent(peer.responded_at) {
            // The call may predate a recovery, or all members are stopping. A real outage fails again.
            return false;
        }
        let cause = if is_network { Cause::Network } else { Cause::Other(error.to_string()) };
        if error.kind() == PermissionDenied {
            peer.rejected_at = Some(Instant::now());
        }
        let is_new = !peer.causes.contains(&cause) && peer.causes.len() < CAUSES_MAX;
        if is_new {
            peer.causes.push(cause);
        }
        is_new
    }

    /// Returns whether this response ends an outage.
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

    pub(crate) fn is_reachable(&self, member: u64) -> bool {
        self.peers().get(&member).is_none_or(|peer| peer.causes.is_empty())
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<u64, PeerState>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_recent(time: Option<Instant>) -> bool {
    time.is_some_and(|time| time.elapsed() < RECENT)
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_outage_is_reported_once_per_cause_and_once_at_its_end() {
        let outages = Outages::default();
        let timeout = TimedOut.into();
        let rejection = PermissionDenied.into();
        assert!(outages.note_failure(2, &timeout));
        assert!(!outages.note_failure(2, &io::Error::from_raw_os_error(32)));
        assert!(!outages.note_failure(2, &UnexpectedEof.into()));
        assert_eq!([2, 3].map(|member| outages.is_reachable(member)), [false, true]);
        assert!(outages.note_failure(2, &rejection));
        assert!(!outages.note_failure(2, &rejection));
        assert!(!outages.note_response(2), "it still rejects connections");

        advance(RECENT).await;
        assert!(outages.note_response(2));
        assert!(!outages.note_response(2));
        assert!(!outages.note_failure(2, &timeout), "a call from before the recovery");
        advance(RECENT).await;
        assert!(outages.note_failure(2, &timeout));
    }
}
