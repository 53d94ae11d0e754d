//! Promotes a learner to a voter, once it has caught up.
//!
//! The quorum may depend on a new voter at once, for example if another voter is down. If the new voter is
//! too slow, the cluster then grants nothing, and cannot even remove it again. So the learner must first
//! store a new entry within an election timeout (Ongaro's dissertation, section 4.2.1).

use std::time::Duration;

use lock_api::Problem;

use super::reconfiguration::{Change, MembershipView, POLL_INTERVAL, membership_refused};
use crate::raft::consensus::Consensus;
use crate::runtime::ServiceRt;
use crate::timing::advice;

/// How long a learner may take to receive the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);

/// One attempt by the learner to store a new entry in time. `I` is the runtime's instant type.
struct Trial<I> {
    /// The log length that the learner must reach.
    target_len: u64,
    started_at: I,
}

impl<R: ServiceRt> Consensus<R> {
    /// Promotes a learner once it has caught up. `propose_entry` proposes an entry for it to store.
    pub(crate) async fn promote(&self, id: u64, propose_entry: impl Fn() + Send) -> Result<(), Problem> {
        self.wait_until_caught_up(id, propose_entry).await?;
        self.change(|view| {
            if view.voters().contains(&id) { Ok(None) } else { Ok(Some(Change::AddVoterIds([id].into()))) }
        })
        .await
    }

    /// Waits until the learner passes a [`Trial`]. Must run outside `change`, which serializes membership
    /// changes: a trial needs the learner's disk id in the log, and recording it is such a change too.
    async fn wait_until_caught_up(&self, id: u64, propose_entry: impl Fn() + Send) -> Result<(), Problem> {
        let started_at = R::now();
        let mut current_trial = None;
        let mut last_trial_duration = None;
        loop {
            self.leader_term()?;
            let view = self.view();
            if !view.is_member(id) {
                return Err(membership_refused(format!("{id} is not a member: add it first")));
            }
            if view.voters().contains(&id) {
                return Ok(());
            }

            let unready_reason = self.unready_reason(&view, id, R::since(started_at));
            if unready_reason.is_none() {
                let trial = current_trial.get_or_insert_with(|| {
                    propose_entry();
                    Trial { target_len: view.leader_log_len() + 1, started_at: R::now() }
                });
                if view.replicated_len(id) >= trial.target_len {
                    let elapsed = R::since(trial.started_at);
                    if elapsed <= self.timing.election_timeout() {
                        return Ok(());
                    }
                    // The learner was too slow, perhaps because it was still catching up. Try again.
                    current_trial = None;
                    last_trial_duration = Some(elapsed);
                }
            }

            if R::since(started_at) > CATCH_UP_TIMEOUT {
                let reason = unready_reason.unwrap_or_else(|| view.describe_lag(id, last_trial_duration));
                return Err(membership_refused(format!("member {id} cannot vote yet: {reason}")));
            }
            R::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns why a member is not ready for a trial. It must have responded in the last `within`.
    fn unready_reason(&self, view: &MembershipView<R>, id: u64, within: Duration) -> Option<String> {
        let round_trip = self.round_trips().get(&id).copied();
        if let Some(slow) = round_trip.filter(|time| *time > self.timing.slow_round_trip()) {
            Some(format!("a round trip to it took {} ms. {}", slow.as_millis(), advice(slow)))
        } else if round_trip.is_none() || !view.is_responsive(id, within) {
            let advice = "if it is running, see its log and the leader's log for the cause";
            Some(format!("it is not responding to the leader ({advice})"))
        } else if !view.has_recorded_disk(id) {
            // A voter without that record could lose its disk unnoticed.
            Some("its disk id is not recorded yet".to_owned())
        } else {
            None
        }
    }
}

impl<R: ServiceRt> MembershipView<R> {
    /// Explains why a learner has passed no trial: its last one was too slow, or it has finished none.
    fn describe_lag(&self, id: u64, last_trial_duration: Option<Duration>) -> String {
        if let Some(elapsed) = last_trial_duration {
            return format!("it took {} ms to store an entry. {}", elapsed.as_millis(), advice(elapsed));
        }
        let lag = self.leader_log_len().saturating_sub(self.replicated_len(id));
        format!("it is {lag} entries behind")
    }

    fn has_recorded_disk(&self, id: u64) -> bool {
        let membership = self.metrics.membership_config.membership();
        membership.get_node(&id).is_some_and(|node| node.disk.is_some())
    }

    /// Returns how many entries the leader has written.
    fn leader_log_len(&self) -> u64 {
        self.metrics.last_log_index.map_or(0, |index| index + 1)
    }

    /// Returns how many of the leader's entries a member has stored.
    fn replicated_len(&self, id: u64) -> u64 {
        let Some(replication) = &self.metrics.replication else { return 0 };
        match replication.get(&id) {
            Some(Some(last_stored)) => last_stored.index + 1,
            _ => 0,
        }
    }
}
