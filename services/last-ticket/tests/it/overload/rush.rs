//! Overload: buyers fill the admission queues while their event's lock is held.

use std::collections::BTreeSet;

use reqwest::Method;
use testkit::{DEADLINE, StallWatch, eventually, send, send_retrying};
use tokio::task::JoinSet;

use crate::support::client::{LOCK_WAIT, LONG_SESSION_TTL, assert_audit_passes, cart, local_url};
use crate::support::console::ShopConsole;
use crate::support::deployment::{Deployment, Topology};
use crate::support::{ApiClient, Reply, free_ports, program};

const SEATS: u32 = 10;
/// Each of the two checkout instances admits 32 purchases at a time.
const ADMITTED: u64 = 2 * 32;
/// Each instance queues 1,024 more.
const QUEUED_MAX: u64 = 2 * 1024;
/// More buyers than can be admitted or queued, so that some are rejected.
const BUYERS: u64 = 2200;
/// How many buyers connect at once. This stays below macOS's listen backlog of 128.
const CONNECTING_MAX: u64 = 100;
/// Long enough that, on a busy machine, the holder's lock does not expire and recovery does not take over.
const LONG_TIMEOUTS: [(&str, &str); 3] =
    [("LOCK_WAIT_MS", "60000"), ("SESSION_TTL_MS", "60000"), ("RECOVERY_STALE_MS", "60000")];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_rest_of_the_shop_responds_while_the_queues_are_full() {
    testkit::allow_many_files();
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    let mut shop = ShopConsole::start(command.envs(LONG_TIMEOUTS).env("RUST_LOG", "warn")).await;
    let api = &ApiClient::at(&ports);
    let gala = api.event("gala", SEATS).await;
    api.event("opera", SEATS).await;
    let purchase = |buyer, event| api.purchase("k", &cart(buyer, "card_ok", &[event]));
    let watch = StallWatch::start();
    let early = send_retrying(purchase("early", "gala")).await.is(201);
    let term_before = raft_term(api).await;

    // Pause one buyer who holds the lock, so that all others queue up.
    let breakpoint = api.breakpoint("inventory.critical-section").await;
    let holder = tokio::spawn(send_retrying(breakpoint.holds(purchase("holder", "gala"))));
    breakpoint.reached_by(1).await;
    let (mut replies, waiting) = fill_queues(api).await;

    // Reads, replays and other events still work.
    for path in ["/", "/healthz", "/readyz", "/v1/events/gala", "/v1/audit/gala"] {
        api.get(path).await.is(200);
    }
    assert_eq!(send_retrying(purchase("early", "gala")).await.text, early.text);
    let other = send_retrying(purchase("other", "opera")).await.is(201);
    assert_eq!(api.cancel(&other.body["id"]).await.state(), "cancelled");

    // Let the queues drain.
    breakpoint.release().await;
    holder.await.unwrap().is(201);
    replies.extend(waiting.join_all().await);
    let audit = api.settled_audit(&gala).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, i64::from(SEATS));

    // The metrics count every rejection.
    let rejected = replies.iter().filter(|reply| reply.slug() == "overloaded").count() as u64;
    let shedding_ports = [&ports.checkout[..], &[ports.box_office]].concat();
    assert_eq!(sum_metric(api, &shedding_ports, "buyers_refused_total").await, rejected);

    // On a slow machine, the first buyers' lock waits can time out before the breakpoint is released.
    let was_admitted =
        |reply: &&Reply| matches!(reply.outcome(), (201 | 202 | 409, _) | (503, "lock-wait-timeout"));
    let served = replies.iter().filter(was_admitted).count() as u64;
    let elections = raft_term(api).await - term_before;
    if elections > 0 || served + rejected < BUYERS {
        // Only a stall of the test machine may cause an election, or any other response.
        let outcomes: BTreeSet<_> = replies.iter().map(Reply::outcome).collect();
        let failure = format!("{elections} elections, {served} served, {rejected} refused: {outcomes:?}");
        assert!(watch.excuses(&failure), "{failure}");
    } else {
        assert!((1000..=ADMITTED + QUEUED_MAX).contains(&served), "{served} buyers were served");
        let log = shop.read_log_until("requests were rejected with 503").await;
        assert!(!log.contains("ERROR"), "{log}");
    }
    shop.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn distant_members_and_a_paused_holder_do_not_block_other_events() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let shop = ShopConsole::start(program::command(dir.path(), &ports).envs(LONG_TIMEOUTS)).await;
    let api = &ApiClient::at(&ports);
    api.event("gala", SEATS).await;
    api.event("opera", SEATS).await;
    api.arm("raft.round-trip", "delay=150ms").await;
    let purchase = |buyer: &str, event| api.purchase("k", &cart(buyer, "card_ok", &[event]));

    // Build a queue for `gala` behind a paused lock holder.
    let breakpoint = api.breakpoint("inventory.critical-section").await;
    let mut in_flight = JoinSet::new();
    in_flight.spawn(send_retrying(breakpoint.holds(purchase("holder", "gala"))));
    breakpoint.reached_by(1).await;
    for fan in 0..CONNECTING_MAX {
        in_flight.spawn(send_retrying(purchase(&format!("fan-{fan}"), "gala")));
    }
    let has_queue = async || sum_metric(api, &ports.checkout, "buyers_waiting").await > 0;
    eventually(DEADLINE, "a queue", async || has_queue().await.then_some(())).await;

    send_retrying(purchase("other", "opera")).await.is(201);
    assert!(has_queue().await);
    in_flight.shutdown().await;
    shop.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_queue_of_an_instance_that_shuts_down_moves_to_the_other_one() {
    let mut shop = Deployment::start_with(Topology::Balanced, None, &[("LOCK_WAIT_MS", "60000")]).await;
    let api = &shop.api.clone();
    let checkouts = api.ports().checkout;
    let gala = api.event("gala", SEATS).await;

    // Hold the event's lock, so that the buyers queue up.
    let mut config = lock_client::ClientConfig::new(api.ports().lock_clients.map(local_url));
    config.ttl = LONG_SESSION_TTL;
    let holder = lock_client::LockClient::connect(config).await.unwrap();
    let grant = holder.acquire(&["event/gala".to_owned()], LOCK_WAIT).await.unwrap();
    let purchase = |fan| send(api.purchase("k", &cart(&format!("fan-{fan}"), "card_ok", &["gala"])));
    let in_flight: JoinSet<_> = (0..CONNECTING_MAX).map(purchase).collect();
    let has_queue = async || (sum_metric(api, &checkouts[1..], "buyers_waiting").await > 0).then_some(());
    eventually(DEADLINE, "a queue in the second instance", has_queue).await;

    assert!(shop.terminate(("checkout", 2)).await.success());
    grant.release().await.unwrap();
    for reply in in_flight.join_all().await {
        assert_ne!(reply.slug(), "overloaded", "{}", reply.text);
    }
    assert_audit_passes(&api.settled_audit(&gala).await);
    holder.close().await;
}

/// Sends all buyers. Returns the responses so far, and the requests still in flight.
async fn fill_queues(api: &ApiClient) -> (Vec<Reply>, JoinSet<Reply>) {
    let mut replies = Vec::new();
    let mut in_flight = JoinSet::new();
    for sent in 1..=BUYERS {
        in_flight.spawn(send(api.purchase("k", &cart(&format!("fan-{sent}"), "card_ok", &["gala"]))));
        if sent % CONNECTING_MAX == 0 {
            eventually(DEADLINE, "the buyers to arrive", async || {
                while let Some(result) = in_flight.try_join_next() {
                    replies.push(result.unwrap());
                }
                let queued = sum_metric(api, &api.ports().checkout, "buyers_waiting").await;
                let all_arrived = ADMITTED + queued >= in_flight.len() as u64;
                all_arrived.then_some(())
            })
            .await;
        }
    }
    (replies, in_flight)
}

/// Returns the sum of a metric over the instances with these ports.
async fn sum_metric(api: &ApiClient, ports: &[u16], metric: &str) -> u64 {
    let mut sum = 0;
    for &port in ports {
        let text = send(api.request_on(port, Method::GET, "/metrics")).await.text;
        let line = text.lines().find(|line| line.starts_with(metric)).unwrap();
        sum += line.rsplit(' ').next().unwrap().parse::<u64>().unwrap();
    }
    sum
}

async fn raft_term(api: &ApiClient) -> u64 {
    api.get("/v1/cluster").await.is(200).body["term"].as_u64().unwrap()
}
