//! A simulated client's workload: random acquires, holds, releases and duplicate requests.

use std::sync::Arc;
use std::time::Duration;

use lock_api::{Acquire, Answer, Call, Done, Reason};
use lock_core::{AcquireId, LockNames, WaitMs};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use rand::RngExt;

use super::Inner as Client;
use super::session::Session;
use crate::history::{Attempt, Observation, Verdict};
use crate::runtime::{SimRt, local_time};

/// Both are added to an acquire's wait: the first gives its hedging delay, the second its overall timeout.
const ANSWER_GRACE: Duration = Duration::from_secs(1);
const WAIT_GRACE: Duration = Duration::from_secs(4);
const CALL_MAX: Duration = Duration::from_millis(800);

/// Makes attempts until the session is lost or the client stops.
pub(super) async fn work(client: Arc<Client>, session: Arc<Session>) {
    let mut past: Vec<(AcquireId, Call)> = Vec::new();
    // Limit the attempts, so that sessions also close while other clients are waiting.
    let attempts = client.rng().random_range(3..40);
    for _ in 0..attempts {
        let Some(id) = session.rules(|rules| rules.begin(local_time())) else { break };
        if client.is_stopping() {
            break;
        }
        let worker = Worker { client: &client, session: &session, id };
        past.push((id, worker.attempt().await));
        SimRt::sleep(client.millis(0..150)).await;
        if client.chance(30) {
            let (id, acquire) = past[client.rng().random_range(0..past.len())].clone();
            Worker { id, ..worker }.ask(&acquire, CALL_MAX).await;
        }
    }
}

struct Worker<'a> {
    client: &'a Client,
    session: &'a Session,
    id: AcquireId,
}

impl Worker<'_> {
    /// Acquires, holds and releases locks. Returns the acquire.
    async fn attempt(&self) -> Call {
        let names = self.some_names();
        let wait_ms = self.some_wait();
        self.record(Observation::Acquires(self.observed(), names.clone()));
        let acquire = Call::Acquire(
            self.session.id,
            Acquire { acquire_id: self.id, names, wait_ms, traceparent: None },
        );
        let wait = Duration::from_millis(wait_ms.get());
        // Some clients stop waiting early.
        let patience = if self.client.chance(12) { self.client.millis(1..1_500) } else { wait + WAIT_GRACE };
        let verdict = SimRt::timeout(patience, self.ask(&acquire, wait + ANSWER_GRACE)).await;
        match verdict.ok().flatten() {
            Some(Verdict::Granted(_)) => self.hold(&acquire).await,
            Some(_) if self.client.chance(30) => drop(self.ask(&acquire, CALL_MAX).await),
            _ => {}
        }
        if !self.session.rules(|rules| rules.has_finished(self.id)) {
            self.release(&acquire).await;
        }
        acquire
    }

    /// Holds the locks for some time, or until they are lost.
    async fn hold(&self, acquire: &Call) {
        let mut left =
            if self.client.chance(10) { self.client.millis(500..3_000) } else { self.client.millis(1..250) };
        if self.client.chance(25) {
            // A duplicate acquire must get the same response and change nothing.
            let _ = SimRt::timeout(left, self.ask(acquire, CALL_MAX)).await;
        }
        let slice = Duration::from_millis(50);
        let mut lost = std::pin::pin!(self.session.lost());
        while !left.is_zero() && !self.session.rules(|rules| rules.is_broken(self.id)) {
            if let Select2::First(()) = SimRt::select2(lost.as_mut(), SimRt::sleep(left.min(slice))).await {
                return;
            }
            left = left.saturating_sub(slice);
        }
    }

    async fn release(&self, acquire: &Call) {
        self.record(Observation::Releases(self.observed()));
        let release = Call::Release(self.session.id, self.id);
        let answered = self.client.caller.call(&release, CALL_MAX, || !self.session.is_relied_on()).await;
        let Some(answered) = answered else { return };
        match &answered.answer {
            Ok(_) => self.record(Observation::Released(self.observed())),
            Err(problem) if problem.reason == Reason::NotHeld => {
                self.record(Observation::NotHeld(self.observed()));
            }
            Err(problem) if problem.reason == Reason::SessionExpired => self.session.expired(),
            Err(problem) => panic!("a release was rejected: {problem}"),
        }
        self.session.rules(|rules| rules.released(self.id, answered.answer));
        if self.client.chance(30) {
            self.ask(acquire, CALL_MAX).await;
        }
    }

    /// Retries the acquire until it gets a response, and records that in the history.
    async fn ask(&self, acquire: &Call, hedge_after: Duration) -> Option<Verdict> {
        let answered = self.client.caller.call(acquire, hedge_after, || !self.session.is_relied_on()).await?;
        let Some(verdict) = verdict(&answered.answer) else {
            self.session.expired();
            return None;
        };
        if !self.session.is_relied_on() {
            self.session.lose();
        }
        self.record(Observation::Answered(self.observed(), verdict));
        self.session.rules(|rules| {
            if !rules.has_finished(self.id) {
                rules.acquired(self.id, answered.answer, answered.in_doubt);
            }
        });
        Some(verdict)
    }

    fn observed(&self) -> Attempt {
        Attempt { session: self.session.id, id: self.id }
    }

    fn record(&self, observation: Observation) {
        self.client.recorder.record(self.client.caller.me(), observation);
    }

    /// Picks random lock names: usually just one, biased towards the first to create contention.
    fn some_names(&self) -> LockNames {
        let all = &self.client.names;
        let mut rng = self.client.rng();
        let count = [1, 1, 1, 1, 1, 1, 1, 2, 2, 3][rng.random_range(0..10)];
        let names: Vec<_> = (0..count)
            .map(|_| all[rng.random_range(0..all.len()).min(rng.random_range(0..all.len()))].clone())
            .collect();
        LockNames::new(names).expect("one to three names")
    }

    fn some_wait(&self) -> WaitMs {
        let ms =
            [0, 0, 400, 400, 400, 3_000, 3_000, 3_000, 3_000, 3_000][self.client.rng().random_range(0..10)];
        WaitMs::new(ms).expect("within the limits")
    }
}

/// Classifies the response to an acquire. Returns `None` if the session expired.
pub(crate) fn verdict(answer: &Answer) -> Option<Verdict> {
    Some(match answer {
        Ok(Done::Granted(granted)) => Verdict::Granted(granted.fencing_token.get()),
        Ok(other) => panic!("an acquire was answered with {other:?}"),
        Err(problem) => match problem.reason {
            Reason::LockHeld => Verdict::Held,
            Reason::LockWaitTimeout => Verdict::TimedOut,
            Reason::AlreadyReleased => Verdict::Over,
            Reason::AlreadyAcknowledged => Verdict::Acknowledged,
            Reason::SessionExpired => return None,
            _ => panic!("an acquire was rejected: {problem}"),
        },
    })
}
