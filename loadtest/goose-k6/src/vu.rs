//! [`Vu`]: the state of one virtual user (VU), which only its own thread uses.
//!
//! A call into the script is *interrupted* at its deadline, or when the test stops. A script can catch the
//! exception that this causes. So from then on every k6 function throws, and the engine's interrupt
//! handler aborts code that calls none of them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rquickjs::{Object, Persistent};

use crate::events::Events;
use crate::failure::Failure;
use crate::http::{Exchange, ExpectedStatuses, Jar};
use crate::limits;
use crate::meeting::Event;
use crate::metrics::{BuiltIn, Metrics, Tags};
use crate::outbox::Outbox;
use crate::test::Test;

/// The engine polls the interrupt handler every 10,000 jumps and calls. A slow thread with fewer polls than
/// this is starved of CPU, not stuck in a loop.
const BUSY_POLLS_MIN: u64 = 100;

pub(crate) struct Vu {
    pub(crate) test: Arc<Test>,
    /// Counts from 1. `setup`, `teardown` and `handleSummary` each get a new VU 0.
    pub(crate) id: usize,
    /// Whether the VU is still running the script's top-level code.
    pub(crate) is_in_init: Cell<bool>,
    pub(crate) iteration: Cell<Option<Iteration>>,
    pub(crate) tags: RefCell<BTreeMap<String, String>>,
    pub(crate) outbox: Rc<Outbox>,
    /// The default jar. Each iteration gets a new one, unless `noCookiesReset` is set.
    pub(crate) jar: RefCell<Jar>,
    /// Passes a request's `jar` parameter from JavaScript back to Rust while the parameters are read.
    pub(crate) selected_jar: Cell<Option<Jar>>,
    /// Passes a response object's request and response back to Rust in the same way.
    pub(crate) selected_exchange: Cell<Option<Box<Exchange>>>,
    /// The statuses that count as a success. `http.setResponseCallback` replaces them.
    pub(crate) expected: RefCell<Option<ExpectedStatuses>>,
    /// The generator behind `Math.random`.
    pub(crate) random: RefCell<SmallRng>,
    /// Whether this VU has called `test.abort`.
    pub(crate) has_aborted: Cell<bool>,
    // These two hold JavaScript values, and must be cleared before the engine is dropped.
    pub(crate) events: RefCell<Events>,
    pub(crate) response_class: RefCell<Option<ResponseClass>>,

    on_stop: OnStop,
    deadline: Cell<Instant>,
    is_interrupted: Cell<bool>,
    /// The time of the first of the `busy_polls`.
    busy_since: Cell<Instant>,
    /// How often the engine has polled the interrupt handler since the call began or last waited.
    busy_polls: Cell<u64>,
}

/// The prototype and the `Proxy` traps that all response objects of a VU share.
#[derive(Clone)]
pub(crate) struct ResponseClass {
    pub(crate) prototype: Persistent<Object<'static>>,
    pub(crate) traps: Persistent<Object<'static>>,
}

/// What a VU does when the test stops. `teardown` and `handleSummary` continue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnStop {
    Interrupt,
    Continue,
}

/// An iteration's scenario index and sequence numbers, all starting at 0.
#[derive(Clone, Copy, Default)]
pub(crate) struct Iteration {
    pub(crate) scenario: usize,
    pub(crate) number_in_scenario: u64,
    pub(crate) number_in_vu: u64,
    pub(crate) number_in_vu_and_scenario: u64,
}

/// The error of a call that reached its deadline, or whose test was stopped.
pub(crate) struct Interrupted;

impl Vu {
    pub(crate) fn new(test: &Arc<Test>, id: usize, on_stop: OnStop) -> Self {
        Self {
            test: Arc::clone(test),
            id,
            is_in_init: Cell::new(true),
            iteration: Cell::default(),
            tags: RefCell::default(),
            outbox: Rc::new(Outbox::new(id)),
            jar: RefCell::default(),
            selected_jar: Cell::default(),
            selected_exchange: Cell::default(),
            expected: RefCell::new(Some(std::iter::once(200..=399).collect())),
            random: RefCell::new(SmallRng::seed_from_u64(rand::random())),
            has_aborted: Cell::new(false),
            events: RefCell::default(),
            response_class: RefCell::default(),
            on_stop,
            deadline: Cell::new(Instant::now() + limits::INIT_TIMEOUT),
            is_interrupted: Cell::new(false),
            busy_since: Cell::new(Instant::now()),
            busy_polls: Cell::new(0),
        }
    }

    /// Resets the deadline and the interrupt state before a call into the script.
    pub(crate) fn begin(&self, deadline: Instant) {
        self.deadline.set(deadline);
        self.is_interrupted.set(false);
        self.busy_polls.set(0);
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.is_interrupted.get()
    }

    /// Stops the test and the call in progress.
    pub(crate) fn stop(&self, reason: Failure) {
        self.is_interrupted.set(true);
        self.test.stop(reason);
    }

    /// The engine's interrupt handler: returns whether to abort the running code.
    pub(crate) fn poll_interrupt(&self) -> bool {
        let now = Instant::now();
        if self.busy_polls.get() == 0 {
            self.busy_since.set(now);
        }
        self.busy_polls.set(self.busy_polls.get() + 1);
        if self.is_stuck() {
            self.is_interrupted.set(true);
        }
        self.check_not_interrupted(now).is_err()
    }

    /// Whether the script seems to be in an endless loop.
    pub(crate) fn is_stuck(&self) -> bool {
        self.busy_polls.get() >= BUSY_POLLS_MIN && self.busy_since.get().elapsed() > self.test.args.busy_limit
    }

    /// Parks the thread until `is_ready` returns true, or `until` is reached. Asynchronous requests continue
    /// meanwhile.
    pub(crate) fn wait(
        &self,
        until: Option<Instant>,
        mut is_ready: impl FnMut() -> bool,
    ) -> Result<(), Interrupted> {
        let wake_at = until.map_or(self.deadline.get(), |until| until.min(self.deadline.get()));
        loop {
            let now = Instant::now();
            self.check_not_interrupted(now)?;
            self.busy_polls.set(0);
            self.arrive_at_meeting_points();
            self.events.borrow_mut().advance_requests(&self.test);
            if now >= wake_at || is_ready() {
                return Ok(());
            }
            std::thread::park_timeout(wake_at - now);
        }
    }

    pub(crate) fn sleep(&self, time: Duration) -> Result<(), Interrupted> {
        self.wait(Some(Instant::now() + time), || false)
    }

    /// Replaces the tags with those of the options and the group.
    pub(crate) fn reset_tags(&self, group: &str) {
        let group = ("group".to_owned(), group.to_owned());
        self.tags.replace(self.test.options().tags.iter().cloned().chain([group]).collect());
    }

    /// Returns the path of the current group.
    pub(crate) fn group(&self) -> String {
        self.tags.borrow().get("group").cloned().unwrap_or_default()
    }

    /// Lets `add` record samples with the tags of this VU and `extra_tags`.
    pub(crate) fn record_with(&self, extra_tags: &[(String, String)], add: impl FnOnce(&mut Metrics, &Tags)) {
        let vu_tags = self.tags.borrow();
        let tags = vu_tags.iter().chain(extra_tags.iter().map(|(name, value)| (name, value)));
        let tags: Vec<_> = tags.map(|(name, value)| (name.as_str(), value.as_str())).collect();
        add(&mut self.test.metrics.lock(), &tags);
    }

    pub(crate) fn record(&self, samples: &[(BuiltIn, f64)]) {
        self.record_with(&[], |metrics, tags| metrics.add_built_in(samples, tags));
    }

    /// Records the traffic since the last call. As in k6, it is sampled per iteration, not per request.
    pub(crate) fn record_bytes(&self) {
        let bytes = self.outbox.bytes.take();
        self.record(&[
            (BuiltIn::DataSent, bytes.sent as f64),
            (BuiltIn::DataReceived, bytes.received as f64),
        ]);
    }

    /// Submits the held requests tagged `together`, which then wait for those of the other VUs.
    fn arrive_at_meeting_points(&self) {
        let held = self.outbox.held.take();
        if !held.is_empty() {
            let scenario = self.iteration.get().map(|iteration| iteration.scenario);
            self.test.report_to_meetings(scenario, self.id, Event::Waiting(held));
        }
    }

    /// Fails if the call is interrupted, after checking its deadline and whether the test has stopped.
    fn check_not_interrupted(&self, now: Instant) -> Result<(), Interrupted> {
        if now >= self.deadline.get()
            || (self.on_stop == OnStop::Interrupt && self.test.check_not_stopped().is_err())
        {
            self.is_interrupted.set(true);
        }
        if self.is_interrupted() { Err(Interrupted) } else { Ok(()) }
    }
}
