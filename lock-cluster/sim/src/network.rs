//! The simulated network between nodes and clients.
//!
//! Messages can be silently dropped, delayed or duplicated, and a link can fail in one direction. A caller
//! that stops waiting closes its connection. That hang-up is a message too: it follows the call, may be
//! delayed or dropped, and cancels the receiver's work.
//!
//! Two faults affect only some messages. A firewall can *forget* the open connections between two endpoints:
//! it drops their traffic but allows new ones. And a path can drop all messages above a size, as with a wrong
//! MTU.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::oneshot;

use crate::cluster::Member;
use crate::runtime::{Scope, SimRt};
use crate::site::{Endpoint, Site};
use crate::trace::Trace;

/// Message delays: normal, slow, and retransmitted. One in ten slow messages stands for a lost packet, which
/// TCP can take seconds to retransmit.
const DELAY_US: Range<u64> = 200..2_000;
const SLOW_DELAY_US: Range<u64> = 20_000..400_000;
const RETRANSMIT_DELAY_US: Range<u64> = 400_000..5_000_000;

/// A handle to the network. Clones share it.
#[derive(Clone)]
pub(crate) struct Network(Arc<Mutex<Inner>>);

struct Inner {
    rng: SmallRng,
    trace: Trace,
    members: BTreeMap<Endpoint, Arc<Member>>,
    cut: BTreeSet<(Endpoint, Endpoint)>,
    /// The largest message that passes, in bytes.
    size_limits: BTreeMap<(Endpoint, Endpoint), usize>,
    /// How many times the firewall has forgotten the connections on each path.
    forgotten: BTreeMap<(Endpoint, Endpoint), u64>,
    site: Site,
    fault_rates: FaultRates,
    has_streams: bool,
    messages: u64,
    lost: u64,
}

/// The per-mille rates of dropped, duplicated and slow messages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultRates {
    pub(crate) lost: u32,
    pub(crate) duplicated: u32,
    pub(crate) slow: u32,
}

/// A connection's entry in the firewall's state. It is invalid once its path is forgotten.
#[derive(Clone, Copy)]
pub(crate) struct Flow {
    path: (Endpoint, Endpoint),
    forgotten_before: u64,
}

/// The kind of a message, for the trace.
pub(crate) type Kind = &'static str;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    Call = 1,
    Answer,
    HangUp,
}

impl Network {
    pub(crate) fn new(seed: u64, site: Site, trace: Trace) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        Self(Arc::new(Mutex::new(Inner {
            // With added latency, unpipelined requests would be much slower than real nodes.
            has_streams: !site.is_one_rack() || rng.random_bool(0.3),
            site,
            rng,
            trace,
            members: BTreeMap::new(),
            cut: BTreeSet::new(),
            size_limits: BTreeMap::new(),
            forgotten: BTreeMap::new(),
            fault_rates: FaultRates::default(),
            messages: 0,
            lost: 0,
        })))
    }

    /// Sets the node that receives the messages to `id`.
    pub(crate) fn connect(&self, id: Endpoint, member: Option<Arc<Member>>) {
        let mut inner = self.inner();
        match member {
            Some(member) => inner.members.insert(id, member),
            None => inner.members.remove(&id),
        };
    }

    pub(crate) fn member(&self, id: Endpoint) -> Option<Arc<Member>> {
        self.inner().members.get(&id).cloned()
    }

    /// Drops all messages from one endpoint to another.
    pub(crate) fn cut(&self, from: Endpoint, to: Endpoint) {
        self.inner().cut.insert((from, to));
    }

    /// Drops all messages between two groups of endpoints.
    pub(crate) fn partition(&self, some: &[Endpoint], others: &[Endpoint]) {
        for one in some {
            for other in others {
                self.cut(*one, *other);
                self.cut(*other, *one);
            }
        }
    }

    /// Drops messages larger than `bytes` between two endpoints.
    pub(crate) fn limit_size(&self, one: Endpoint, other: Endpoint, bytes: usize) {
        self.inner().size_limits.extend([((one, other), bytes), ((other, one), bytes)]);
    }

    /// Whether a message is within the path's size limit.
    pub(crate) fn fits(&self, path: (Endpoint, Endpoint), bytes: impl FnOnce() -> usize) -> bool {
        self.inner().size_limits.get(&path).is_none_or(|limit| bytes() <= *limit)
    }

    /// Silently drops all further messages on the connections now open between two endpoints.
    pub(crate) fn forget(&self, one: Endpoint, other: Endpoint) {
        for path in [(one, other), (other, one)] {
            *self.inner().forgotten.entry(path).or_default() += 1;
        }
    }

    /// Returns the flow for a new connection.
    pub(crate) fn flow(&self, path: (Endpoint, Endpoint)) -> Flow {
        Flow { path, forgotten_before: self.inner().forgotten.get(&path).copied().unwrap_or_default() }
    }

    pub(crate) fn is_forgotten(&self, flow: Flow) -> bool {
        self.flow(flow.path).forgotten_before > flow.forgotten_before
    }

    /// Heals all partitions and removes all size limits.
    pub(crate) fn connect_all(&self) {
        let mut inner = self.inner();
        inner.cut.clear();
        inner.size_limits.clear();
    }

    /// Whether messages of all sizes can pass.
    pub(crate) fn is_open(&self, from: Endpoint, to: Endpoint) -> bool {
        let inner = self.inner();
        !inner.cut.contains(&(from, to)) && !inner.size_limits.contains_key(&(from, to))
    }

    /// Sets the base round-trip time between two endpoints.
    pub(crate) fn set_round_trip(&self, one: Endpoint, other: Endpoint, round_trip: Duration) {
        self.inner().site.round_trips.insert((one.min(other), one.max(other)), round_trip);
    }

    /// Sets the fault rates, and returns the previous ones.
    pub(crate) fn set_fault_rates(&self, fault_rates: FaultRates) -> FaultRates {
        std::mem::replace(&mut self.inner().fault_rates, fault_rates)
    }

    /// See [`Site::request_delay`].
    pub(crate) fn request_delay(&self) -> Duration {
        self.inner().site.request_delay()
    }

    /// Whether nodes use streams, as real ones do, or single requests that can overtake each other. Random
    /// for each run.
    pub(crate) fn has_streams(&self) -> bool {
        self.inner().has_streams
    }

    /// Returns how many messages were sent, and how many of them were lost.
    pub(crate) fn messages(&self) -> (u64, u64) {
        let inner = self.inner();
        (inner.messages, inner.lost)
    }

    /// Runs `serve` at the member and returns its result. Waits for ever if a message is lost. Dropping the
    /// future closes the connection.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        (from, to): (Endpoint, Endpoint),
        kind: Kind,
        serve: impl Fn(&Member) -> BoxFuture<'static, T> + Send + 'static,
    ) -> T {
        let (reply, replied) = oneshot::channel();
        let (_dropped_to_hang_up, hung_up) = oneshot::channel();
        let call = Call { network: self.clone(), path: (from, to), kind };
        drop(Scope::spawn(None, call.deliver(serve, reply, hung_up)));
        match replied.await {
            Ok(value) => value,
            Err(_) => std::future::pending().await,
        }
    }

    /// Flips a fair coin.
    pub(crate) fn flip(&self) -> bool {
        self.inner().rng.random_bool(0.5)
    }

    /// Sends one message. Returns its delay, or `None` if it is lost.
    pub(crate) fn send(&self, (from, to): (Endpoint, Endpoint), kind: Kind, step: Step) -> Option<Duration> {
        let mut inner = self.inner();
        inner.messages += 1;
        let FaultRates { lost, slow, .. } = inner.fault_rates;
        let is_lost = inner.rng.random_range(0..1_000) < lost || inner.cut.contains(&(from, to));
        let range = match (inner.rng.random_range(0..1_000) < slow, inner.rng.random_range(0..10)) {
            (false, _) => DELAY_US,
            (true, 0) => RETRANSMIT_DELAY_US,
            (true, _) => SLOW_DELAY_US,
        };
        let delay_us = inner.rng.random_range(range) + inner.site.round_trip(from, to).as_micros() as u64 / 2;
        if is_lost {
            inner.lost += 1;
        }
        let fate = if is_lost { 0 } else { delay_us };
        inner.trace.record(&[from, to, step as u64, kind.len() as u64, fate], || {
            let lost = if is_lost { ": lost" } else { "" };
            format!("{} > {} {kind} {step:?}{lost}", name(from), name(to))
        });
        if is_lost { None } else { Some(Duration::from_micros(delay_us)) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A call in flight. It is delivered even if its sender crashes.
struct Call {
    network: Network,
    path: (Endpoint, Endpoint),
    kind: Kind,
}

impl Call {
    async fn deliver<T: Send + 'static>(
        self,
        serve: impl Fn(&Member) -> BoxFuture<'static, T> + Send + 'static,
        reply: oneshot::Sender<T>,
        hung_up: oneshot::Receiver<()>,
    ) {
        let Self { network, path, kind } = self;
        let flow = network.flow(path);
        let Some(delay) = network.send(path, kind, Step::Call) else {
            return;
        };
        SimRt::sleep(delay).await;
        let (member, is_duplicated) = {
            let mut inner = network.inner();
            let is_duplicated = inner.rng.random_range(0..1_000) < inner.fault_rates.duplicated;
            (inner.members.get(&path.1).cloned(), is_duplicated)
        };
        let Some(member) = member.filter(|member| member.scope().is_alive()) else {
            return;
        };
        if is_duplicated {
            let work = serve(&member);
            drop(Scope::spawn(Some(member.scope().clone()), async move { drop(work.await) }));
        }
        let (cancel, mut cancelled) = oneshot::channel::<()>();
        let work = serve(&member);
        let answers = network.clone();
        let working = async move {
            let cancelled = async {
                if (&mut cancelled).await.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            if let Select2::Second(value) = SimRt::select2(Box::pin(cancelled), work).await {
                let answer = async move {
                    if !answers.is_forgotten(flow)
                        && let Some(delay) = answers.send((path.1, path.0), kind, Step::Answer)
                    {
                        SimRt::sleep(delay).await;
                        let _ = reply.send(value);
                    }
                };
                drop(Scope::spawn(None, answer));
            }
        };
        drop(Scope::spawn(Some(member.scope().clone()), working));
        // Nothing is sent on this channel. It closes when the caller has its response or stops waiting.
        let _ = hung_up.await;
        if !network.is_forgotten(flow)
            && let Some(delay) = network.send(path, kind, Step::HangUp)
        {
            SimRt::sleep(delay).await;
            let _ = cancel.send(());
        }
    }
}

/// The name of an endpoint in traces and addresses.
pub(crate) fn name(endpoint: Endpoint) -> String {
    match endpoint {
        0..=100 => format!("n{endpoint}"),
        client => format!("c{}", client - 100),
    }
}
