//! Runs one simulation: injects faults, repairs them, and then checks recovery and safety.

use std::time::Duration;

use lock_api::{Acquire, Call, CallResponse, ClusterStatus, OpenSession};
use lock_core::{AcquireId, Label, LockNames, SessionId, TtlMs, WaitMs};
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use uuid::Uuid;

use crate::client::{Caller, TTL_MAX};
use crate::faults;
use crate::history::{self, Attempt, Observation, Verdict};
use crate::plan::Plan;
use crate::runtime::{SimRt, take_panics};
use crate::site::{Endpoint, Site, client_endpoint};
use crate::trace::Trace;
use crate::world::{Counts, World};

/// The time allowed for a step of the recovery: enough for two elections and a snapshot.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(8);
/// How late a session may expire, because cluster time stops during an election.
const EXPIRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// The client that acquires every lock at the end. Its number is outside the range of ordinary clients.
const LAST_CLIENT: Endpoint = client_endpoint(98);
/// How long that client waits for one node before it also asks the next.
const HEDGE_AFTER: Duration = Duration::from_secs(15);
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed of the plan.
    pub seed: u64,
    /// A hash of the run's events, for checking that a replay is identical.
    pub hash: u64,
    /// The number of events in the hash.
    pub events: u64,
    /// The violations found, each prefixed with the check's name.
    pub violations: Vec<String>,
    /// How often each kind of event occurred.
    pub counts: Counts,
    /// All events as text, if the plan asked for them.
    pub lines: Vec<String>,
}

/// Runs a plan. The same plan always has the same result.
pub fn run(plan: &Plan) -> Report {
    // Discard the panics of earlier runs on this thread.
    take_panics();
    let trace = Trace::new(plan.readable);
    let (mut violations, counts) = SimRt::with_seed(plan.seed).block_on(simulate(plan, trace.clone()));
    violations.extend(take_panics().into_iter().map(|panic| format!("panic: {panic}")));

    Report {
        seed: plan.seed,
        hash: trace.hash(),
        events: trace.event_count(),
        violations,
        counts,
        lines: trace.take_lines(),
    }
}

/// The run's main task. Returns the violations and the event counts.
async fn simulate(plan: &Plan, trace: Trace) -> (Vec<String>, Counts) {
    // The seed is inverted, so that these random numbers differ from the world's.
    let mut rng = SmallRng::seed_from_u64(!plan.seed);
    let mut world = World::start_all(plan, Site::random(plan), trace).await;
    let progress = faults::inject(&mut world, rng.random(), Duration::from_secs(plan.virtual_seconds)).await;
    world.repair().await;

    let mut violations = Vec::from_iter(progress.err());
    violations.extend(check_recovery(&mut world, &mut rng).await);
    violations
        .extend(world.agreement.violations().into_iter().map(|message| format!("agreement: {message}")));

    let history = world.recorder.history();
    violations.extend(history::check(&history).into_iter().map(|message| format!("history: {message}")));
    let linear = history::linear::check(&history);
    violations.extend(linear.violations.into_iter().map(|message| format!("linear: {message}")));

    let is_grant =
        |observation: &Observation| matches!(observation, Observation::Responded(_, Verdict::Granted(_)));
    let grants = history.iter().filter(|(_, observation)| is_grant(observation)).count() as u64;
    let mut counts = world.counts();
    counts.extend([
        ("grants", grants),
        ("windows of history explained", linear.searched),
        ("windows of history skipped", linear.skipped),
    ]);
    (violations, counts)
}

/// Checks that the repaired cluster recovers: clients finish, every lock can be acquired, no session or
/// request is left over, and all nodes catch up. Returns the violations.
async fn check_recovery(world: &mut World, rng: &mut SmallRng) -> Vec<String> {
    let mut violations = Vec::new();
    if !eventually(RECOVERY_TIMEOUT, || world.leader().is_some()).await {
        violations.push("liveness: there is no leader".to_owned());
    }
    if !world.restore_members().await {
        violations.push("liveness: the removed members cannot be added again".to_owned());
    }

    // The clients continue for a while in the repaired cluster.
    SimRt::sleep(Duration::from_secs(1)).await;
    world.stop_clients();
    if !eventually(RECOVERY_TIMEOUT + TTL_MAX, || world.clients_have_finished()).await {
        violations.push("liveness: a client cannot finish".to_owned());
    }
    if let Err(message) = acquire_all(world, rng).await {
        violations.push(format!("liveness: {message}"));
    }

    let has_no_state =
        |status: &ClusterStatus| status.sessions + status.locks + status.holders + status.waiters == 0;
    let is_empty = || world.statuses().iter().all(has_no_state);
    if !eventually(TTL_MAX + EXPIRY_DELAY_MAX + world.network.request_delay(), is_empty).await {
        violations.push(format!("liveness: sessions or locks remain: {:?}", world.statuses()));
    }

    let is_idle =
        || world.statuses().iter().all(|status| status.requests_waiting == 0 && status.commands_queued == 0);
    if !eventually(RECOVERY_TIMEOUT, is_idle).await {
        violations.push("liveness: a member still has requests in progress".to_owned());
    }

    let is_caught_up = || {
        let mut applied: Vec<_> = world.statuses().iter().map(|status| status.applied_index).collect();
        applied.dedup();
        applied.len() == 1
    };
    if !eventually(RECOVERY_TIMEOUT, is_caught_up).await {
        violations.push("liveness: a member does not catch up".to_owned());
    }
    violations
}

/// Acquires every lock with a new client, waiting long enough for the sessions of dead clients to expire.
async fn acquire_all(world: &World, rng: &mut SmallRng) -> Result<(), String> {
    let caller = Caller::new(world.network.clone(), LAST_CLIENT, world.node_count(), rng.random());
    let session = SessionId::new(Uuid::from_u128(rng.random()));
    let call = async |call: Call| {
        let request = caller.call(&call, HEDGE_AFTER, || false);
        let Ok(Some(outcome)) = SimRt::timeout(CALL_TIMEOUT, request).await else {
            return Err(format!("no response to {call:?}"));
        };
        outcome.response.map_err(|problem| format!("{call:?} was rejected: {problem}"))
    };

    // This client sends no keep-alives, so it needs a long TTL.
    let ttl_ms = TtlMs::new(60_000).expect("within the limits");
    let open = OpenSession { ttl_ms, label: Label::default(), token_floor: None };
    call(Call::Open(session, open)).await?;

    for (number, name) in (1..).zip(world.lock_names.iter()) {
        let wait = TTL_MAX + EXPIRY_DELAY_MAX;
        let wait_ms = WaitMs::new(wait.as_millis() as u64).expect("within the limits");
        let attempt = Attempt { session, id: AcquireId::new(number) };
        let names = LockNames::new([name.clone()]).expect("one name");
        world.recorder.record(LAST_CLIENT, Observation::Acquires(attempt, names.clone()));

        let acquire = Acquire { acquire_id: attempt.id, names, wait_ms, traceparent: None };
        if let CallResponse::Granted(granted) = call(Call::Acquire(session, acquire)).await? {
            let verdict = Verdict::Granted(granted.fencing_token.get());
            world.recorder.record(LAST_CLIENT, Observation::Responded(attempt, verdict));
        }
    }

    // The history must show that the client stopped relying on its locks before closing frees them.
    world.recorder.record(LAST_CLIENT, Observation::Lost(session));
    call(Call::Close(session)).await.map(drop)
}

/// Waits until the condition is true. Returns false if that takes too long.
async fn eventually(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    const POLL_INTERVAL: Duration = Duration::from_millis(50);
    let mut waited = Duration::ZERO;
    while !condition() {
        if waited >= timeout {
            return false;
        }
        SimRt::sleep(POLL_INTERVAL).await;
        waited += POLL_INTERVAL;
    }
    true
}
