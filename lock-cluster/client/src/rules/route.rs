//! Leader discovery and retry policy: which member to ask next, and when.
//!
//! Every request is safe to retry, because the client chooses all ids and the cluster deduplicates by them. A
//! definite response ends the call. After anything else (a timeout, a closed connection, a member that is not
//! the leader), the same request goes to another member.
//!
//! A call tries each member once, then backs off. It starts with the last confirmed leader, and then follows
//! leader hints. A hint confirms nothing, because a follower may still name a failed leader.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use lock_api::{Problem, Reason};
use rand::{Rng, RngExt as _};

use crate::status::{CONFLICT, GONE, INTERNAL_SERVER_ERROR, NOT_FOUND, SERVICE_UNAVAILABLE};

/// The bounds of the exponential backoff. Half of each delay is jitter, because many clients lose the leader
/// at once. The maximum is much shorter than an election.
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(160);

/// A member, by the base URL of its client port.
pub type NodeUrl = Arc<str>;

/// The configured members and the last confirmed leader.
#[derive(Clone, Debug)]
pub struct Nodes {
    urls: Vec<NodeUrl>,
    leader: Option<NodeUrl>,
}

impl Nodes {
    /// Creates the list with no known leader.
    ///
    /// # Panics
    /// If `urls` is empty.
    pub fn new(urls: Vec<NodeUrl>) -> Self {
        assert!(!urls.is_empty(), "a client needs at least one member");
        Self { urls, leader: None }
    }

    /// The configured members.
    pub fn urls(&self) -> &[NodeUrl] {
        &self.urls
    }

    /// The last member whose response proved it to be the leader.
    pub fn leader(&self) -> Option<&NodeUrl> {
        self.leader.as_ref()
    }

    /// Records `node` as the leader if its final response proves that. Returns whether the leader changed.
    pub fn learn<T>(&mut self, node: &NodeUrl, response: &Result<T, Problem>) -> bool {
        // As final responses, these statuses come only from the leader (503 is a lock wait timeout). By
        // contrast, any member can reject a malformed request or a wrong token.
        let proves_leadership = match response {
            Ok(_) => true,
            Err(problem) => {
                matches!(problem.reason.status(), NOT_FOUND | CONFLICT | GONE | SERVICE_UNAVAILABLE)
            }
        };
        let has_changed = proves_leadership && self.leader.as_ref() != Some(node);
        if has_changed {
            self.leader = Some(node.clone());
        }
        has_changed
    }
}

/// The retry state of one call: the members already tried, and the current backoff.
#[derive(Debug)]
pub struct Route {
    /// The member to ask next. `None` means the known leader, or else a random member.
    next: Option<NodeUrl>,
    /// The members tried since the last backoff.
    tried: Vec<NodeUrl>,
    /// The next backoff delay, before jitter.
    backoff: Duration,
    in_doubt: bool,
}

impl Default for Route {
    fn default() -> Self {
        Self { next: None, tried: Vec::new(), backoff: BACKOFF_MIN, in_doubt: false }
    }
}

impl Route {
    /// Returns the member to ask now.
    pub fn node(&mut self, nodes: &Nodes, rng: &mut impl Rng) -> NodeUrl {
        let node = self.next.take().or_else(|| nodes.leader.clone());
        // Random, so that the clients do not all begin with the first member.
        node.unwrap_or_else(|| nodes.urls[rng.random_range(0..nodes.urls.len())].clone())
    }

    /// Whether an earlier request has an unknown outcome, and so may have taken effect.
    pub fn in_doubt(&self) -> bool {
        self.in_doubt
    }

    /// Switches to the leader that another call found. The outcome of the pending request becomes unknown.
    pub(crate) fn follow_leader(&mut self) {
        self.in_doubt = true;
        self.tried.clear();
    }

    /// Handles the reply from `node`, where `None` means no reply. Returns the final response, or the delay
    /// before asking the next member.
    pub fn replied<T>(
        &mut self,
        nodes: &Nodes,
        node: NodeUrl,
        reply: Option<Result<T, Problem>>,
        rng: &mut impl Rng,
    ) -> ControlFlow<Result<T, Problem>, Duration> {
        let mut leader_hint = None;
        match reply {
            Some(Err(problem)) if problem.reason == Reason::NotLeader => {
                leader_hint = problem.leader.map(|leader| leader.client_url.into());
            }
            Some(Err(problem)) if problem.reason == Reason::NoLeader => {}
            Some(Err(problem)) if is_outcome_unknown(&problem) => self.in_doubt = true,
            Some(response) => return ControlFlow::Break(response),
            None => self.in_doubt = true,
        }

        // Choose an untried member: the hinted leader, or else the next one in the configured order.
        let next_index = nodes.urls.iter().position(|url| *url == node).map_or(0, |index| index + 1);
        self.tried.push(node);
        let round_robin = nodes.urls.iter().cycle().skip(next_index).take(nodes.urls.len()).cloned();
        let mut candidates = leader_hint.into_iter().chain(round_robin);
        self.next = candidates.find(|candidate| !self.tried.contains(candidate));
        if self.next.is_some() {
            return ControlFlow::Continue(Duration::ZERO);
        }

        // Every member has been tried, so back off before the next round.
        ControlFlow::Continue(self.back_off(rng))
    }

    /// Starts a new round, and returns the delay before it.
    fn back_off(&mut self, rng: &mut impl Rng) -> Duration {
        self.tried.clear();
        let delay = self.backoff.mul_f64(rng.random_range(0.5..=1.0));
        self.backoff = (2 * self.backoff).min(BACKOFF_MAX);
        delay
    }
}

/// Whether to assume that the request may have taken effect. To be safe, this covers every 5xx status except
/// a lock wait timeout, which is a definite result.
fn is_outcome_unknown(problem: &Problem) -> bool {
    problem.reason.status() >= INTERNAL_SERVER_ERROR && problem.reason != Reason::LockWaitTimeout
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use lock_api::Leader;

    use super::*;

    fn nodes() -> Nodes {
        Nodes::new(["a", "b", "c"].map(NodeUrl::from).to_vec())
    }

    fn retry_delay(flow: ControlFlow<Result<(), Problem>, Duration>) -> Duration {
        flow.continue_value().expect("no final response")
    }

    #[test]
    fn each_node_is_asked_once_before_there_is_a_pause() {
        let nodes = nodes();
        let mut route = Route::default();
        let mut rng = rand::rng();
        let mut longest_delay = Duration::ZERO;

        for _ in 0..10 {
            let mut tried = BTreeSet::new();
            for attempt in 1..=3 {
                let node = route.node(&nodes, &mut rng);
                let delay = retry_delay(route.replied(&nodes, node.clone(), None, &mut rng));
                assert_eq!(delay.is_zero(), attempt < 3, "only the last attempt of a round backs off");
                longest_delay = longest_delay.max(delay);
                tried.insert(node);
            }
            assert_eq!(tried.len(), 3);
        }

        assert!((BACKOFF_MAX / 2..=BACKOFF_MAX).contains(&longest_delay), "{longest_delay:?}");
    }

    #[test]
    fn a_leader_that_did_not_reply_is_not_asked_again_because_a_follower_names_it() {
        let mut nodes = nodes();
        let mut route = Route::default();
        let mut rng = rand::rng();
        let failed_leader: NodeUrl = "b".into();
        nodes.learn(&failed_leader, &Ok(()));

        // The known leader is asked first, and does not reply.
        assert_eq!(route.node(&nodes, &mut rng), failed_leader);
        assert!(retry_delay(route.replied(&nodes, failed_leader.clone(), None, &mut rng)).is_zero());

        // A follower still names it as the leader.
        let follower = route.node(&nodes, &mut rng);
        let leader = Leader { id: 2, client_url: failed_leader.to_string() };
        let redirect = Some(Err(Problem::not_leader(leader)));
        assert!(retry_delay(route.replied(&nodes, follower.clone(), redirect, &mut rng)).is_zero());

        let last = route.node(&nodes, &mut rng);
        assert_ne!(last, failed_leader);
        assert_ne!(last, follower);
    }

    #[test]
    fn a_rejected_token_does_not_prove_who_leads() {
        let mut nodes = nodes();
        assert!(!nodes.learn::<()>(&"a".into(), &Err(Reason::Unauthorized.into())));
        assert!(nodes.learn::<()>(&"a".into(), &Err(Reason::LockHeld.into())));
        assert_eq!(nodes.leader().map(|node| &**node), Some("a"));
    }
}
