//! Detects log divergence: this member has committed entries that differ from the leader's (decision 0016).
//!
//! This happens if members are restored from copies taken at different times. The older copies elect a
//! leader, which writes new entries at indexes that the newest copy has already committed. openraft assumes
//! that committed entries match, so that member would keep its diverged state, and could later grant a lock
//! that is held.

use std::io;

use openraft::async_runtime::WatchReceiver;
use openraft::raft::AppendEntriesRequest;
use serde::{Deserialize, Serialize};

use crate::raft::consensus::Consensus;
use crate::raft::types::{C, Position, Vote};
use crate::runtime::Tokio;

/// A leader's claim that this entry is in its log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::raft) struct LogClaim {
    pub(in crate::raft) leader: Vote,
    pub(in crate::raft) entry: Position,
}

impl LogClaim {
    /// Returns a claim for each log id in the request: its entries, the previous entry and the commit
    /// position.
    pub(in crate::raft) fn all_in(request: &AppendEntriesRequest<C>) -> impl Iterator<Item = Self> {
        let entry_ids = request.entries.iter().map(|entry| entry.log_id);
        let positions = entry_ids.chain(request.prev_log_id).chain(request.leader_commit);
        positions.map(|entry| Self { leader: request.vote, entry })
    }

    /// Whether this claim is impossible, given a member's current term and its last committed entry.
    fn contradicts(self, term: u64, committed: Position) -> bool {
        // A leader that was replaced may have entries that were never committed.
        let is_current_leader = self.leader.leader_id.term >= term;
        // Positions compare by term, then by index. Terms never decrease within a log, so for two entries of
        // one log, that gives the same order as comparing only the indexes.
        let fit_into_one_log = self.entry.cmp(&committed) == self.entry.index.cmp(&committed.index);
        is_current_leader && !fit_into_one_log
    }

    /// Whether this member has the claim's vote and entry. A leader checks this when a follower asks it to
    /// confirm a claim.
    pub(in crate::raft) fn is_true_of(self, consensus: &Consensus<Tokio>) -> io::Result<bool> {
        let state = consensus.log.state()?;
        let index = self.entry.index;
        let entries = consensus.log.entries(index..index.saturating_add(1), usize::MAX)?;
        let own_entry = entries.first().map(|entry| entry.log_id).or(state.purged);
        Ok(state.vote == Some(self.leader) && own_entry == Some(self.entry))
    }
}

/// Returns a proof of divergence, if there is one: a claim that contradicts what this member has committed.
pub(in crate::raft) fn find_proof(
    consensus: &Consensus<Tokio>,
    claims: impl IntoIterator<Item = LogClaim>,
) -> Option<LogClaim> {
    let metrics = consensus.raft().metrics();
    let metrics = metrics.borrow_watched();
    let committed = metrics.local_committed?;
    claims.into_iter().find(|claim| claim.contradicts(metrics.current_term, committed))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::CommittedLeaderId;

    fn at(term: u64, index: u64) -> Position {
        Position { leader_id: CommittedLeaderId::new(term), index }
    }

    fn claim(leader_term: u64, entry: Position) -> LogClaim {
        LogClaim { leader: Vote::new_committed(leader_term, 1), entry }
    }

    #[test]
    fn two_entries_prove_divergence_exactly_if_no_log_can_contain_both() {
        const TERMS: u64 = 3;
        const LOG_LEN: u32 = 4;
        // Model a log as the term of each entry. Counting in base `TERMS` yields every sequence of terms,
        // and the valid logs are those whose terms never decrease.
        let digits = |number: u64| [0, 1, 2, 3].map(|place| number / TERMS.pow(place) % TERMS);
        let logs: Vec<_> = (0..TERMS.pow(LOG_LEN)).map(digits).filter(|terms| terms.is_sorted()).collect();
        let entries = || (0..TERMS).flat_map(|term| (0..LOG_LEN).map(move |index| at(term, index.into())));
        let contains = |log: &[u64], entry: Position| log[entry.index as usize] == entry.leader_id.term;
        let current_term = TERMS;

        for committed in entries() {
            for sent in entries() {
                let is_possible = logs.iter().any(|log| contains(log, committed) && contains(log, sent));
                let is_proof = claim(current_term, sent).contradicts(current_term, committed);
                assert_eq!(is_proof, !is_possible, "{sent}, {committed}");
            }
        }
    }

    /// Figure 8 of the Raft paper: the leader of term 4 has committed an entry of term 2.
    #[test]
    fn a_late_request_from_a_deposed_leader_does_not_prove_divergence() {
        let current_term = 4;
        let committed = at(2, 2);
        let conflicting = at(3, 2);

        assert!(!claim(current_term - 1, conflicting).contradicts(current_term, committed));
        assert!(claim(current_term + 1, conflicting).contradicts(current_term, committed));
    }
}
