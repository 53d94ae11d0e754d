//! Tests the batching policy: how long the collector delays a log entry for more commands, in virtual time.

use lock_core::{AcquireId, ClusterTime, Delivery, Label, LockNames, SessionId, TtlMs};
use tokio::time::{Instant, sleep};

use super::*;
use crate::replica::BatchContent;
use crate::runtime::Tokio;

const SESSION: SessionId = SessionId::new(uuid::Uuid::nil());
const MS: Duration = Duration::from_millis(1);

fn acquire(id: u64, names: &[&str]) -> Command {
    Command::Acquire {
        session_id: SESSION,
        acquire_id: AcquireId::new(id),
        names: LockNames::parse(names).unwrap(),
        wait: WaitMs::new(1_000).unwrap(),
        delivery: Delivery::new(id),
    }
}

fn release(id: u64) -> Command {
    Command::Release { session_id: SESSION, acquire_id: AcquireId::new(id) }
}

/// Returns a queue for a replica in which acquire 1 took `a` and `b`, followed by the `applied` commands.
fn queue_after(applied: &[Command]) -> (Queue, Collector) {
    let ttl = TtlMs::new(5_000).unwrap();
    let label = Label::parse("test").unwrap();
    let mut commands =
        vec![Command::OpenSession { session_id: SESSION, ttl, label }, acquire(1, &["a", "b"])];
    commands.extend_from_slice(applied);
    let replica = Arc::new(Replica::default());
    replica.apply(1, 1, BatchContent { at: ClusterTime::ZERO, commands });
    Queue::new(replica)
}

/// An entry's commands, and how long the collector delayed them.
#[derive(Debug, PartialEq)]
struct Collected {
    commands: Vec<Command>,
    delay: Duration,
}

async fn next_entry(collector: &mut Collector) -> Collected {
    let mut entry = NextEntry::default();
    let started_at = Instant::now();
    collector.fill::<Tokio>(&mut entry).await.unwrap();
    Collected { commands: entry.commands, delay: started_at.elapsed() }
}

#[tokio::test(start_paused = true)]
async fn a_release_waits_for_another_command_only_if_its_client_allows_it() {
    for (batching, delay) in [(Batching::AtOnce, Duration::ZERO), (Batching::Delayed, RELEASE_DELAY)] {
        let (queue, mut collector) = queue_after(&[]);
        queue.push(release(1), batching).unwrap();
        assert_eq!(next_entry(&mut collector).await, Collected { commands: vec![release(1)], delay });
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_release_goes_with_the_next_acquire_whether_that_wants_its_lock_or_another() {
    for later in [acquire(2, &["b"]), acquire(2, &["c"])] {
        let (queue, mut collector) = queue_after(&[]);
        queue.push(release(1), Batching::Delayed).unwrap();
        let (entry, ()) = tokio::join!(next_entry(&mut collector), async {
            sleep(5 * MS).await;
            queue.push(later.clone(), Batching::Delayed).unwrap();
        });
        assert_eq!(entry, Collected { commands: vec![release(1), later], delay: 5 * MS });
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_release_does_not_delay_a_waiter_wherever_its_acquire_is() {
    /// How far the waiter's acquire has got when the release arrives.
    #[derive(Debug, PartialEq)]
    enum Stage {
        Applied,
        InFlight,
        Queued,
    }

    for stage in [Stage::Applied, Stage::InFlight, Stage::Queued] {
        let waiter = [acquire(2, &["b", "c"])];
        let (queue, mut collector) = queue_after(if stage == Stage::Applied { &waiter } else { &[] });
        if stage != Stage::Applied {
            queue.push(waiter[0].clone(), Batching::AtOnce).unwrap();
        }
        // An entry counts as in flight until it is dropped.
        let mut in_flight = NextEntry::default();
        if stage == Stage::InFlight {
            let started_at = Instant::now();
            collector.fill::<Tokio>(&mut in_flight).await.unwrap();
            assert_eq!(in_flight.commands, waiter);
            assert_eq!(started_at.elapsed(), WAITING_DELAY);
            // Another entry in between must not make the collector forget the waiter.
            queue.push_without_reply(Command::Expire);
            next_entry(&mut collector).await;
        }

        queue.push(release(1), Batching::Delayed).unwrap();
        let entry = next_entry(&mut collector).await;

        assert_eq!(entry.commands.last(), Some(&release(1)), "{stage:?}");
        assert_eq!(entry.delay, Duration::ZERO, "{stage:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_for_another_lock_does_not_end_the_delay() {
    let (queue, mut collector) = queue_after(&[acquire(2, &["c"]), acquire(3, &["c"])]);
    queue.push(release(1), Batching::Delayed).unwrap();
    assert_eq!(next_entry(&mut collector).await.delay, RELEASE_DELAY);
}

/// Both cases are urgent: cancelling a waiting acquire can unblock others, and releasing an unknown one is a
/// client's health check.
#[tokio::test(start_paused = true)]
async fn the_release_of_a_request_that_holds_nothing_is_not_delayed() {
    // Acquire 2 is waiting, and acquire 3 is unknown.
    for id in [2, 3] {
        let (queue, mut collector) = queue_after(&[acquire(2, &["b", "c"])]);
        queue.push(release(id), Batching::Delayed).unwrap();
        assert_eq!(
            next_entry(&mut collector).await,
            Collected { commands: vec![release(id)], delay: Duration::ZERO }
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_acquire_waits_only_if_its_client_allows_it_and_a_lock_has_waiters() {
    let waiter = [acquire(2, &["a"])];
    // (the client's batching, commands applied before, expected delay)
    let cases = [
        (Batching::Delayed, &waiter[..], ACQUIRE_DELAY),
        (Batching::Delayed, &[], Duration::ZERO),
        (Batching::AtOnce, &waiter, Duration::ZERO),
    ];
    for (batching, applied, delay) in cases {
        let (queue, mut collector) = queue_after(applied);
        queue.push(acquire(3, &["c"]), batching).unwrap();
        assert_eq!(next_entry(&mut collector).await.delay, delay, "{batching:?} after {applied:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_delayed_acquire_does_not_delay_the_release_that_a_request_waits_for() {
    for batching in [Batching::AtOnce, Batching::Delayed] {
        let (queue, mut collector) = queue_after(&[acquire(2, &["a"])]);
        queue.push(acquire(3, &["c"]), Batching::Delayed).unwrap();
        let (entry, ()) = tokio::join!(next_entry(&mut collector), async {
            sleep(MS).await;
            queue.push(release(1), batching).unwrap();
        });
        assert_eq!(entry, Collected { commands: vec![acquire(3, &["c"]), release(1)], delay: MS });
    }
}

#[tokio::test(start_paused = true)]
async fn further_releases_do_not_extend_the_delay() {
    let (queue, mut collector) = queue_after(&[acquire(2, &["c"])]);
    queue.push(release(1), Batching::Delayed).unwrap();
    let (entry, ()) = tokio::join!(next_entry(&mut collector), async {
        sleep(RELEASE_DELAY - MS).await;
        queue.push(release(2), Batching::Delayed).unwrap();
    });
    assert_eq!(entry, Collected { commands: vec![release(1), release(2)], delay: RELEASE_DELAY });
}
