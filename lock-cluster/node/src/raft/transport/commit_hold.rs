//! Piggybacks the commit index on the next entries, by briefly holding back commit-only requests.
//!
//! openraft announces each commit to each follower in a separate `AppendEntries`. On a busy cluster, the next
//! entries follow within milliseconds and carry the same commit index. The extra requests would double the
//! messages per entry, and cost a fifth of the CPU time on a contended lock. So such a request is held back:
//! it is dropped if entries supersede it, and sent otherwise.
//!
//! Clients do not wait for it, because the leader responds to them. Reads are not delayed either: each
//! heartbeat is its own stream, whose end releases the request. Only a follower's state can lag, by
//! [`COMMIT_HELD`].

use std::ops::Add;
use std::time::Duration;

use openraft::raft::AppendEntriesRequest;

use crate::raft::types::Cfg;
use crate::runtime::ServiceRt;

/// How long a commit is held back.
pub(super) const COMMIT_HELD: Duration = Duration::from_millis(20);

/// Holds back the last commit of one stream. `I` is the stream's instant type.
pub struct CommitHold<R: ServiceRt, I> {
    held: Option<Held<R, I>>,
}

/// A commit-only request, and when it must be sent.
struct Held<R: ServiceRt, I> {
    request: AppendEntriesRequest<Cfg<R>>,
    due: I,
}

impl<R: ServiceRt, I> Default for CommitHold<R, I> {
    fn default() -> Self {
        Self { held: None }
    }
}

impl<R: ServiceRt, I: Copy + Add<Duration, Output = I>> CommitHold<R, I> {
    /// Accepts the stream's next request, holds it back if it has no entries, and returns the requests to
    /// send now, in order.
    pub fn pass(
        &mut self,
        now: I,
        request: AppendEntriesRequest<Cfg<R>>,
    ) -> impl Iterator<Item = AppendEntriesRequest<Cfg<R>>> + use<R, I> {
        let previous = self.held.take();
        // A second commit does not extend the delay.
        let due = previous.as_ref().map_or(now + COMMIT_HELD, |held| held.due);

        // The held request goes first, unless the new one makes it redundant.
        let released = previous.map(|held| held.request).filter(|held| !supersedes(&request, held));
        let forwarded = if request.entries.is_empty() {
            self.held = Some(Held { request, due });
            None
        } else {
            Some(request)
        };
        released.into_iter().chain(forwarded)
    }

    /// When the held request must be sent; `None` if there is none.
    pub fn due(&self) -> Option<I> {
        self.held.as_ref().map(|held| held.due)
    }

    /// Takes the held request, once it is due or the stream has ended.
    pub fn release(&mut self) -> Option<AppendEntriesRequest<Cfg<R>>> {
        self.held.take().map(|held| held.request)
    }
}

/// Whether a follower that receives `later` does not need `earlier`, the request right before it.
fn supersedes<R: ServiceRt>(
    later: &AppendEntriesRequest<Cfg<R>>,
    earlier: &AppendEntriesRequest<Cfg<R>>,
) -> bool {
    later.vote == earlier.vote
        && later.prev_log_id == earlier.prev_log_id
        && later.leader_commit >= earlier.leader_commit
}

#[cfg(test)]
mod tests {
    use openraft::impls::{Entry, EntryPayload};

    use super::*;
    use crate::raft::types::{CommittedLeaderId, Position, Vote};
    use crate::runtime::Tokio;

    type Request = AppendEntriesRequest<Cfg<Tokio>>;

    fn at(index: u64) -> Position {
        Position { leader_id: CommittedLeaderId::new(1), index }
    }

    /// A commit-only request that follows the entry `last`.
    fn commit_only(last: u64, committed: u64) -> Request {
        AppendEntriesRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(at(last)),
            entries: Vec::new(),
            leader_commit: Some(at(committed)),
        }
    }

    /// The same request, carrying the next entry.
    fn with_entry(last: u64, committed: u64) -> Request {
        let entry = Entry { log_id: at(last + 1), payload: EntryPayload::Blank };
        Request { entries: vec![entry], ..commit_only(last, committed) }
    }

    /// Returns a hold whose instants are durations since the start of the test.
    fn new_hold() -> CommitHold<Tokio, Duration> {
        CommitHold::default()
    }

    /// Formats requests for comparison, because they do not implement `PartialEq`.
    fn formatted(requests: impl IntoIterator<Item = Request>) -> Vec<String> {
        requests.into_iter().map(|request| request.to_string()).collect()
    }

    /// Passes a request at time zero, and returns what is sent at once.
    fn pass_now(hold: &mut CommitHold<Tokio, Duration>, request: Request) -> Vec<String> {
        formatted(hold.pass(Duration::ZERO, request))
    }

    #[test]
    fn a_commit_is_sent_with_the_entries_that_follow() {
        let mut hold = new_hold();
        assert!(pass_now(&mut hold, commit_only(7, 6)).is_empty());
        assert!(pass_now(&mut hold, commit_only(7, 7)).is_empty());
        assert_eq!(pass_now(&mut hold, with_entry(7, 7)), formatted([with_entry(7, 7)]));
        assert!(hold.due().is_none());
        assert!(hold.release().is_none());
    }

    #[test]
    fn a_commit_is_sent_before_entries_that_do_not_contain_it() {
        let next_term = Request { vote: Vote::new_committed(2, 2), ..with_entry(7, 7) };
        let behind_another_entry = with_entry(8, 7);
        let with_an_older_commit = with_entry(7, 6);

        for other in [next_term, behind_another_entry, with_an_older_commit] {
            let mut hold = new_hold();
            assert!(pass_now(&mut hold, commit_only(7, 7)).is_empty());
            assert_eq!(pass_now(&mut hold, other.clone()), formatted([commit_only(7, 7), other]));
            assert!(hold.due().is_none());
            assert!(hold.release().is_none());
        }
    }

    #[test]
    fn a_commit_is_held_once_however_many_follow() {
        let mut hold = new_hold();
        assert!(pass_now(&mut hold, commit_only(7, 6)).is_empty());
        assert_eq!(hold.due(), Some(COMMIT_HELD));

        assert_eq!(hold.pass(COMMIT_HELD / 2, commit_only(7, 7)).count(), 0);
        assert_eq!(hold.due(), Some(COMMIT_HELD));

        assert_eq!(formatted(hold.release()), formatted([commit_only(7, 7)]));
        assert!(hold.due().is_none());
        assert!(hold.release().is_none());
    }
}
