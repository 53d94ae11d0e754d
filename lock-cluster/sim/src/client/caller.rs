//! A client's requests to the cluster. The real rules decide which node is asked, and when.
//!
//! As in the real client, a try stays open when the next node is asked, and its late answer counts. A try
//! whose connection has become silent is repeated over a new one.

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

/// How long a call waits for an overdue try before it asks the other nodes once more.
const OVERDUE_WAIT: Duration = Duration::from_millis(250);
/// How often the client checks a connection that is silent.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A request without a reply yet.
struct Try<'a, T> {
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

/// A final answer.
pub(crate) struct Answered<T> {
    pub(crate) answer: Result<T, Problem>,
    /// When the request that was answered was sent, on the client's clock.
    pub(crate) sent_at: Duration,
    /// Whether an earlier request without an answer may have been carried out.
    pub(crate) in_doubt: bool,
}

impl Caller {
    /// A client that knows all nodes and no leader.
    pub(crate) fn new(network: Network, me: Endpoint, nodes: u64, seed: u64) -> Self {
        let urls = (1..=nodes).map(|id| crate::world::member(id).client_url().into()).collect();
        Self { network, me, inner: Mutex::new((Nodes::new(urls), SmallRng::seed_from_u64(seed))) }
    }

    /// Makes a call, repeated until there is an answer or `give_up` returns true. After `time`, the next node
    /// is asked.
    pub(crate) async fn call(
        &self,
        call: &Call,
        time: Duration,
        give_up: impl FnMut() -> bool,
    ) -> Option<Answered<lock_api::Done>> {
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
        self.ask(kind, time, give_up, serve).await
    }

    /// The same for any other request.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        kind: Kind,
        time: Duration,
        mut give_up: impl FnMut() -> bool,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, Problem>> + Clone + Send + 'static,
    ) -> Option<Answered<T>> {
        let mut route = Route::default();
        let mut tries: Vec<Try<'_, T>> = Vec::new();
        // A try whose message was lost ends with its connection, which the client closes at some time.
        let open_max = 2 * time + self.network.request_delay();
        while !give_up() {
            let node = {
                let mut inner = self.inner();
                let (nodes, rng) = &mut *inner;
                route.node(nodes, rng)
            };
            tries.retain(|open| local_time() - open.sent_at < open_max);
            let is_open = tries.iter().any(|open| open.node == node);
            if !is_open {
                let reply = self.send(crate::world::node_id(&node), kind, serve.clone());
                tries.push(Try { node: node.clone(), sent_at: local_time(), reply: Box::pin(reply) });
            }
            let replies = select_all(Vec::from_iter(tries.iter_mut().map(|open| &mut open.reply)));
            let replied = SimRt::timeout(if is_open { OVERDUE_WAIT } else { time }, replies).await;
            let (node, sent_at, reply) = match replied.map(|(reply, at, _)| (reply, at)) {
                Ok((reply, at)) => {
                    let Try { node, sent_at, .. } = tries.remove(at);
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
                        return Some(Answered { answer, sent_at, in_doubt: route.in_doubt() });
                    }
                    ControlFlow::Continue(pause) => pause,
                }
            };
            SimRt::sleep(pause).await;
        }
        None
    }

    /// Makes one try.
    async fn send<T: Send + 'static>(
        &self,
        node: Endpoint,
        kind: Kind,
        serve: impl Fn(&Member) -> BoxFuture<'static, Result<T, Problem>> + Clone + Send + 'static,
    ) -> Result<T, Problem> {
        let way = (self.me, node);
        let mut is_repeated = false;
        loop {
            let flow = self.network.flow(way);
            let silence = async {
                while !self.network.is_forgotten(flow) {
                    SimRt::sleep(CHECK_EVERY).await;
                }
                SimRt::sleep(CHECK_EVERY).await;
            };
            match SimRt::select2(self.network.call(way, kind, serve.clone()), silence).await {
                Select2::First(Err(_)) if is_repeated => return Err(Reason::OutcomeUnknown.into()),
                Select2::First(reply) => return reply,
                Select2::Second(()) => is_repeated = true,
            }
        }
    }

    pub(crate) fn me(&self) -> Endpoint {
        self.me
    }

    /// A random number of this client.
    pub(crate) fn random(&self, range: std::ops::Range<u64>) -> u64 {
        self.inner().1.random_range(range)
    }

    fn inner(&self) -> MutexGuard<'_, (Nodes, SmallRng)> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
