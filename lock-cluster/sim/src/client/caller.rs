//! A client's requests to the cluster. The real rules decide which node is asked, and when.

use std::ops::ControlFlow;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use lock_api::{Answer, Call, Problem};
use lock_client::rules::{Nodes, Route};
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::cluster::Member;
use crate::network::{Endpoint, Kind, Network};
use crate::runtime::{SimRt, local_time};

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

    /// Makes a call, repeated until there is an answer or `give_up` returns true. One node may take `time` to answer,
    /// and what the distance and the disks add.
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
            let (service, call) = (member.service().clone(), call.clone());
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
        while !give_up() {
            let node = {
                let mut inner = self.inner();
                let (nodes, rng) = &mut *inner;
                route.node(nodes, rng)
            };
            let sent_at = local_time();
            let id = crate::world::node_id(&node);
            let reply = self.network.call((self.me, id), kind, serve.clone());
            let reply = SimRt::timeout(time + self.network.request_delay(), reply).await.ok();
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
