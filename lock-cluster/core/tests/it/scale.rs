//! Tests with thousands of sessions, waiters or grants. They show that the state does not grow without limit,
//! and they would be slow if a command had to read all of it.

use std::assert_matches;

use lock_core::*;

const TTL_MS: u64 = 5_000;

fn session(client: u128) -> SessionId {
    SessionId::new(uuid::Uuid::from_u128(client))
}

fn open(state: &mut LockState, at_ms: u64, client: u128) {
    let ttl = TtlMs::new(TTL_MS).unwrap();
    let open = Command::OpenSession { session_id: session(client), ttl, label: Label::default() };
    state.apply(ClusterTime::from_ms(at_ms), open);
}

fn acquire(client: u128, acquire_id: u64, name: &str) -> Command {
    Command::Acquire {
        session_id: session(client),
        acquire_id: AcquireId::new(acquire_id),
        names: LockNames::parse(&[name]).unwrap(),
        wait: WaitMs::new(60_000).unwrap(),
        delivery: Delivery::new(0),
    }
}

fn release(client: u128, acquire_id: u64) -> Command {
    Command::Release { session_id: session(client), acquire_id: AcquireId::new(acquire_id) }
}

fn snapshot_size(state: &LockState) -> usize {
    postcard::to_vec(&state.snapshot()).unwrap().len()
}

#[test]
fn free_locks_use_no_memory() {
    let mut state = LockState::new();
    open(&mut state, 0, 1);
    let initial_size = snapshot_size(&state);

    for acquire_id in 1..=20_000 {
        state.apply(ClusterTime::ZERO, acquire(1, acquire_id, &format!("event/{acquire_id}")));
        state.apply(ClusterTime::ZERO, release(1, acquire_id));

        // Results are stored until the client acknowledges them.
        if acquire_id % 500 == 0 {
            let acknowledged = Some(AcquireId::new(acquire_id));
            state.apply(ClusterTime::ZERO, Command::KeepAlive { session_id: session(1), acknowledged });
        }
    }

    assert_eq!(state.counts(), Counts { sessions: 1, ..Counts::default() });
    assert!(snapshot_size(&state) <= initial_size + 16, "only the counters may need more bytes");
    assert_eq!(state.last_token().get(), 20_000, "the counter is never reset");
}

#[test]
fn waiters_can_leave_a_full_queue_from_its_end() {
    let mut state = LockState::new();

    // Client 0 holds the lock, and the others fill its queue.
    for client in 0..=4_096 {
        open(&mut state, 0, client);
        state.apply(ClusterTime::ZERO, acquire(client, 1, "a"));
    }
    assert_eq!(state.counts().waiters, 4_096);

    // A brief view lists only the first waiters, but counts them all.
    let full = state.lock("a").unwrap();
    let brief = state.lock_in_brief("a", 3).unwrap();
    assert_eq!(full.waiters.len(), 4_096);
    assert_eq!(full.waiters_total, 4_096);
    assert_eq!(brief.holder, full.holder);
    assert_eq!(brief.waiters.len(), 3);
    assert_eq!(brief.waiters[..], full.waiters[..3]);
    assert_eq!(brief.waiters_total, 4_096);
    assert_eq!(state.locks_in_brief("a", 10, 3, 10), [brief]);

    for client in (1..=4_096).rev() {
        let applied = state.apply(ClusterTime::ZERO, release(client, 1));
        assert_eq!(applied.events.len(), 1, "no other waiter is affected");
    }
    assert_eq!(state.lock("a").unwrap().waiters, []);
}

#[test]
fn a_list_of_locks_has_a_limit_for_all_waiters() {
    let mut state = LockState::new();

    // Each of three locks gets a holder and five waiters.
    for client in 0..=5 {
        open(&mut state, 0, client);
        for (acquire_id, name) in (1..).zip(["a", "b", "c"]) {
            state.apply(ClusterTime::ZERO, acquire(client, acquire_id, name));
        }
    }

    let waiters_per_lock_max = 3;
    let waiters_total_max = 4;
    let locks = state.locks_in_brief("", 10, waiters_per_lock_max, waiters_total_max);
    let listed_and_total: Vec<_> =
        locks.iter().map(|lock| (lock.waiters.len(), lock.waiters_total)).collect();
    assert_eq!(listed_and_total, [(3, 5), (1, 5), (0, 5)]);
    assert!(locks.iter().all(|lock| lock.holder.is_some()));
}

#[test]
fn a_lock_is_granted_after_five_thousand_sessions_expire_at_once() {
    let mut state = LockState::new();

    // One queue cannot take 5,000 requests, so use two locks.
    for client in 1..=4_000 {
        open(&mut state, 0, client);
        state.apply(ClusterTime::ZERO, acquire(client, 1, "a"));
    }
    for client in 4_001..=5_000 {
        open(&mut state, 0, client);
        state.apply(ClusterTime::ZERO, acquire(client, 1, "b"));
    }

    // This session opens later, so it outlives the others.
    let survivor = 9_999;
    open(&mut state, 4_000, survivor);
    state.apply(ClusterTime::from_ms(4_000), acquire(survivor, 1, "a"));

    let applied = state.apply(ClusterTime::from_ms(TTL_MS + 1), Command::Expire);
    assert_eq!(applied.reply, Reply::Expired { sessions: 5_000, waits: 0 });
    let granted: Vec<_> =
        applied.events.iter().filter(|event| matches!(event, Event::Granted { .. })).collect();
    assert_matches!(granted[..], [Event::Granted { session_id, .. }] if *session_id == session(survivor),
        "{granted:?}"
    );
    state.check_invariants();
}
