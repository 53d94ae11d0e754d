//! Proptest strategies for *histories*: random sequences of commands, with duplicates, late commands, clock
//! jumps and restarts.
//!
//! They draw from only a few sessions, ids and names, so that the commands often affect each other.

use lock_core::*;
use proptest::prelude::*;

/// One step of a history.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Apply(Command),
    /// Acts on this lock's holder or first waiter, which random ids would rarely hit.
    Target {
        name: LockName,
        targets_holder: bool,
        action: Action,
    },
    /// Applies an earlier command again. The index wraps around at the number of commands so far.
    Repeat(usize),
    /// Restores the state from a snapshot.
    Restore,
}

/// What a [`Step::Target`] does to the request that it picks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Break,
    Release,
    Abandon(Delivery),
    /// Sends the request again, with this delivery.
    Retry(Delivery),
}

/// How many milliseconds the leader's clock moves (backwards if negative), and the step that follows.
pub(crate) type TimedStep = (i64, Step);

/// Sessions are numbered from 1 up to this.
pub(crate) const SESSIONS: u128 = 4;
/// Acquire ids range from 1 up to this.
pub(crate) const ACQUIRE_IDS: u64 = 8;
pub(crate) const NAMES: [&str; 3] = ["a", "b", "c"];

fn session() -> impl Strategy<Value = SessionId> {
    (1..=SESSIONS).prop_map(|n| SessionId::new(uuid::Uuid::from_u128(n)))
}

fn acquire_id() -> impl Strategy<Value = AcquireId> {
    (1..=ACQUIRE_IDS).prop_map(AcquireId::new)
}

fn name() -> impl Strategy<Value = LockName> {
    prop::sample::select(NAMES.to_vec()).prop_map(|text| LockName::parse(text).unwrap())
}

fn names() -> impl Strategy<Value = LockNames> {
    prop_oneof![
        3 => name().prop_map(|name| LockNames::new([name]).unwrap()),
        2 => prop::collection::vec(name(), 1..4).prop_map(|names| LockNames::new(names).unwrap()),
    ]
}

fn delivery() -> impl Strategy<Value = Delivery> {
    (1..=2u64).prop_map(Delivery::new)
}

/// Generates any command. The number before each `=>` is its relative weight.
fn command() -> impl Strategy<Value = Command> {
    let ttl = prop::sample::select(vec![500, 1_000, 5_000, 60_000]).prop_map(|ms| TtlMs::new(ms).unwrap());
    let wait = prop::sample::select(vec![0, 1, 100, 1_000, 60_000]).prop_map(|ms| WaitMs::new(ms).unwrap());
    let label = prop::sample::select(vec!["", "x"]).prop_map(|text| Label::parse(text).unwrap());
    let acknowledged = prop::option::weighted(0.3, acquire_id());
    prop_oneof![
        4 => (session(), ttl, label)
            .prop_map(|(session_id, ttl, label)| Command::OpenSession { session_id, ttl, label }),
        2 => (session(), acknowledged)
            .prop_map(|(session_id, acknowledged)| Command::KeepAlive { session_id, acknowledged }),
        1 => session().prop_map(|session_id| Command::CloseSession { session_id }),
        10 => (session(), acquire_id(), names(), wait, delivery()).prop_map(
            |(session_id, acquire_id, names, wait, delivery)| {
                Command::Acquire { session_id, acquire_id, names, wait, delivery }
            }
        ),
        3 => (session(), acquire_id(), delivery()).prop_map(|(session_id, acquire_id, delivery)| {
            Command::Abandon { session_id, acquire_id, delivery }
        }),
        5 => (session(), acquire_id())
            .prop_map(|(session_id, acquire_id)| Command::Release { session_id, acquire_id }),
        1 => (name(), 0..9u64).prop_map(|(name, token)| {
            Command::Break { name, fencing_token: FencingToken::new(token) }
        }),
        3 => Just(Command::Expire),
        1 => prop_oneof![9 => 0..60u64, 1 => Just(u64::MAX)]
            .prop_map(|floor| Command::RaiseTokenFloor { floor: FencingToken::new(floor) }),
    ]
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        1 => Just(Action::Break),
        3 => Just(Action::Release),
        1 => delivery().prop_map(Action::Abandon),
        1 => delivery().prop_map(Action::Retry),
    ]
}

thread_local! {
    /// Created only once, because it is needed for every step.
    static STEP: BoxedStrategy<TimedStep> = any_step().boxed();
}

pub(crate) fn step() -> BoxedStrategy<TimedStep> {
    STEP.with(BoxedStrategy::clone)
}

fn any_step() -> impl Strategy<Value = TimedStep> {
    let clock_delta_ms = prop_oneof![
        6 => 0..3i64,
        2 => 50..150i64,
        // Just before and after the deadline of the shortest sessions.
        2 => 498..503i64,
        1 => 900..3_000i64,
        1 => -2_000..0i64,
    ];
    let step = prop_oneof![
        20 => command().prop_map(Step::Apply),
        6 => (name(), any::<bool>(), action()).prop_map(
            |(name, targets_holder, action)| Step::Target { name, targets_holder, action }
        ),
        4 => any::<prop::sample::Index>().prop_map(|index| Step::Repeat(index.index(1 << 16))),
        1 => Just(Step::Restore),
    ];
    (clock_delta_ms, step)
}

/// Each limit is either the real one or a very small one.
pub(crate) fn limits() -> impl Strategy<Value = Limits> {
    let standard_or_small =
        |standard: usize, small: std::ops::Range<usize>| prop_oneof![4 => Just(standard), 1 => small];
    let standard = Limits::STANDARD;
    let fields = (
        standard_or_small(standard.acquisitions_per_session, 1..6),
        standard_or_small(standard.waiters_per_name, 0..3),
        standard_or_small(standard.sessions, 1..4),
        standard_or_small(standard.names, 1..3),
        standard_or_small(standard.acquisitions, 2..9),
    );
    fields.prop_map(|(acquisitions_per_session, waiters_per_name, sessions, names, acquisitions)| Limits {
        acquisitions_per_session,
        waiters_per_name,
        sessions,
        names,
        acquisitions,
    })
}

/// Generates the steps that open sessions. Without them, most commands would be rejected.
pub(crate) fn openings() -> impl Strategy<Value = Vec<TimedStep>> {
    let ttl_ms = prop::sample::select(vec![500u64, 5_000, 60_000, 60_000]);
    prop::collection::vec(ttl_ms, 2..=SESSIONS as usize).prop_map(|ttls_ms| {
        let mut steps = Vec::new();
        for (number, ttl_ms) in (1..).zip(ttls_ms) {
            let open = Command::OpenSession {
                session_id: SessionId::new(uuid::Uuid::from_u128(number)),
                ttl: TtlMs::new(ttl_ms).unwrap(),
                label: Label::default(),
            };
            steps.push((1, Step::Apply(open)));
        }
        steps
    })
}

/// Creates a whole history, for tests without the model.
pub(crate) fn history() -> impl Strategy<Value = Vec<TimedStep>> {
    (openings(), prop::collection::vec(step(), 1..60)).prop_map(|(first, rest)| [first, rest].concat())
}
