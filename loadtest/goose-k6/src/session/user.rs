//! [`User`]: one virtual user (VU) of a session.

use std::rc::Rc;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::outgoing::Outgoing;
use super::steps::{Argument, Returned, StepScript, Steps};
use crate::failure::{Exit, Failure};
use crate::http::Exchange;
use crate::meeting::Event;
use crate::script;
use crate::test::Test;
use crate::transfer::{Received, Transfer};
use crate::vu::{Interrupted, Iteration, OnStop, Vu};

/// The limit for one step or one wait.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(300);
/// The scenario of the VUs that [`User::together`] starts. VU 0 has none, so it waits for no other.
const SCENARIO: usize = 0;

/// A VU, on its own thread.
pub struct User<'a> {
    vu: &'a Rc<Vu>,
    script: Option<(&'a StepScript, &'a dyn Steps)>,
}

/// A request in flight, or finished.
pub struct Pending(pub(super) Transfer);

/// How close together the requests of one meeting point were sent.
#[derive(Debug, Clone, Copy, Default)]
pub struct Overlap {
    /// The requests that were written to a connection.
    pub sent: u64,
    /// The time between the first and the last of them.
    pub spread: Duration,
    /// The most that were in flight at once.
    pub peak_in_flight: u64,
    /// Whether they were sent without a VU that came too late.
    pub was_incomplete: bool,
}

impl Pending {
    /// Returns the response, once [`User::wait`] has returned true.
    pub fn exchange(&self) -> Exchange {
        self.0.exchange()
    }

    /// Keeps the response for a step of the script.
    pub fn into_received(self) -> Received {
        self.0.into_received()
    }
}

impl User<'_> {
    /// Runs `work` as the VU `id` on this thread.
    pub(super) fn run<T>(
        test: &Arc<Test>,
        step_script: Option<&StepScript>,
        id: usize,
        work: impl FnOnce(&User) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let vu = Vu::new(test, id, OnStop::Interrupt);
        let Some(step_script) = step_script else { return work(&User { vu: &Rc::new(vu), script: None }) };
        script::load(vu, |script| {
            script.attempt(|| step_script.install(script))?;
            work(&User { vu: &script.vu, script: Some((step_script, script)) })
        })
    }

    /// Starts a request. One with a meeting point leaves no earlier than the next wait.
    pub fn start(&self, request: &Outgoing) -> Pending {
        Pending(Transfer::start(&self.vu.test, &self.vu.outbox, request.params(self.vu)))
    }

    /// Waits for these requests, at most for `limit`. Returns whether all have finished.
    ///
    /// # Errors
    /// The session has stopped.
    pub fn wait(&self, requests: &mut [Pending], limit: Option<Duration>) -> Result<bool, Failure> {
        let mut unfinished = Vec::from_iter(requests);
        self.vu.begin(Instant::now() + WAIT_MAX);
        let result = self.vu.wait(limit.map(|limit| Instant::now() + limit), || {
            unfinished.retain_mut(|pending| !pending.0.advance(&self.vu.test));
            unfinished.is_empty()
        });
        result.map(|()| unfinished.is_empty()).map_err(|Interrupted| self.interruption())
    }

    /// Pauses this VU.
    ///
    /// # Errors
    /// The session has stopped.
    pub fn sleep(&self, time: Duration) -> Result<(), Failure> {
        self.vu.test.sleep_until(Instant::now() + time)
    }

    /// Calls a step. The result is `null` without a script, or if that has registered no steps.
    ///
    /// # Errors
    /// The text of the step's exception, followed by its stack.
    pub fn call(&self, step: &str, arguments: Vec<Argument>) -> Result<Returned, String> {
        match self.script {
            Some((_, steps)) => steps.call_step(step, arguments),
            None => Ok(Returned::Json(serde_json::Value::Null)),
        }
    }

    /// Runs `work` in `count` new VUs at once, with their indexes. Their meeting points wait for all of them.
    /// Returns the results, and the overlap at each meeting point. A session may call this once.
    ///
    /// # Errors
    /// A VU could not start, which stops the session.
    pub fn together<T: Send>(
        &self,
        count: usize,
        work: impl Fn(usize, &User) -> T + Sync,
    ) -> Result<(Vec<T>, Vec<Overlap>), Failure> {
        let test = &self.vu.test;
        let step_script = self.script.map(|(script, _)| script);
        (1..=count).for_each(|id| test.meetings.expect(SCENARIO, id, Duration::ZERO));
        let run_vu = |id: usize| {
            let result = User::run(test, step_script, id, |user| {
                user.vu.iteration.set(Some(Iteration { scenario: SCENARIO, ..Iteration::default() }));
                Ok(work(id - 1, user))
            });
            test.report_to_meetings(Some(SCENARIO), id, Event::Left);
            result
        };

        let results = thread::scope(|scope| {
            let run_vu = &run_vu;
            let threads: Vec<_> = (1..=count).map(|id| test.spawn_in(scope, move || run_vu(id))).collect();
            let panicked = |_| Exit::Other.because("a test thread panicked");
            threads.into_iter().map(|thread| thread?.join().map_err(panicked)?).collect::<Result<_, _>>()
        })?;

        let overlaps = test.meetings.describe(|scenario, _, stats| {
            scenario.map(|_| Overlap {
                sent: stats.sent,
                spread: stats.spread,
                peak_in_flight: stats.peak_in_flight,
                was_incomplete: stats.incomplete_groups > 0,
            })
        });
        Ok((results, overlaps.into_iter().flatten().collect()))
    }

    fn interruption(&self) -> Failure {
        let timeout = || Exit::Other.because(format!("a request did not finish within {WAIT_MAX:?}"));
        self.vu.test.check_not_stopped().err().unwrap_or_else(timeout)
    }
}
