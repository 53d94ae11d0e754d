//! A simulated client's transport. The real client's routing rules decide which node is asked, and when.
//!
//! As in the real client, requests are hedged: one stays in flight while the next node is asked, and its late
//! response is accepted. A request on a silent connection is resent over a new one.

use std::ops::ControlFlow;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, select_all};
use lock_api::{Call, CallResult, Problem, Reason};
use lock_client::rules::{NodeUrl, Nodes, Route};
use lock_node::Batching;
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::cluster::Member;
use crate::network::{MessageKind, Network, Path};
use crate::runtime::{SimRt, local_time};
use crate::site::Endpoint;
use crate::world::{member_config, node_id};

/// How long a call waits for an overdue reply before it asks the other nodes once more.
const OVERDUE_WAIT: Duration = Duration::from_millis(250);
/// How often the client checks whether a firewall has silently dropped its connection.
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_millis(500);

struct InFlight<'a, T> {
    node: NodeUrl,
    sent_at: Duration,
    reply: BoxFuture<'a, Result<T, Problem>>,
}

/// Routes one client's requests to the nodes.
pub(crate) struct Caller {
    network: Network,
    endpoint: Endpoint,
    inner: Mutex<Inner>,
}

struct Inner {
    /// What the client knows about the nodes, such as which one leads.
    nodes: Nodes,
    rng: SmallRng,
}

/// The final response to a call.
pub(crate) struct CallOutcome<T> {
    pub(crate) response: Result<T, Problem>,
    /// When the request that got this response was sent, by the client's clock.
    pub(crate) sent_at: Duration,
    /// Whether an earlier request with an unknown outcome may have taken effect.
    pub(crate) in_doubt: bool,
}

impl Caller {
    /// Creates a caller that knows all nodes and no leader.
    pub(crate) fn new(network: Network, endpoint: Endpoint, node_count: u64, seed: u64) -> Self {
        let urls = (1..=node_count).map(|id| member_config(id).client_url().into()).collect();
        let inner = Inner { nodes: Nodes::new(urls), rng: SmallRng::seed_from_u64(seed) };
        Self { network, endpoint, inner: Mutex::new(inner) }
    }

    /// Retries a call until it gets a final response or `give_up` returns true. After `hedge_after`, the next
    /// node is also asked.
    pub(crate) async fn call(
        &self,
        call: &Call,
        hedge_after: Duration,
        give_up: impl FnMut() -> bool,
    ) -> Option<CallOutcome<lock_api::CallResponse>> {
        let kind = match call {
            Call::Open(..) => "open",
            Call::KeepAlive(..) => "keep-alive",
            Call::Close(_) => "close",
            Call::Acquire(..) => "acquire",
            Call::Release(..) => "release",
        };
        let call = call.clone();
        let serve = move |member: &Member| -> BoxFuture<'static, CallResult> {
            let service = member.service().clone();
            let call = call.clone();
            Box::pin(async move { service.handle(Batching::AtOnce, call).await })
        };
        self.request(kind, hedge_after, give_up, serve).await
    }

    /// Like [`Self::call`], for any request that `serve` runs on a member.
    pub(crate) async fn request<T: Send + 'static>(
        &self,
        kind: MessageKind,
        hedge_after: Duration,
        mut give_up: impl FnMut() -> bool,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, Problem>> + Clone + Send + 'static,
    ) -> Option<CallOutcome<T>> {
        let mut route = Route::default();
        let mut in_flight: Vec<InFlight<'_, T>> = Vec::new();
        // A lost request never completes. Drop it eventually, as a real client closes its connection.
        let request_age_max = 2 * hedge_after + self.network.request_delay();

        while !give_up() {
            // Send the request to the next node, unless one to that node is still in flight.
            let node = self.next_node(&mut route);
            in_flight.retain(|request| local_time() - request.sent_at < request_age_max);
            let is_in_flight = in_flight.iter().any(|request| request.node == node);
            if !is_in_flight {
                let reply = self.send(node_id(&node), kind, serve.clone());
                in_flight.push(InFlight {
                    node: node.clone(),
                    sent_at: local_time(),
                    reply: Box::pin(reply),
                });
            }

            // Wait for the first reply from any node.
            let replies = select_all(Vec::from_iter(in_flight.iter_mut().map(|request| &mut request.reply)));
            let timeout = if is_in_flight { OVERDUE_WAIT } else { hedge_after };
            let first_reply = SimRt::timeout(timeout, replies).await;
            let (node, sent_at, reply) = match first_reply.map(|(reply, index, _)| (reply, index)) {
                Ok((reply, index)) => {
                    let InFlight { node, sent_at, .. } = in_flight.remove(index);
                    (node, sent_at, Some(reply))
                }
                // Without a reply, the send time is only a placeholder.
                Err(_) => (node, Duration::ZERO, None),
            };

            // The routing rules decide whether the reply is final.
            let backoff = {
                let mut inner = self.inner();
                let Inner { nodes, rng } = &mut *inner;
                match route.replied(nodes, node.clone(), reply, rng) {
                    ControlFlow::Break(response) => {
                        nodes.learn(&node, &response);
                        return Some(CallOutcome { response, sent_at, in_doubt: route.in_doubt() });
                    }
                    ControlFlow::Continue(backoff) => backoff,
                }
            };
            SimRt::sleep(backoff).await;
        }
        None
    }

    fn next_node(&self, route: &mut Route) -> NodeUrl {
        let mut inner = self.inner();
        let Inner { nodes, rng } = &mut *inner;
        route.node(nodes, rng)
    }

    /// Sends a request to one node, and resends it if the connection goes silent.
    async fn send<T: Send + 'static>(
        &self,
        node: Endpoint,
        kind: MessageKind,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, Problem>> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        let path = Path { from: self.endpoint, to: node };
        let mut was_resent = false;
        loop {
            let flow = self.network.flow(path);
            let connection_lost = async {
                while !self.network.is_forgotten(flow) {
                    SimRt::sleep(CONNECTION_CHECK_INTERVAL).await;
                }
                // A client notices the silence only after a delay.
                SimRt::sleep(CONNECTION_CHECK_INTERVAL).await;
            };
            match SimRt::select2(self.network.call(path, kind, serve.clone()), connection_lost).await {
                // The request on the lost connection may have taken effect.
                Select2::First(Err(_)) if was_resent => return Err(Reason::OutcomeUnknown.into()),
                Select2::First(reply) => return reply,
                Select2::Second(()) => was_resent = true,
            }
        }
    }

    pub(crate) fn endpoint(&self) -> Endpoint {
        self.endpoint
    }

    /// Draws from this client's seeded random number generator.
    pub(crate) fn random(&self, range: std::ops::Range<u64>) -> u64 {
        self.inner().rng.random_range(range)
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
