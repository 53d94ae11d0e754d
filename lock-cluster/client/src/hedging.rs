//! Hedged requests: keeps one call's requests to several members in flight at once.
//!
//! A client cannot tell a slow leader from a frozen one. So when a reply is overdue, the call also asks the
//! other members, but still accepts the late reply. A request is not resent to a member where it is still in
//! flight, because that would only add load to a slow leader.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;

use crate::rules::NodeUrl;

/// How long a call waits for an overdue reply before it asks the other members once more.
const OVERDUE_WAIT: Duration = Duration::from_millis(250);

/// A call's in-flight requests, at most one per member.
pub(crate) struct HedgedRequests<F> {
    in_flight: Vec<InFlight<F>>,
}

/// A request to one member (`node`) that awaits its reply.
struct InFlight<F> {
    node: NodeUrl,
    /// When the reply becomes overdue.
    due_at: Instant,
    reply: Pin<Box<F>>,
}

impl<F: Future> HedgedRequests<F> {
    pub(crate) fn new() -> Self {
        Self { in_flight: Vec::new() }
    }

    /// Starts a request with `send`, unless one to `node` is already in flight. Returns when to ask the next
    /// member. `send` returns the reply's future and its hedging delay.
    pub(crate) fn start(&mut self, node: &NodeUrl, send: impl FnOnce(NodeUrl) -> (F, Duration)) -> Instant {
        if let Some(request) = self.in_flight.iter().find(|request| request.node == *node) {
            return request.due_at.max(Instant::now() + OVERDUE_WAIT);
        }

        let (reply, hedge_after) = send(node.clone());
        let due_at = Instant::now() + hedge_after;
        self.in_flight.push(InFlight { node: node.clone(), due_at, reply: Box::pin(reply) });
        due_at
    }

    /// Waits for the next reply from any member. Cancel-safe.
    pub(crate) async fn next_reply(&mut self) -> (NodeUrl, F::Output) {
        poll_fn(|context| {
            for index in 0..self.in_flight.len() {
                if let Poll::Ready(reply) = self.in_flight[index].reply.as_mut().poll(context) {
                    let request = self.in_flight.remove(index);
                    return Poll::Ready((request.node, reply));
                }
            }
            Poll::Pending
        })
        .await
    }
}
