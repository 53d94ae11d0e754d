//! Runs a plan and checks the result.

use std::time::Duration;

use lock_api::{Acquire, Call, Done};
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
use crate::site::Site;
use crate::trace::Trace;
use crate::world::{Counts, World};

/// Enough for two elections and a snapshot.
const SETTLE: Duration = Duration::from_secs(8);
/// How late a session may expire, because cluster time stops during an election.
const EXPIRY_MAX: Duration = Duration::from_secs(2);
/// The client that acquires every lock at the end.
const LAST_CLIENT: u64 = 198;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed of the plan.
    pub seed: u64,
    /// Two runs with the same hash had the same events.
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
    take_panics();
    let trace = Trace::new(plan.readable);
    let (mut violations, counts) = SimRt::with_seed(plan.seed).block_on(simulate(plan, trace.clone()));
    violations.extend(take_panics().into_iter().map(|panic| format!("panic: {panic}")));
    let (hash, events) = trace.hash();
    Report { seed: plan.seed, hash, events, violations, counts, lines: trace.take_lines() }
}

async fn simulate(plan: &Plan, trace: Trace) -> (Vec<String>, Counts) {
    let mut rng = SmallRng::seed_from_u64(!plan.seed);
    let mut world = World::start_all(plan, Site::random(plan), trace).await;
    let progress = faults::inject(&mut world, rng.random(), Duration::from_secs(plan.virtual_seconds)).await;
    world.repair().await;
    let mut violations = Vec::from_iter(progress.err());
    violations.extend(recover(&mut world, &mut rng).await);
    violations.extend(world.agreement.violations().into_iter().map(|what| format!("agreement: {what}")));
    let history = world.recorder.history();
    violations.extend(history::check(&history).into_iter().map(|what| format!("history: {what}")));
    let linear = history::linear::check(&history);
    violations.extend(linear.violations.into_iter().map(|what| format!("linear: {what}")));
    let is_grant =
        |observation: &Observation| matches!(observation, Observation::Answered(_, Verdict::Granted(_)));
    let grants = history.iter().filter(|(_, observation)| is_grant(observation)).count() as u64;
    let mut counts = world.counts();
    counts.extend([
        ("grants", grants),
        ("windows of history explained", linear.searched),
        ("windows of history skipped", linear.skipped),
    ]);
    (violations, counts)
}

/// Checks that the repaired cluster recovers: clients finish, every lock can be acquired, and nothing
/// remains.
async fn recover(world: &mut World, rng: &mut SmallRng) -> Vec<String> {
    let mut missing = Vec::new();
    if !eventually(SETTLE, || world.leader().is_some()).await {
        missing.push("liveness: there is no leader".to_owned());
    }
    if !world.restore_members().await {
        missing.push("liveness: the removed members cannot be added again".to_owned());
    }
    // The clients continue for a while in the repaired cluster.
    SimRt::sleep(Duration::from_secs(1)).await;
    world.stop_clients();
    if !eventually(SETTLE + TTL_MAX, || world.clients_have_finished()).await {
        missing.push("liveness: a client cannot finish".to_owned());
    }
    if let Err(what) = acquire_all(world, rng).await {
        missing.push(format!("liveness: {what}"));
    }
    let is_empty = || {
        let counts = |status: lock_api::ClusterStatus| {
            status.sessions + status.locks + status.holders + status.waiters
        };
        world.statuses().into_iter().all(|status| counts(status) == 0)
    };
    if !eventually(TTL_MAX + EXPIRY_MAX + world.network.request_delay(), is_empty).await {
        missing.push(format!("liveness: sessions or locks remain: {:?}", world.statuses()));
    }
    let is_idle =
        || world.statuses().iter().all(|status| status.requests_waiting == 0 && status.commands_queued == 0);
    if !eventually(SETTLE, is_idle).await {
        missing.push("liveness: a member still has requests in progress".to_owned());
    }
    let is_caught_up = || {
        let mut applied: Vec<_> = world.statuses().iter().map(|status| status.applied_index).collect();
        applied.dedup();
        applied.len() == 1
    };
    if !eventually(SETTLE, is_caught_up).await {
        missing.push("liveness: a member does not catch up".to_owned());
    }
    missing
}

/// A new client acquires every lock, as soon as the sessions of dead clients have expired.
async fn acquire_all(world: &World, rng: &mut SmallRng) -> Result<(), String> {
    let caller = Caller::new(world.network.clone(), LAST_CLIENT, world.nodes(), rng.random());
    let session = SessionId::new(Uuid::from_u128(rng.random()));
    let call = async |call: Call| {
        let answer = caller.call(&call, Duration::from_secs(15), || false);
        match SimRt::timeout(Duration::from_secs(30), answer).await {
            Ok(Some(answered)) => {
                answered.answer.map_err(|problem| format!("{call:?} was rejected: {problem}"))
            }
            _ => Err(format!("no response to {call:?}")),
        }
    };
    let ttl_ms = TtlMs::new(60_000).expect("within the limits");
    call(Call::Open(session, lock_api::OpenSession { ttl_ms, label: Label::default(), token_floor: None }))
        .await?;
    for (number, name) in (1..).zip(world.names.iter()) {
        let wait = TTL_MAX + EXPIRY_MAX;
        let wait_ms = WaitMs::new(wait.as_millis() as u64).expect("within the limits");
        let attempt = Attempt { session, id: AcquireId::new(number) };
        let names = LockNames::new([name.clone()]).expect("one name");
        world.recorder.record(LAST_CLIENT, Observation::Acquires(attempt, names.clone()));
        if let Done::Granted(granted) = call(Call::Acquire(
            session,
            Acquire { acquire_id: attempt.id, names, wait_ms, traceparent: None },
        ))
        .await?
        {
            let verdict = Verdict::Granted(granted.fencing_token.get());
            world.recorder.record(LAST_CLIENT, Observation::Answered(attempt, verdict));
        }
    }
    world.recorder.record(LAST_CLIENT, Observation::Lost(session));
    call(Call::Close(session)).await.map(drop)
}

/// Waits until the condition is true. Returns false if that takes too long.
async fn eventually(within: Duration, condition: impl Fn() -> bool) -> bool {
    const CHECK_EVERY: Duration = Duration::from_millis(50);
    let mut waited = Duration::ZERO;
    while !condition() {
        if waited >= within {
            return false;
        }
        SimRt::sleep(CHECK_EVERY).await;
        waited += CHECK_EVERY;
    }
    true
}
