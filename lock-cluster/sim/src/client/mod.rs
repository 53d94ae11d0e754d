//! Simulated clients. They follow the real client's rules, but behave like careless programs.
//!
//! A client opens a session and keeps it alive. Two workers acquire, hold and release locks, resend acquires
//! that already got a response, and stop waiting at any moment. The results of acquires and releases, and
//! the loss of sessions, are recorded in the history.

mod caller;
mod session;
mod worker;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lock_api::Call;
use lock_core::{LockName, TtlMs};
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

pub(crate) use self::caller::Caller;
pub(crate) use self::session::Session;
use crate::history::{History, Observation};
use crate::runtime::{Scope, SimRt, true_ns};
use crate::site::{Endpoint, endpoint_name};
use crate::trace::Trace;

/// Concurrent attempts per session.
const WORKERS: usize = 2;
/// The range from which each session draws its time to live.
const TTL_MS: std::ops::RangeInclusive<u64> = 1_000..=4_000;
/// The longest time to live of any client.
pub(crate) const TTL_MAX: Duration = Duration::from_millis(*TTL_MS.end());

/// The share of sessions whose keep-alives acknowledge finished attempts.
const ACKNOWLEDGE_PERCENT: u32 = 50;
/// The share of sessions that are closed. The others are left to expire, unless the client is stopping.
const CLOSE_PERCENT: u32 = 85;
/// How long opening or closing a session waits for one node before it also asks the next.
const SESSION_HEDGE_AFTER: Duration = Duration::from_secs(1);

/// Records what clients see. Clones write into the same history.
#[derive(Clone)]
pub(crate) struct Recorder {
    history: Arc<Mutex<History>>,
    trace: Trace,
}

impl Recorder {
    pub(crate) fn new(trace: Trace) -> Self {
        Self { history: Arc::default(), trace }
    }

    pub(crate) fn record(&self, client: Endpoint, observation: Observation) {
        self.trace.record_text(format!("{} {observation:?}", endpoint_name(client)));
        self.history.lock().unwrap_or_else(PoisonError::into_inner).push((true_ns(), observation));
    }

    pub(crate) fn history(&self) -> History {
        self.history.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// One client process.
pub(crate) struct Client {
    /// All tasks of the process.
    scope: Arc<Scope>,
    state: Arc<ClientState>,
}

/// The state that a client's tasks share.
struct ClientState {
    caller: Arc<Caller>,
    recorder: Recorder,
    lock_names: Arc<[LockName]>,
    rng: Mutex<SmallRng>,
    /// The most recently opened session.
    session: Mutex<Option<Arc<Session>>>,
    is_stopping: AtomicBool,
    has_finished: AtomicBool,
}

impl Client {
    pub(crate) fn start(
        caller: Caller,
        seed: u64,
        scope: Arc<Scope>,
        recorder: Recorder,
        lock_names: Arc<[LockName]>,
    ) -> Self {
        let state = Arc::new(ClientState {
            caller: Arc::new(caller),
            recorder,
            lock_names,
            rng: Mutex::new(SmallRng::seed_from_u64(seed)),
            session: Mutex::default(),
            is_stopping: AtomicBool::default(),
            has_finished: AtomicBool::default(),
        });
        drop(Scope::spawn(Some(scope.clone()), state.clone().run()));
        Self { scope, state }
    }

    /// Asks the client to finish its attempts and to stop.
    pub(crate) fn stop(&self) {
        self.state.is_stopping.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_finished(&self) -> bool {
        self.state.has_finished.load(Ordering::Relaxed)
    }

    pub(crate) fn kill(&self) {
        self.scope.kill();
        let session = self.state.session.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(session) = session {
            // The history must say that this client no longer relies on its locks.
            session.mark_lost();
        }
    }

    pub(crate) fn pause(&self) {
        self.scope.pause();
    }

    pub(crate) fn resume(&self) {
        self.scope.resume();
    }
}

impl ClientState {
    /// Runs one session after another, until the client is asked to stop.
    async fn run(self: Arc<Self>) {
        while !self.is_stopping() {
            let ttl = TtlMs::new(self.rng().random_range(TTL_MS)).expect("within the limits");
            let acknowledges = self.chance(ACKNOWLEDGE_PERCENT);
            let give_up = || self.is_stopping();
            let opening =
                Session::open(self.caller.clone(), self.recorder.clone(), ttl, acknowledges, give_up);
            let Some(session) = opening.await else {
                continue;
            };
            *self.session.lock().unwrap_or_else(PoisonError::into_inner) = Some(session.clone());

            let keep_alive = SimRt::spawn(session.clone().keep_alive());
            let workers: Vec<_> =
                (0..WORKERS).map(|_| SimRt::spawn(worker::run(self.clone(), session.clone()))).collect();
            for worker in workers {
                let _ = worker.await;
            }
            // This also ends the keep-alive task.
            session.mark_lost();
            let _ = keep_alive.await;

            if self.chance(CLOSE_PERCENT) || self.is_stopping() {
                self.caller.call(&Call::Close(session.id), SESSION_HEDGE_AFTER, || false).await;
            }
        }
        self.has_finished.store(true, Ordering::Relaxed);
    }

    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    fn chance(&self, percent: u32) -> bool {
        self.rng().random_range(0..100) < percent
    }

    fn random_millis(&self, range: std::ops::Range<u64>) -> Duration {
        Duration::from_millis(self.rng().random_range(range))
    }

    fn rng(&self) -> MutexGuard<'_, SmallRng> {
        self.rng.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
