//! Breakpoints: places at which one chosen request waits until it is released, as in a debugger.
//!
//! A controller, such as a test, sends named [`BreakpointSettings`] to every instance
//! (`PUT /v1/breakpoints/{name}`), and then a request with the header `Breakpoints: <name>`. The request
//! waits at a breakpoint for as long as the settings list it. The `PUT` response reports what the waiting
//! request observed, and how long it has waited. Every [fault point](crate::faults) is also a
//! breakpoint; the tests use those.
//!
//! Sending the settings is idempotent. They expire after `LEASE`, so a controller that crashes leaves no
//! request waiting. Like all [faults](crate::faults), breakpoints exist only in a process with
//! `--enable-faults`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::problem::Problem;

/// The header that names a request's breakpoint settings.
pub const BREAKPOINTS: &str = "breakpoints";
/// How long breakpoint settings last unless they are renewed.
pub(crate) const LEASE: Duration = Duration::from_secs(15);
/// The most names with unexpired settings in one process.
const NAMES_MAX: usize = 256;

/// A request's breakpoint settings. The defaults release the request.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = Orders)]
pub struct BreakpointSettings {
    /// The breakpoints at which the request waits.
    pub wait_at: Vec<String>,
    /// Whether a waiting request also stops renewing its lock.
    pub pause: bool,
    /// The fault point at which one reply is lost.
    pub drop_reply_at: Option<String>,
}

impl BreakpointSettings {
    /// Returns the settings that only stop a request at this breakpoint.
    pub fn at(breakpoint: &str) -> Self {
        Self { wait_at: vec![breakpoint.to_owned()], ..Self::default() }
    }
}

/// The settings under one name, and the progress of the request that uses them.
#[derive(Debug)]
struct State {
    settings: BreakpointSettings,
    valid_until: Instant,
    last_stop: Option<Stop>,
    has_dropped_reply: bool,
}

impl State {
    fn is_valid(&self) -> bool {
        Instant::now() < self.valid_until
    }

    fn waits_at(&self, breakpoint: &str) -> bool {
        self.is_valid() && self.settings.wait_at.iter().any(|name| name == breakpoint)
    }
}

/// A request's stop at a breakpoint.
#[derive(Debug)]
struct Stop {
    breakpoint: &'static str,
    /// What the request had observed by then, such as the stock that it read.
    observed: Value,
    since: Instant,
}

impl Stop {
    /// Returns what the request observed, with the fields that [`Breakpoints::configure`] describes.
    fn report(&self, waiting_requests: usize) -> Value {
        let mut report = self.observed.clone();
        if let Some(fields) = report.as_object_mut() {
            let waited_us = self.since.elapsed().as_micros() as u64;
            fields.insert("waited_us".to_owned(), waited_us.into());
            fields.insert("waiting".to_owned(), waiting_requests.into());
        }
        report
    }
}

/// One process's breakpoint settings, by name. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Breakpoints(Arc<Mutex<HashMap<String, watch::Sender<State>>>>);

impl Breakpoints {
    /// Replaces the settings for `name`. If a request is still waiting, returns what it observed. A JSON
    /// object gains two fields: `waited_us`, which lets a controller order steps across processes without
    /// comparing their clocks, and `waiting`, the number of requests waiting under this name.
    pub(crate) fn configure(
        &self,
        name: String,
        settings: BreakpointSettings,
    ) -> Result<Option<Value>, Problem> {
        let mut states = self.states();
        let valid_until = Instant::now() + LEASE;
        states.retain(|_, state| state.borrow().is_valid());

        if let Some(state) = states.get(&name) {
            state.send_modify(|state| {
                state.settings = settings;
                state.valid_until = valid_until;
            });
            // Each waiting request holds one receiver.
            let waiting_requests = state.receiver_count();
            let state = state.borrow();
            let current_stop = state.last_stop.as_ref().filter(|stop| state.waits_at(stop.breakpoint));
            return Ok(current_stop.map(|stop| stop.report(waiting_requests)));
        }

        if states.len() >= NAMES_MAX {
            let detail = format!("at most {NAMES_MAX} requests can have breakpoints");
            return Err(Problem::busy("overloaded", LEASE).detail(detail));
        }
        let state = State { settings, valid_until, last_stop: None, has_dropped_reply: false };
        states.insert(name, watch::Sender::new(state));
        Ok(None)
    }

    /// Whether any unexpired settings list a breakpoint.
    pub(crate) fn is_any_set(&self) -> bool {
        self.states()
            .values()
            .map(watch::Sender::borrow)
            .any(|state| state.is_valid() && !state.settings.wait_at.is_empty())
    }

    /// Returns the handle for a request whose header has this name.
    pub(crate) fn find(&self, name: String) -> Controlled {
        Controlled { state: self.states().get(&name).cloned(), name }
    }

    fn states(&self) -> MutexGuard<'_, HashMap<String, watch::Sender<State>>> {
        self.0.lock()
    }
}

/// The breakpoint handle of a request that has the [`BREAKPOINTS`] header.
#[derive(Debug, Clone)]
pub struct Controlled {
    /// The value of the header, for calls to other services.
    pub name: String,
    /// `None` if this process has no settings under that name.
    state: Option<watch::Sender<State>>,
}

impl Controlled {
    /// Waits while the settings list this breakpoint, and makes `observed` available to the controller.
    ///
    /// If the settings ask for a pause, calls `pause`, whose guard suspends the lock's keep-alives.
    pub async fn wait_at<P>(
        &self,
        breakpoint: &'static str,
        observed: impl Serialize,
        mut pause: impl FnMut() -> P,
    ) {
        let Some(state) = &self.state else { return };
        if !state.borrow().waits_at(breakpoint) {
            return;
        }

        let observed = serde_json::to_value(observed).expect("plain data with string keys");
        state.send_modify(|state| {
            state.last_stop = Some(Stop { breakpoint, observed, since: Instant::now() });
        });

        // Read the settings again whenever they change or expire.
        let mut changes = state.subscribe();
        let mut pause_guard = None;
        loop {
            let valid_until = {
                let state = changes.borrow_and_update();
                if !state.waits_at(breakpoint) {
                    return;
                }
                if !state.settings.pause {
                    pause_guard = None;
                } else if pause_guard.is_none() {
                    pause_guard = Some(pause());
                }
                state.valid_until
            };
            _ = timeout_at(valid_until, changes.changed()).await;
        }
    }

    /// Whether the reply is lost at this fault point. Only the first one is, so that the retry gets a
    /// response.
    pub(crate) fn drops_reply_at(&self, point: &str) -> bool {
        let Some(state) = &self.state else { return false };
        state.send_if_modified(|state| {
            let should_drop =
                state.settings.drop_reply_at.as_deref() == Some(point) && !state.has_dropped_reply;
            if should_drop {
                state.has_dropped_reply = true;
            }
            should_drop
        })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    fn configure(breakpoints: &Breakpoints, wait_at: &str, pause: bool) -> Option<Value> {
        let settings = BreakpointSettings { wait_at: vec![wait_at.to_owned()], pause, drop_reply_at: None };
        breakpoints.configure("ana".to_owned(), settings).expect("the only name")
    }

    #[tokio::test]
    async fn only_the_named_request_waits_and_it_pauses_only_while_the_orders_say_so() {
        let breakpoints = Breakpoints::default();
        // Each pause guard is a clone of this `Arc`.
        let guard = Arc::new(());
        assert_eq!(configure(&breakpoints, "read", false), None);
        let [ana, ben] = ["ana", "ben"].map(|name| breakpoints.find(name.to_owned()));

        // Neither another name nor another breakpoint causes a wait.
        assert!(ben.wait_at("read", 1, || ()).now_or_never().is_some());
        assert!(ana.wait_at("lock", 1, || ()).now_or_never().is_some());

        // Ana's request waits at "read", and reports the 7 that it observed.
        let mut waiting = pin!(ana.wait_at("read", 7, || guard.clone()));
        assert!(waiting.as_mut().now_or_never().is_none());
        for pause in [false, true, true, false] {
            assert_eq!(configure(&breakpoints, "read", pause), Some(7.into()));
            assert!(waiting.as_mut().now_or_never().is_none());
            let live_guards = Arc::strong_count(&guard) - 1;
            assert_eq!(live_guards, if pause { 1 } else { 0 });
        }

        // Moving the breakpoint releases the request.
        assert_eq!(configure(&breakpoints, "write", false), None);
        assert!(waiting.now_or_never().is_some());
    }

    #[tokio::test]
    async fn a_request_continues_when_its_breakpoint_expires() {
        let breakpoints = Breakpoints::default();
        configure(&breakpoints, "read", false);
        let soon = Instant::now() + Duration::from_millis(50);
        breakpoints.states()["ana"].send_modify(|state| state.valid_until = soon);

        let ana = breakpoints.find("ana".to_owned());
        timeout_at(soon + LEASE, ana.wait_at("read", 1, || ()))
            .await
            .expect("the request continues when the lease expires");
        assert!(Instant::now() >= soon);
    }

    #[test]
    fn the_number_of_names_is_limited() {
        let breakpoints = Breakpoints::default();
        let accepted = (0..=NAMES_MAX)
            .filter(|n| breakpoints.configure(n.to_string(), BreakpointSettings::default()).is_ok());
        assert_eq!(accepted.count(), NAMES_MAX);
    }
}
