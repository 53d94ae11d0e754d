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
    pub fn learn<T>(&mut self, node: &NodeUrl, answer: &Result<T, Problem>) -> bool {
        // Other errors prove nothing: any member can reject a malformed request or a wrong token.
        let is_proof = match answer {
            Ok(_) => true,
            Err(problem) => matches!(problem.reason.status(), 404 | 409 | 410 | 503),
        };
        let has_changed = is_proof && self.leader.as_ref() != Some(node);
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
    asked: Vec<NodeUrl>,
    pause: Duration,
    in_doubt: bool,
}

impl Default for Route {
    fn default() -> Self {
        Self { next: None, asked: Vec::new(), pause: BACKOFF_MIN, in_doubt: false }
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
    pub fn follow_leader(&mut self) {
        self.in_doubt = true;
        self.asked.clear();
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
            Some(Err(problem))
                if problem.reason.status() >= 500 && problem.reason != Reason::LockWaitTimeout =>
            {
                self.in_doubt = true;
            }
            Some(answer) => return ControlFlow::Break(answer),
            None => self.in_doubt = true,
        }
        let position = nodes.urls.iter().position(|known| *known == node).map_or(0, |at| at + 1);
        self.asked.push(node);
        let others = nodes.urls.iter().cycle().skip(position).take(nodes.urls.len()).cloned();
        self.next = leader_hint.into_iter().chain(others).find(|node| !self.asked.contains(node));
        if self.next.is_some() {
            return ControlFlow::Continue(Duration::ZERO);
        }
        self.asked.clear();
        let pause = self.pause.mul_f64(rng.random_range(0.5..=1.0));
        self.pause = (2 * self.pause).min(BACKOFF_MAX);
        ControlFlow::Continue(pause)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use lock_api::Leader;

    use super::*;

    fn nodes() -> Nodes {
        Nodes::new(["a", "b", "c"].map(NodeUrl::from).to_vec())
    }

    fn pause(flow: ControlFlow<Result<(), Problem>, Duration>) -> Duration {
        flow.continue_value().expect("no final answer")
    }

    #[test]
    fn each_node_is_asked_once_before_there_is_a_pause() {
        let (nodes, mut route, mut rng) = (nodes(), Route::default(), rand::rng());
        let mut longest = Duration::ZERO;
        for _ in 0..10 {
            let asked: BTreeSet<NodeUrl> = (0..3)
                .map(|at| {
                    let node = route.node(&nodes, &mut rng);
                    let pause = pause(route.replied(&nodes, node.clone(), None, &mut rng));
                    assert_eq!(pause.is_zero(), at < 2);
                    longest = longest.max(pause);
                    node
                })
                .collect();
            assert_eq!(asked.len(), 3);
        }
        assert!((BACKOFF_MAX / 2..=BACKOFF_MAX).contains(&longest), "{longest:?}");
    }

    #[test]
    fn a_leader_that_did_not_reply_is_not_asked_again_because_a_follower_names_it() {
        let (mut nodes, mut route, mut rng) = (nodes(), Route::default(), rand::rng());
        let failed: NodeUrl = "b".into();
        nodes.learn(&failed, &Ok(()));
        assert_eq!(route.node(&nodes, &mut rng), failed);
        assert!(pause(route.replied(&nodes, failed.clone(), None, &mut rng)).is_zero());
        let follower = route.node(&nodes, &mut rng);
        let leader = Leader { id: 2, client_url: failed.to_string() };
        let moved = Some(Err(Problem::not_leader(leader)));
        assert!(pause(route.replied(&nodes, follower.clone(), moved, &mut rng)).is_zero());
        let last = route.node(&nodes, &mut rng);
        assert_ne!(last, failed);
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
