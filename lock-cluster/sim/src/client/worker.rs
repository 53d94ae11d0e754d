//! A simulated client's workload: random acquires, holds, releases and duplicate requests.
//!
//! An *attempt* is one acquire with its retries and its release.

use std::sync::Arc;
use std::time::Duration;

use lock_api::{Acquire, Call, CallResponse, CallResult, Reason};
use lock_core::{AcquireId, LockNames, WaitMs};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use rand::RngExt;

use super::ClientState;
use super::session::Session;
use crate::history::{Attempt, Observation, Verdict};
use crate::runtime::{SimRt, local_time};

/// How long after the end of its wait an acquire is hedged, that is, also sent to the next node.
const HEDGE_GRACE: Duration = Duration::from_secs(1);
/// How long after the end of an acquire's wait the client gives up on a response.
const TIMEOUT_GRACE: Duration = Duration::from_secs(4);
/// The hedging delay of releases and duplicate acquires.
const HEDGE_AFTER: Duration = Duration::from_millis(800);
/// How often a holder checks whether an administrator has broken its lock.
const BREAK_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The chance of a duplicate acquire after a refusal, after a release, and between attempts.
const DUPLICATE_PERCENT: u32 = 30;
const DUPLICATE_WHILE_HOLDING_PERCENT: u32 = 25;
/// The share of acquires with a short timeout, which may stop waiting early.
const IMPATIENT_PERCENT: u32 = 12;
const LONG_HOLD_PERCENT: u32 = 10;

// An attempt draws one value from each of these tables, so repeated values are more likely.
const LOCK_COUNTS: [usize; 10] = [1, 1, 1, 1, 1, 1, 1, 2, 2, 3];
const WAITS_MS: [u64; 10] = [0, 0, 400, 400, 400, 3_000, 3_000, 3_000, 3_000, 3_000];

/// Makes a random number of attempts. Ends early if the session is lost or the client stops.
pub(super) async fn run(client: Arc<ClientState>, session: Arc<Session>) {
    let mut past_acquires: Vec<(AcquireId, Call)> = Vec::new();
    // Limit the attempts, so that sessions also close while other clients are waiting.
    let attempts = client.rng().random_range(3..40);
    for _ in 0..attempts {
        let Some(id) = session.with_rules(|rules| rules.begin(local_time())) else { break };
        if client.is_stopping() {
            break;
        }

        let attempt = AttemptRunner { client: &client, session: &session, id };
        let acquire = attempt.run().await;
        past_acquires.push((id, acquire));

        SimRt::sleep(client.random_millis(0..150)).await;
        if client.chance(DUPLICATE_PERCENT) {
            let (id, acquire) = past_acquires[client.rng().random_range(0..past_acquires.len())].clone();
            AttemptRunner { id, ..attempt }.send_acquire(&acquire, HEDGE_AFTER).await;
        }
    }
}

/// Sends the requests of one attempt, which all carry the same acquire id.
struct AttemptRunner<'a> {
    client: &'a ClientState,
    session: &'a Session,
    id: AcquireId,
}

impl AttemptRunner<'_> {
    /// Acquires, holds and releases locks. Returns the acquire request, so that it can be resent later.
    async fn run(&self) -> Call {
        let names = self.random_names();
        let wait_ms = self.random_wait();
        self.record(Observation::Acquires(self.attempt(), names.clone()));
        let acquire = Call::Acquire(
            self.session.id,
            Acquire { acquire_id: self.id, names, wait_ms, traceparent: None },
        );

        let wait = Duration::from_millis(wait_ms.get());
        let timeout = if self.client.chance(IMPATIENT_PERCENT) {
            self.client.random_millis(1..1_500)
        } else {
            wait + TIMEOUT_GRACE
        };
        let verdict = SimRt::timeout(timeout, self.send_acquire(&acquire, wait + HEDGE_GRACE)).await;
        match verdict.ok().flatten() {
            Some(Verdict::Granted(_)) => self.hold(&acquire).await,
            Some(_) if self.client.chance(DUPLICATE_PERCENT) => {
                self.send_acquire(&acquire, HEDGE_AFTER).await;
            }
            _ => {}
        }

        if !self.session.with_rules(|rules| rules.has_finished(self.id)) {
            self.release(&acquire).await;
        }
        acquire
    }

    /// Holds the locks for a random time, or until they are broken or the session is lost.
    async fn hold(&self, acquire: &Call) {
        let hold_ms = if self.client.chance(LONG_HOLD_PERCENT) { 500..3_000 } else { 1..250 };
        let mut remaining = self.client.random_millis(hold_ms);
        if self.client.chance(DUPLICATE_WHILE_HOLDING_PERCENT) {
            // A duplicate acquire must get the same response and change nothing.
            let _ = SimRt::timeout(remaining, self.send_acquire(acquire, HEDGE_AFTER)).await;
        }

        let mut lost = std::pin::pin!(self.session.lost());
        while !remaining.is_zero() && !self.session.with_rules(|rules| rules.is_broken(self.id)) {
            let sleep = SimRt::sleep(remaining.min(BREAK_POLL_INTERVAL));
            if let Select2::First(()) = SimRt::select2(lost.as_mut(), sleep).await {
                return;
            }
            remaining = remaining.saturating_sub(BREAK_POLL_INTERVAL);
        }
    }

    /// Releases the attempt, whether or not it is known to hold its locks.
    async fn release(&self, acquire: &Call) {
        self.record(Observation::Releases(self.attempt()));
        let release = Call::Release(self.session.id, self.id);
        let outcome = self.client.caller.call(&release, HEDGE_AFTER, || !self.session.is_relied_on()).await;
        let Some(outcome) = outcome else { return };

        match &outcome.response {
            Ok(_) => self.record(Observation::Released(self.attempt())),
            Err(problem) if problem.reason == Reason::NotHeld => {
                self.record(Observation::NotHeld(self.attempt()));
            }
            Err(problem) if problem.reason == Reason::SessionExpired => self.session.mark_expired(),
            Err(problem) => panic!("a release was rejected: {problem}"),
        }
        self.session.with_rules(|rules| rules.released(self.id, outcome.response));
        if self.client.chance(DUPLICATE_PERCENT) {
            self.send_acquire(acquire, HEDGE_AFTER).await;
        }
    }

    /// Retries the acquire until it gets a response, and records that in the history. Returns `None` if the
    /// session was lost before a response arrived, or has expired.
    async fn send_acquire(&self, acquire: &Call, hedge_after: Duration) -> Option<Verdict> {
        let outcome = self.client.caller.call(acquire, hedge_after, || !self.session.is_relied_on()).await?;
        let Some(verdict) = classify(&outcome.response) else {
            self.session.mark_expired();
            return None;
        };

        // Record a loss first, so that the history does not treat a late grant as a held lock.
        if !self.session.is_relied_on() {
            self.session.mark_lost();
        }
        self.record(Observation::Responded(self.attempt(), verdict));
        self.session.with_rules(|rules| {
            if !rules.has_finished(self.id) {
                rules.acquired(self.id, outcome.response, outcome.in_doubt);
            }
        });
        Some(verdict)
    }

    /// Identifies this attempt in the history.
    fn attempt(&self) -> Attempt {
        Attempt { session: self.session.id, id: self.id }
    }

    fn record(&self, observation: Observation) {
        self.client.recorder.record(self.client.caller.endpoint(), observation);
    }

    /// Picks random lock names: usually just one, biased towards the first to create contention.
    fn random_names(&self) -> LockNames {
        let candidates = &self.client.lock_names;
        let mut rng = self.client.rng();
        let count = LOCK_COUNTS[rng.random_range(0..LOCK_COUNTS.len())];
        let mut names = Vec::new();
        for _ in 0..count {
            let first: usize = rng.random_range(0..candidates.len());
            let second = rng.random_range(0..candidates.len());
            names.push(candidates[first.min(second)].clone());
        }
        LockNames::new(names).expect("one to three names")
    }

    fn random_wait(&self) -> WaitMs {
        let index = self.client.rng().random_range(0..WAITS_MS.len());
        WaitMs::new(WAITS_MS[index]).expect("within the limits")
    }
}

/// Classifies the response to an acquire. Returns `None` if the session expired.
fn classify(response: &CallResult) -> Option<Verdict> {
    Some(match response {
        Ok(CallResponse::Granted(granted)) => Verdict::Granted(granted.fencing_token.get()),
        Ok(other) => panic!("an acquire got the response {other:?}"),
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
