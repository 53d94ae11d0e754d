//! Promotes a learner to a voter, once it has caught up.
//!
//! The quorum may depend on a new voter at once, for example if another voter is down. If the new voter is
//! too slow, the cluster then grants nothing, and cannot even remove it again. So the learner must first
//! store a new entry within an election timeout (Ongaro's dissertation, section 4.2.1).

use std::time::Duration;

use lock_api::Problem;

use super::reconfiguration::{CHECK_EVERY, Change, MembershipView, refused};
use crate::raft::consensus::Consensus;
use crate::runtime::ServiceRt;
use crate::timing::advice;

/// How long a new voter may take to receive the log.
const CATCH_UP_DEADLINE: Duration = Duration::from_secs(15);

impl<R: ServiceRt> Consensus<R> {
    /// Promotes a learner once it has caught up. `write` proposes an entry for it to store.
    pub(crate) async fn promote(&self, id: u64, write: impl Fn() + Send) -> Result<(), Problem> {
        self.wait_until_caught_up(id, write).await?;
        self.change(|view| {
            if view.voters().contains(&id) { Ok(None) } else { Ok(Some(Change::AddVoterIds([id].into()))) }
        })
        .await
    }

    /// Waits until the learner passes a *trial*: storing a new entry in time. Must run outside `change`,
    /// which serializes membership changes, because recording the learner's disk id (see `obstacle`) is such
    /// a change too.
    async fn wait_until_caught_up(&self, id: u64, write: impl Fn() + Send) -> Result<(), Problem> {
        let began = R::now();
        // The log length that the learner must reach in the current trial, and when that trial began.
        let mut trial = None;
        let mut last_trial_took = None;
        loop {
            self.leader_term()?;
            let view = self.view();
            if !view.is_member(id) {
                return Err(refused(format!("{id} is not a member: add it first")));
            }
            if view.voters().contains(&id) {
                return Ok(());
            }
            let obstacle = self.obstacle(&view, id, R::since(began));
            if obstacle.is_none() {
                let (entries, trial_began) = match trial {
                    Some(running) => running,
                    None => {
                        // A trial begins with a new entry for the member to store.
                        write();
                        (view.entries() + 1, R::now())
                    }
                };
                trial = Some((entries, trial_began));
                if view.entries_of(id) >= entries {
                    let took = R::since(trial_began);
                    if took <= self.timing.election_timeout() {
                        return Ok(());
                    }
                    trial = None;
                    last_trial_took = Some(took);
                }
            }
            if R::since(began) > CATCH_UP_DEADLINE {
                let why = obstacle.unwrap_or_else(|| match last_trial_took {
                    Some(took) => {
                        format!("it took {} ms to store an entry. {}", took.as_millis(), advice(took))
                    }
                    None => {
                        format!("it is {} entries behind", view.entries().saturating_sub(view.entries_of(id)))
                    }
                });
                return Err(refused(format!("member {id} cannot vote yet: {why}")));
            }
            R::sleep(CHECK_EVERY).await;
        }
    }

    /// Returns why a member is not ready for a trial. It must have responded in the last `within`.
    fn obstacle(&self, view: &MembershipView<R>, id: u64, within: Duration) -> Option<String> {
        let round_trip = self.round_trips().get(&id).copied();
        if let Some(slow) = round_trip.filter(|time| *time > self.timing.slow_round_trip()) {
            Some(format!("a round trip to it took {} ms. {}", slow.as_millis(), advice(slow)))
        } else if round_trip.is_none() || !view.is_responsive(id, within) {
            Some(
                "it is not responding to the leader (if it is running, see the leader's log for the cause)"
                    .to_owned(),
            )
        } else if !view.has_recorded_disk(id) {
            // A voter without that record could lose its disk unnoticed.
            Some("its disk id is not recorded yet".to_owned())
        } else {
            None
        }
    }
}

impl<R: ServiceRt> MembershipView<R> {
    fn has_recorded_disk(&self, id: u64) -> bool {
        let membership = self.metrics.membership_config.membership();
        membership.get_node(&id).is_some_and(|node| node.disk.is_some())
    }

    /// Returns how many entries the leader has written.
    fn entries(&self) -> u64 {
        self.metrics.last_log_index.map_or(0, |index| index + 1)
    }

    /// Returns how many of them a member has stored.
    fn entries_of(&self, id: u64) -> u64 {
        let Some(replication) = &self.metrics.replication else { return 0 };
        match replication.get(&id) {
            Some(Some(last_stored)) => last_stored.index + 1,
            _ => 0,
        }
    }
}
