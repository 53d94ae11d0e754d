//! [`Tries`]: the tries of one call that have no reply yet.
//!
//! A client cannot tell a slow leader from a frozen one. So when a reply is overdue, the call asks the other
//! members, but the try stays open, and its late answer still counts. A member with an open try does not get
//! the call again, because that would only add to the work of a slow leader.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::time::Instant;

use crate::rules::NodeUrl;

/// How long a call waits for an overdue reply before it asks the other members once more.
const OVERDUE_WAIT: Duration = Duration::from_millis(250);

/// At most one try for each member.
pub(crate) struct Tries<F>(Vec<Try<F>>);

struct Try<F> {
    node: NodeUrl,
    due_at: Instant,
    reply: Pin<Box<F>>,
}

impl<F: Future> Tries<F> {
    pub(crate) fn new() -> Self {
        Self(Vec::new())
    }

    /// Begins a try with `send`, unless `node` has an open one. Returns when to ask the next member.
    pub(crate) fn ask(&mut self, node: &NodeUrl, send: impl FnOnce(NodeUrl) -> (F, Duration)) -> Instant {
        if let Some(open) = self.0.iter().find(|open| open.node == *node) {
            return open.due_at.max(Instant::now() + OVERDUE_WAIT);
        }
        let (reply, time) = send(node.clone());
        let due_at = Instant::now() + time;
        self.0.push(Try { node: node.clone(), due_at, reply: Box::pin(reply) });
        due_at
    }

    /// Waits for the next reply of any member. Dropping the future loses no reply.
    pub(crate) async fn reply(&mut self) -> (NodeUrl, F::Output) {
        poll_fn(|context| {
            for at in 0..self.0.len() {
                if let Poll::Ready(reply) = self.0[at].reply.as_mut().poll(context) {
                    return Poll::Ready((self.0.remove(at).node, reply));
                }
            }
            Poll::Pending
        })
        .await
    }
}
