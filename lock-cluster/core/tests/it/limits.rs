//! Tests the state's limits at their boundaries, and that freed capacity can be used again.

use std::assert_matches;

use lock_core::*;

const ANA: u128 = 1;
const BEN: u128 = 2;
const CARL: u128 = 3;

const NO_WAIT: u64 = 0;

const QUEUED: Reply = Reply::Acquire(AcquireStatus::Queued);
const HELD: Reply = Reply::Acquire(AcquireStatus::Ended(EndReason::Held));

pub(crate) fn session(client: u128) -> SessionId {
    SessionId::new(uuid::Uuid::from_u128(client))
}

fn state_with_limits(configure: impl FnOnce(&mut Limits)) -> LockState {
    let mut limits = Limits::STANDARD;
    configure(&mut limits);
    LockState::with_limits(limits)
}

fn apply(state: &mut LockState, command: Command) -> Reply {
    state.apply(ClusterTime::ZERO, command).reply
}

pub(crate) fn open(state: &mut LockState, client: u128) -> Reply {
    let ttl = TtlMs::new(5_000).unwrap();
    apply(state, Command::OpenSession { session_id: session(client), ttl, label: Label::default() })
}

pub(crate) fn acquire(
    state: &mut LockState,
    client: u128,
    acquire_id: u64,
    names: &[&str],
    wait_ms: u64,
) -> Reply {
    let command = Command::Acquire {
        session_id: session(client),
        acquire_id: AcquireId::new(acquire_id),
        names: LockNames::parse(names).unwrap(),
        wait: WaitMs::new(wait_ms).unwrap(),
        delivery: Delivery::new(0),
    };
    apply(state, command)
}

fn release(state: &mut LockState, client: u128, acquire_id: u64) -> Reply {
    apply(state, Command::Release { session_id: session(client), acquire_id: AcquireId::new(acquire_id) })
}

fn acknowledge(state: &mut LockState, client: u128, acquire_id: u64) {
    let acknowledged = Some(AcquireId::new(acquire_id));
    apply(state, Command::KeepAlive { session_id: session(client), acknowledged });
}

#[track_caller]
fn assert_granted(reply: &Reply) {
    assert_matches!(reply, Reply::Acquire(AcquireStatus::Granted { .. }));
}

#[test]
fn sessions_have_a_limit() {
    let mut state = state_with_limits(|limits| limits.sessions = 2);
    open(&mut state, ANA);
    open(&mut state, BEN);
    assert_eq!(open(&mut state, CARL), Reply::Rejected(Rejection::TooManySessions));
    assert_matches!(
        open(&mut state, BEN),
        Reply::SessionOpened { created: false, .. },
        "an open session can be reopened at the limit"
    );

    apply(&mut state, Command::CloseSession { session_id: session(ANA) });
    assert_matches!(open(&mut state, CARL), Reply::SessionOpened { created: true, .. });
}

#[test]
fn a_session_has_at_most_1024_unacknowledged_requests() {
    let mut state = LockState::new();
    open(&mut state, ANA);
    for acquire_id in 1..=1_024 {
        assert_granted(&acquire(&mut state, ANA, acquire_id, &["a"], NO_WAIT));
        release(&mut state, ANA, acquire_id);
    }

    let limit_reached = Reply::Rejected(Rejection::TooManyUnacknowledged);
    assert_eq!(acquire(&mut state, ANA, 1_025, &["a"], NO_WAIT), limit_reached);
    assert_eq!(release(&mut state, ANA, 1_026), limit_reached, "a tombstone needs space too");
    let retry_reply = acquire(&mut state, ANA, 1_024, &["a"], NO_WAIT);
    assert_eq!(
        retry_reply,
        Reply::Acquire(AcquireStatus::Ended(EndReason::Released)),
        "known requests still get their response"
    );

    acknowledge(&mut state, ANA, 1_000);
    assert_eq!(state.counts().acquisitions, 24);
    assert_granted(&acquire(&mut state, ANA, 1_025, &["a"], NO_WAIT));
}

#[test]
fn requests_have_a_limit_over_all_sessions() {
    let mut state = state_with_limits(|limits| limits.acquisitions = 2);
    open(&mut state, ANA);
    open(&mut state, BEN);

    // Ben's request fails, but its stored result counts until he acknowledges it.
    acquire(&mut state, ANA, 1, &["a"], NO_WAIT);
    acquire(&mut state, BEN, 1, &["a"], NO_WAIT);

    let limit_reached = Reply::Rejected(Rejection::TooManyAcquisitions);
    assert_eq!(acquire(&mut state, BEN, 2, &["b"], NO_WAIT), limit_reached);
    assert_eq!(release(&mut state, BEN, 2), limit_reached);

    acknowledge(&mut state, BEN, 1);
    assert_granted(&acquire(&mut state, BEN, 2, &["b"], NO_WAIT));
}

#[test]
fn names_have_a_limit() {
    let mut state = state_with_limits(|limits| limits.names = 2);
    open(&mut state, ANA);
    assert_granted(&acquire(&mut state, ANA, 1, &["a"], NO_WAIT));

    let limit_reached = Reply::Rejected(Rejection::TooManyNames);
    assert_eq!(acquire(&mut state, ANA, 2, &["b", "c"], NO_WAIT), limit_reached);
    assert_eq!(acquire(&mut state, ANA, 2, &["a", "b", "c"], 1), limit_reached);
    assert_eq!(acquire(&mut state, ANA, 2, &["a", "b"], 1), QUEUED, "only new names count");
    assert_eq!(acquire(&mut state, ANA, 3, &["a", "c"], NO_WAIT), HELD);

    release(&mut state, ANA, 1);
    release(&mut state, ANA, 2);
    assert_granted(&acquire(&mut state, ANA, 4, &["c", "d"], NO_WAIT));
}

#[test]
fn a_name_has_at_most_4096_waiters() {
    let mut state = LockState::new();
    for client in 1..=5 {
        open(&mut state, client);
    }
    assert_granted(&acquire(&mut state, ANA, 0, &["a"], NO_WAIT));

    // A session can have 1,024 requests, so it takes four more clients to fill the queue.
    for waiter in 0..4_096u64 {
        let client = 2 + u128::from(waiter / 1_024);
        let acquire_id = waiter % 1_024;
        assert_eq!(acquire(&mut state, client, acquire_id, &["a"], 60_000), QUEUED);
    }

    let limit_reached = Reply::Rejected(Rejection::TooManyWaiters);
    assert_eq!(acquire(&mut state, ANA, 1, &["b", "a"], 60_000), limit_reached);
    assert_eq!(state.lock("b"), None, "a refused request changes nothing");
    assert_eq!(acquire(&mut state, ANA, 2, &["a"], NO_WAIT), HELD);

    release(&mut state, ANA, 0);
    assert_eq!(
        acquire(&mut state, ANA, 1, &["b", "a"], 60_000),
        QUEUED,
        "a refused request can be sent again"
    );
    assert_eq!(state.counts().waiters, 4_096);
}

#[test]
fn a_request_can_be_abandoned_if_it_has_at_most_8_deliveries() {
    let session_id = session(ANA);
    let acquire_id = AcquireId::new(1);
    for (delivery_count, can_be_abandoned) in [(8, true), (9, false)] {
        let mut state = LockState::new();
        open(&mut state, ANA);
        let deliveries = (0..delivery_count).map(Delivery::new);
        // A delivery that arrives twice counts once.
        for delivery in deliveries.clone().chain(deliveries.clone()) {
            let names = LockNames::parse(&["a"]).unwrap();
            let wait = WaitMs::ZERO;
            apply(&mut state, Command::Acquire { session_id, acquire_id, names, wait, delivery });
        }

        for delivery in deliveries {
            assert!(state.lock("a").is_some(), "the client may have received the grant through {delivery:?}");
            apply(&mut state, Command::Abandon { session_id, acquire_id, delivery });
        }
        assert_eq!(state.lock("a").is_none(), can_be_abandoned);
    }
}

#[test]
fn tokens_can_be_raised_to_2_to_the_power_of_62() {
    let mut state = LockState::new();
    let floor = FencingToken::new(1 << 62);
    assert_eq!(apply(&mut state, Command::RaiseTokenFloor { floor }), Reply::TokenFloor { floor });

    let floor = FencingToken::new(floor.get() + 1);
    let reply = apply(&mut state, Command::RaiseTokenFloor { floor });
    assert_eq!(reply, Reply::Rejected(Rejection::TokenFloorTooHigh));
}
