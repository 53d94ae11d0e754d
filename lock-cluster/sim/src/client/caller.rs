//! A simulated client's transport. The real client's routing rules decide which node is asked, and when.
//!
//! As in the real client, requests are hedged: one stays in flight while the next node is asked, and its late
//! response is accepted. A request on a silent connection is resent over a new one.

use std::ops::ControlFlow;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{BoxFuture, select_all};
use lock_api::{Answer, Call, Problem, Reason};
use lock_client::rules::{NodeUrl, Nodes, Route};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::cluster::Member;
use crate::network::{Kind, Network};
use crate::runtime::{SimRt, local_time};
use crate::site::Endpoint;

/// How long a call waits for an overdue reply before it asks the other nodes once more.
const OVERDUE_WAIT: Duration = Duration::from_millis(250);
/// How often the client checks a connection that is silent.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A request that is awaiting its reply.
struct InFlight<'a, T> {
    node: NodeUrl,
    sent_at: Duration,
    reply: BoxFuture<'a, Result<T, Problem>>,
}

/// The connection of one client to all nodes.
pub(crate) struct Caller {
    network: Network,
    me: Endpoint,
    inner: Mutex<(Nodes, SmallRng)>,
}

/// The final response to a call.
pub(crate) struct CallOutcome<T> {
    pub(crate) answer: Result<T, Problem>,
    /// When the request that got this response was sent, by the client's clock.
    pub(crate) sent_at: Duration,
    /// Whether an earlier request with an unknown outcome may have taken effect.
    pub(crate) in_doubt: bool,
}

impl Caller {
    /// A client that knows all nodes and no leader.
    pub(crate) fn new(network: Network, me: Endpoint, nodes: u64, seed: u64) -> Self {
        let urls = (1..=nodes).map(|id| crate::world::member(id).client_url().into()).collect();
        Self { network, me, inner: Mutex::new((Nodes::new(urls), SmallRng::seed_from_u64(seed))) }
    }

    /// Retries a call until it gets a final response or `give_up` returns true. After `hedge_after`, the next
    /// node is also asked.
    pub(crate) async fn call(
        &self,
        call: &Call,
        hedge_after: Duration,
        give_up: impl FnMut() -> bool,
    ) -> Option<CallOutcome<lock_api::Done>> {
        let kind = match call {
            Call::Open(..) => "open",
            Call::KeepAlive(..) => "keep-alive",
            Call::Close(_) => "close",
            Call::Acquire(..) => "acquire",
            Call::Release(..) => "release",
        };
        let call = call.clone();
        let serve = move |member: &Member| -> BoxFuture<'static, Answer> {
            let service = member.service().clone();
            let call = call.clone();
            Box::pin(async move { service.answer(call).await })
        };
        self.ask(kind, hedge_after, give_up, serve).await
    }

    /// Like [`Self::call`], for any request that `serve` runs on a member.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        kind: Kind,
        hedge_after: Duration,
        mut give_up: impl FnMut() -> bool,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, Problem>> + Clone + Send + 'static,
    ) -> Option<CallOutcome<T>> {
        let mut route = Route::default();
        let mut requests: Vec<InFlight<'_, T>> = Vec::new();
        // A lost request never completes. Drop it eventually, as a real client closes its connection.
        let open_max = 2 * hedge_after + self.network.request_delay();
        while !give_up() {
            let node = {
                let mut inner = self.inner();
                let (nodes, rng) = &mut *inner;
                route.node(nodes, rng)
            };
            requests.retain(|open| local_time() - open.sent_at < open_max);
            let is_open = requests.iter().any(|open| open.node == node);
            if !is_open {
                let reply = self.send(crate::world::node_id(&node), kind, serve.clone());
                requests.push(InFlight { node: node.clone(), sent_at: local_time(), reply: Box::pin(reply) });
            }
            let replies = select_all(Vec::from_iter(requests.iter_mut().map(|open| &mut open.reply)));
            let replied = SimRt::timeout(if is_open { OVERDUE_WAIT } else { hedge_after }, replies).await;
            let (node, sent_at, reply) = match replied.map(|(reply, at, _)| (reply, at)) {
                Ok((reply, at)) => {
                    let InFlight { node, sent_at, .. } = requests.remove(at);
                    (node, sent_at, Some(reply))
                }
                Err(_) => (node, Duration::ZERO, None),
            };
            let pause = {
                let mut inner = self.inner();
                let (nodes, rng) = &mut *inner;
                match route.replied(nodes, node.clone(), reply, rng) {
                    ControlFlow::Break(answer) => {
                        nodes.learn(&node, &answer);
                        return Some(CallOutcome { answer, sent_at, in_doubt: route.in_doubt() });
                    }
                    ControlFlow::Continue(pause) => pause,
                }
            };
            SimRt::sleep(pause).await;
        }
        None
    }

    /// Sends a request to one node, and resends it if the connection goes silent.
    async fn send<T: Send + 'static>(
        &self,
        node: Endpoint,
        kind: Kind,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, Problem>> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        let path = (self.me, node);
        let mut is_repeated = false;
        loop {
            let flow = self.network.flow(path);
            let silence = async {
                while !self.network.is_forgotten(flow) {
                    SimRt::sleep(CHECK_EVERY).await;
                }
                SimRt::sleep(CHECK_EVERY).await;
            };
            match SimRt::select2(self.network.call(path, kind, serve.clone()), silence).await {
                Select2::First(Err(_)) if is_repeated => return Err(Reason::OutcomeUnknown.into()),
                Select2::First(reply) => return reply,
                Select2::Second(()) => is_repeated = true,
            }
        }
    }

    pub(crate) fn me(&self) -> Endpoint {
        self.me
    }

    /// Draws from this client's seeded random number generator.
    pub(crate) fn random(&self, range: std::ops::Range<u64>) -> u64 {
        self.inner().1.random_range(range)
    }

    fn inner(&self) -> MutexGuard<'_, (Nodes, SmallRng)> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
