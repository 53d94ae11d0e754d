//! Every service is a separate program, and some are killed in the middle of a burst: the leader of the lock cluster, an
//! inventory, a billing, a checkout.
//!
//! Buyers retry under the same key when an answer asks for it. Each gets a ticket or a refusal in the end, because the front
//! door is not killed.

use std::time::{Duration, Instant};

use testkit::{eventually, wait_ready};
use ticketing_types::Strategy;

use crate::support::crowd::{assert_allowed, outcomes};
use crate::support::door::{WITHIN, assert_kept};
use crate::support::program::READY_WITHIN;
use crate::support::programs::{HOSTS, Name, Programs, Wiring};
use crate::support::{Crowd, Manner, order};

const CAPACITY: u32 = if thorough::enabled!() { 25 } else { 15 };
const BUYERS: u32 = if thorough::enabled!() { 60 } else { 25 };
/// Kill the process after this many sales.
const SALES: u64 = 5;
/// How long the process is down.
const AWAY: Duration = Duration::from_secs(2);

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_is_killed_during_a_burst_nobody_is_sold_or_charged_wrongly() {
    service_kit::limits::raise_nofile();
    let mut programs = Programs::start(Wiring::Any).await;
    let leader = programs.lock_leader().await;
    for (burst, victim) in [leader, ("inventory", 1), ("billing", 1), ("checkout", 1)].into_iter().enumerate()
    {
        survives(&mut programs, &format!("burst-{burst}"), victim).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_services_are_the_lock_cluster_and_survive_the_loss_of_its_leader() {
    service_kit::limits::raise_nofile();
    let mut programs = Programs::start(Wiring::Embedded).await;
    // It has no --lock-urls, and is only ready if it can acquire locks.
    wait_ready(READY_WITHIN, &format!("http://127.0.0.1:{}", programs.door.ports().inventory[0])).await;
    let leader = programs.door.lock_leader().await as usize;
    survives(&mut programs, "burst", HOSTS[leader - 1]).await;

    programs.kill(HOSTS[1]).await;
    let nodes = eventually(READY_WITHIN, "the front door to miss member 2", async || {
        let nodes = programs.door.get("/v1/topology").await.body["cluster"]["nodes"].take();
        nodes[1]["status"].is_null().then_some(nodes)
    })
    .await;
    assert_eq!([0, 1, 2].map(|at| &nodes[at]["hosted_by"]), ["inventory-1", "billing-1", "checkout-1"]);
    assert_eq!(programs.run_without_lock_data(2).await.code(), Some(1), "a refused member stops its service");
}

async fn survives(programs: &mut Programs, event: &str, victim: Name) {
    let started = Instant::now();
    let door = programs.door.clone();
    let event = door.event(event, CAPACITY).await;
    let orders = (0..BUYERS).map(|index| order(Strategy::Raft, "burst", index, &[(&event, 1)]));
    let orders =
        orders.map(|order| buyers::Order { idempotency_key: format!("{event}-{}", order.index), ..order });

    let mut crowd = Crowd::release(&door.shop, orders.collect(), Manner::UntilKnown);
    crowd.has_sold(SALES).await;
    programs.kill(victim).await;
    let killed = Instant::now();
    tokio::time::sleep_until((killed + AWAY).into()).await;
    programs.restart(victim).await;
    let records = crowd.records().await;
    eprintln!("{victim:?} killed after {:?}: {:?}", killed - started, outcomes(&records));

    assert_allowed(&records);
    let audit = door.at_rest(&event, WITHIN).await;
    eprintln!("in order after {:?}", started.elapsed());
    assert_kept(&audit);
    assert_eq!(audit.sold, i64::from(CAPACITY), "every buyer repeated the request until it was answered");
    let kept = door.shop.check_kept(&records).await;
    assert!(kept.lost.is_empty() && kept.unreadable == 0, "{kept:?}");
    let charges = door.charges_by_key(&event).await;
    assert_eq!(charges.values().sum::<i64>(), i64::from(CAPACITY), "{charges:?}");
    assert!(charges.values().all(|&captures| captures <= 1), "{charges:?}");
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_service_has_as_many_worker_threads_as_it_was_given() {
    let mut counts = Vec::new();
    for threads in ["1", "40"] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = tokio::process::Command::new(testkit::binary("last-ticket"));
        command.args(["gateway", "--listen", "127.0.0.1:0"]).env("WORKER_THREADS", threads).current_dir(&dir);
        let mut gateway = testkit::Program::spawn("gateway", command).unwrap();
        gateway.ready(READY_WITHIN).await;
        counts.push(std::fs::read_dir(format!("/proc/{}/task", gateway.pid().unwrap())).unwrap().count());
    }
    // The log and the database have threads, too.
    assert!(counts[0] < 20 && counts[1] > 40, "{counts:?}");
}
