//! The network between nodes, and between clients and nodes.
//!
//! A message can be lost, late or delivered twice. A connection can fail in one direction. A lost message is
//! not reported to its sender. A caller that stops waiting closes its connection; that is also a message,
//! which arrives after the call, late or never, and ends the work of the receiver.
//!
//! Two faults pass some messages and not others. A firewall can forget the open connections between two
//! endpoints, and pass new ones. And a path can lose all messages above a size, as with a wrong MTU.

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

/// The delays of a normal message, of a slow one, and of one in ten slow ones: TCP repeats a lost packet
/// after seconds.
const DELAY_US: Range<u64> = 200..2_000;
const SLOW_DELAY_US: Range<u64> = 20_000..400_000;
const REPEATED_DELAY_US: Range<u64> = 400_000..5_000_000;

/// The network. Clones are the same one.
#[derive(Clone)]
pub(crate) struct Network(Arc<Mutex<Inner>>);

struct Inner {
    rng: SmallRng,
    trace: Trace,
    members: BTreeMap<Endpoint, Arc<Member>>,
    cut: BTreeSet<(Endpoint, Endpoint)>,
    /// The largest message that passes, in bytes.
    size_limits: BTreeMap<(Endpoint, Endpoint), usize>,
    /// How often the connections between two endpoints were forgotten.
    forgotten: BTreeMap<(Endpoint, Endpoint), u64>,
    site: Site,
    weather: Weather,
    has_streams: bool,
    messages: u64,
    lost: u64,
}

/// How many of a thousand messages are lost, delivered twice, and slow.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Weather {
    pub(crate) lost: u32,
    pub(crate) doubled: u32,
    pub(crate) slow: u32,
}

/// What a firewall knows of a connection.
#[derive(Clone, Copy)]
pub(crate) struct Flow {
    way: (Endpoint, Endpoint),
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
            // At a distance, single requests would be much slower than real nodes are.
            has_streams: !site.is_one_rack() || rng.random_bool(0.3),
            site,
            rng,
            trace,
            members: BTreeMap::new(),
            cut: BTreeSet::new(),
            size_limits: BTreeMap::new(),
            forgotten: BTreeMap::new(),
            weather: Weather::default(),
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

    /// Loses all messages from one endpoint to another.
    pub(crate) fn cut(&self, from: Endpoint, to: Endpoint) {
        self.inner().cut.insert((from, to));
    }

    /// Loses all messages between two groups of endpoints.
    pub(crate) fn separate(&self, some: &[Endpoint], others: &[Endpoint]) {
        for one in some {
            for other in others {
                self.cut(*one, *other);
                self.cut(*other, *one);
            }
        }
    }

    /// Loses the messages between two endpoints that have more bytes than this.
    pub(crate) fn limit_size(&self, one: Endpoint, other: Endpoint, bytes: usize) {
        self.inner().size_limits.extend([((one, other), bytes), ((other, one), bytes)]);
    }

    /// Whether a message is small enough for its way.
    pub(crate) fn fits(&self, way: (Endpoint, Endpoint), bytes: impl FnOnce() -> usize) -> bool {
        self.inner().size_limits.get(&way).is_none_or(|limit| bytes() <= *limit)
    }

    /// Loses all further messages of the connections that are open between two endpoints.
    pub(crate) fn forget(&self, one: Endpoint, other: Endpoint) {
        for way in [(one, other), (other, one)] {
            *self.inner().forgotten.entry(way).or_default() += 1;
        }
    }

    /// Returns the flow of a connection that is opened now.
    pub(crate) fn flow(&self, way: (Endpoint, Endpoint)) -> Flow {
        Flow { way, forgotten_before: self.inner().forgotten.get(&way).copied().unwrap_or_default() }
    }

    pub(crate) fn is_forgotten(&self, flow: Flow) -> bool {
        self.flow(flow.way).forgotten_before > flow.forgotten_before
    }

    /// Ends all cuts and limits of size.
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

    /// Changes the lasting round trip between two endpoints.
    pub(crate) fn set_round_trip(&self, one: Endpoint, other: Endpoint, round_trip: Duration) {
        self.inner().site.round_trips.insert((one.min(other), one.max(other)), round_trip);
    }

    /// Returns the weather before.
    pub(crate) fn set_weather(&self, weather: Weather) -> Weather {
        std::mem::replace(&mut self.inner().weather, weather)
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
        let call = Call { network: self.clone(), way: (from, to), kind };
        drop(Scope::spawn(None, call.deliver(serve, reply, hung_up)));
        match replied.await {
            Ok(value) => value,
            Err(_) => std::future::pending().await,
        }
    }

    /// Returns true in half of the cases.
    pub(crate) fn flip(&self) -> bool {
        self.inner().rng.random_bool(0.5)
    }

    /// Sends one message. Returns its delay, or `None` if it is lost.
    pub(crate) fn send(&self, (from, to): (Endpoint, Endpoint), kind: Kind, step: Step) -> Option<Duration> {
        let mut inner = self.inner();
        inner.messages += 1;
        let Weather { lost, slow, .. } = inner.weather;
        let is_lost = inner.rng.random_range(0..1_000) < lost || inner.cut.contains(&(from, to));
        let range = match (inner.rng.random_range(0..1_000) < slow, inner.rng.random_range(0..10)) {
            (false, _) => DELAY_US,
            (true, 0) => REPEATED_DELAY_US,
            (true, _) => SLOW_DELAY_US,
        };
        let delay_us = inner.rng.random_range(range) + inner.site.round_trip(from, to).as_micros() as u64 / 2;
        if is_lost {
            inner.lost += 1;
        }
        let fate = if is_lost { 0 } else { delay_us };
        inner.trace.note(&[from, to, step as u64, kind.len() as u64, fate], || {
            let lost = if is_lost { ": lost" } else { "" };
            format!("{} > {} {kind} {step:?}{lost}", name(from), name(to))
        });
        if is_lost { None } else { Some(Duration::from_micros(delay_us)) }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A call on its way. It continues when its sender is dead.
struct Call {
    network: Network,
    way: (Endpoint, Endpoint),
    kind: Kind,
}

impl Call {
    async fn deliver<T: Send + 'static>(
        self,
        serve: impl Fn(&Member) -> BoxFuture<'static, T> + Send + 'static,
        reply: oneshot::Sender<T>,
        hung_up: oneshot::Receiver<()>,
    ) {
        let Self { network, way, kind } = self;
        let flow = network.flow(way);
        let Some(delay) = network.send(way, kind, Step::Call) else {
            return;
        };
        SimRt::sleep(delay).await;
        let (member, is_doubled) = {
            let mut inner = network.inner();
            let is_doubled = inner.rng.random_range(0..1_000) < inner.weather.doubled;
            (inner.members.get(&way.1).cloned(), is_doubled)
        };
        let Some(member) = member.filter(|member| member.scope().is_alive()) else {
            return;
        };
        if is_doubled {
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
                        && let Some(delay) = answers.send((way.1, way.0), kind, Step::Answer)
                    {
                        SimRt::sleep(delay).await;
                        let _ = reply.send(value);
                    }
                };
                drop(Scope::spawn(None, answer));
            }
        };
        drop(Scope::spawn(Some(member.scope().clone()), working));
        // Nothing is sent on this channel. It closes when the caller has its answer, or no longer waits for
        // it.
        let _ = hung_up.await;
        if !network.is_forgotten(flow)
            && let Some(delay) = network.send(way, kind, Step::HangUp)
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
