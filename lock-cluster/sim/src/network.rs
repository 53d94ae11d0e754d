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
use crate::site::{Endpoint, Site, endpoint_name};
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
    /// The running nodes.
    members: BTreeMap<Endpoint, Arc<Member>>,
    /// The paths that drop every message.
    cut: BTreeSet<Path>,
    /// The largest message that passes, in bytes.
    size_limits: BTreeMap<Path, usize>,
    /// Each path's generation: how many times the firewall has forgotten its connections.
    generations: BTreeMap<Path, u64>,
    site: Site,
    fault_rates: FaultRates,
    has_streams: bool,
    messages_sent: u64,
    messages_lost: u64,
}

/// One direction between two endpoints.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Path {
    pub(crate) from: Endpoint,
    pub(crate) to: Endpoint,
}

impl Path {
    pub(crate) fn reversed(self) -> Self {
        Self { from: self.to, to: self.from }
    }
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
    path: Path,
    /// The path's generation when the connection was opened.
    generation: u64,
}

/// The kind of a message in the trace, such as "vote".
pub(crate) type MessageKind = &'static str;

/// A message's part in a call: the request, the response, or the caller closing its connection. The
/// discriminant is hashed into the trace.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    Call = 1,
    CallResult,
    HangUp,
}

impl Network {
    pub(crate) fn new(seed: u64, site: Site, trace: Trace) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        Self(Arc::new(Mutex::new(Inner {
            // Always stream if the site adds latency: unpipelined requests would be unrealistically slow.
            has_streams: !site.is_one_rack() || rng.random_bool(0.3),
            site,
            rng,
            trace,
            members: BTreeMap::new(),
            cut: BTreeSet::new(),
            size_limits: BTreeMap::new(),
            generations: BTreeMap::new(),
            fault_rates: FaultRates::default(),
            messages_sent: 0,
            messages_lost: 0,
        })))
    }

    /// Sets the node that receives the messages to `id`; `None` while it is down.
    pub(crate) fn set_member(&self, id: Endpoint, member: Option<Arc<Member>>) {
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
        self.inner().cut.insert(Path { from, to });
    }

    /// Drops all messages between two groups of endpoints.
    pub(crate) fn partition(&self, group: &[Endpoint], others: &[Endpoint]) {
        for one in group {
            for other in others {
                self.cut(*one, *other);
                self.cut(*other, *one);
            }
        }
    }

    /// Drops messages larger than `bytes` between two endpoints.
    pub(crate) fn limit_size(&self, one: Endpoint, other: Endpoint, bytes: usize) {
        let path = Path { from: one, to: other };
        self.inner().size_limits.extend([(path, bytes), (path.reversed(), bytes)]);
    }

    /// Whether a message is within the path's size limit.
    pub(crate) fn fits(&self, path: Path, bytes: impl FnOnce() -> usize) -> bool {
        self.inner().size_limits.get(&path).is_none_or(|limit| bytes() <= *limit)
    }

    /// Silently drops all further messages on the connections now open between two endpoints.
    pub(crate) fn forget(&self, one: Endpoint, other: Endpoint) {
        let outbound = Path { from: one, to: other };
        for path in [outbound, outbound.reversed()] {
            *self.inner().generations.entry(path).or_default() += 1;
        }
    }

    /// Returns the flow for a new connection.
    pub(crate) fn flow(&self, path: Path) -> Flow {
        Flow { path, generation: self.inner().generations.get(&path).copied().unwrap_or_default() }
    }

    /// Whether the firewall drops this connection's messages.
    pub(crate) fn is_forgotten(&self, flow: Flow) -> bool {
        self.flow(flow.path).generation > flow.generation
    }

    /// Heals all partitions and removes all size limits.
    pub(crate) fn heal_paths(&self) {
        let mut inner = self.inner();
        inner.cut.clear();
        inner.size_limits.clear();
    }

    /// Whether messages of all sizes can pass.
    pub(crate) fn is_open(&self, from: Endpoint, to: Endpoint) -> bool {
        let inner = self.inner();
        let path = Path { from, to };
        !inner.cut.contains(&path) && !inner.size_limits.contains_key(&path)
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

    /// Whether nodes use streams, as real ones do, or single requests that can overtake each other. Fixed
    /// for the whole run.
    pub(crate) fn has_streams(&self) -> bool {
        self.inner().has_streams
    }

    /// Returns how many messages were sent, including the lost ones.
    pub(crate) fn messages_sent(&self) -> u64 {
        self.inner().messages_sent
    }

    pub(crate) fn messages_lost(&self) -> u64 {
        self.inner().messages_lost
    }

    /// Runs `serve` at the member and returns its result. Waits forever if a message is lost. Dropping the
    /// future closes the connection.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        path: Path,
        kind: MessageKind,
        serve: impl Fn(&Member) -> BoxFuture<'static, T> + Send + 'static,
    ) -> T {
        let (response_tx, response_rx) = oneshot::channel();
        // Dropping this sender, when the future completes or is dropped, triggers the hang-up.
        let (_hang_up_tx, hang_up_rx) = oneshot::channel();
        let call = Call { network: self.clone(), path, kind };
        drop(Scope::spawn(None, call.deliver(serve, response_tx, hang_up_rx)));

        match response_rx.await {
            Ok(response) => response,
            Err(_) => std::future::pending().await,
        }
    }

    pub(crate) fn flip_coin(&self) -> bool {
        self.inner().rng.random_bool(0.5)
    }

    /// Sends one message. Returns its delay, or `None` if it is lost.
    pub(crate) fn send(&self, path: Path, kind: MessageKind, step: Step) -> Option<Duration> {
        let mut inner = self.inner();
        inner.messages_sent += 1;

        let Path { from, to } = path;
        let rates = inner.fault_rates;
        let is_lost = inner.chance(rates.lost) || inner.cut.contains(&path);
        let is_slow = inner.chance(rates.slow);
        let is_retransmitted = inner.rng.random_range(0..10) == 0;
        let delay_range = if !is_slow {
            DELAY_US
        } else if is_retransmitted {
            RETRANSMIT_DELAY_US
        } else {
            SLOW_DELAY_US
        };
        let base_delay_us = inner.site.round_trip(from, to).as_micros() as u64 / 2;
        let delay_us = base_delay_us + inner.rng.random_range(delay_range);

        if is_lost {
            inner.messages_lost += 1;
        }
        // The trace hashes numbers, so the length of `kind` stands in for its text.
        let traced_delay_us = if is_lost { 0 } else { delay_us };
        inner.trace.record(&[from, to, step as u64, kind.len() as u64, traced_delay_us], || {
            let lost = if is_lost { ": lost" } else { "" };
            format!("{} > {} {kind} {step:?}{lost}", endpoint_name(from), endpoint_name(to))
        });
        if is_lost { None } else { Some(Duration::from_micros(delay_us)) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// Returns true in `per_mille` of 1,000 calls, on average.
    fn chance(&mut self, per_mille: u32) -> bool {
        self.rng.random_range(0..1_000) < per_mille
    }
}

/// A call in flight. It is delivered even if its sender crashes.
struct Call {
    network: Network,
    path: Path,
    kind: MessageKind,
}

impl Call {
    /// Carries the request to the member, the response back, and then the caller's hang-up.
    async fn deliver<T: Send + 'static>(
        self,
        serve: impl Fn(&Member) -> BoxFuture<'static, T> + Send + 'static,
        response_tx: oneshot::Sender<T>,
        hang_up_rx: oneshot::Receiver<()>,
    ) {
        let Self { network, path, kind } = self;
        let flow = network.flow(path);
        let Some(delay) = network.send(path, kind, Step::Call) else {
            return;
        };
        SimRt::sleep(delay).await;

        let (member, is_duplicated) = {
            let mut inner = network.inner();
            let rates = inner.fault_rates;
            let is_duplicated = inner.chance(rates.duplicated);
            (inner.members.get(&path.to).cloned(), is_duplicated)
        };
        let Some(member) = member.filter(|member| member.scope().is_alive()) else {
            return;
        };

        // The member also serves a duplicate, but that response is discarded.
        if is_duplicated {
            let work = serve(&member);
            drop(Scope::spawn(Some(member.scope().clone()), async move { drop(work.await) }));
        }

        // Serve the request on the member, unless the hang-up arrives first.
        let (cancel_tx, mut cancel_rx) = oneshot::channel::<()>();
        let work = serve(&member);
        let response_network = network.clone();
        let handler = async move {
            let cancelled = async {
                // A closed channel means that the hang-up was lost, so the work continues.
                if (&mut cancel_rx).await.is_err() {
                    std::future::pending::<()>().await;
                }
            };
            if let Select2::Second(response) = SimRt::select2(Box::pin(cancelled), work).await {
                let send_response = async move {
                    if !response_network.is_forgotten(flow)
                        && let Some(delay) = response_network.send(path.reversed(), kind, Step::CallResult)
                    {
                        SimRt::sleep(delay).await;
                        let _ = response_tx.send(response);
                    }
                };
                // Without a scope, the response still arrives if the member now crashes.
                drop(Scope::spawn(None, send_response));
            }
        };
        drop(Scope::spawn(Some(member.scope().clone()), handler));

        // Nothing is sent on this channel. It closes when the caller has its response or stops waiting.
        let _ = hang_up_rx.await;
        if !network.is_forgotten(flow)
            && let Some(delay) = network.send(path, kind, Step::HangUp)
        {
            SimRt::sleep(delay).await;
            let _ = cancel_tx.send(());
        }
    }
}
