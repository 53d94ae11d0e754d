//! More buyers come than the queues of the shop can take, while a request at a breakpoint holds their lock.

use std::collections::BTreeSet;

use reqwest::Method;
use testkit::{DEADLINE, StallWatch, eventually, send, send_retrying};
use tokio::task::JoinSet;

use crate::support::client::{LASTING_SESSIONS, LOCK_WAIT, assert_kept, cart, on};
use crate::support::deployment::{Programs, Wiring};
use crate::support::console::Started;
use crate::support::{Door, Reply, free_ports, program};

const SEATS: u32 = 10;
/// Each of the two instances of checkout lets 32 begin, and 1,024 wait.
const BEGUN: u64 = 64;
const BUYERS: u64 = 2200;
/// macOS keeps only 128 new connections waiting.
const CONNECTING_MAX: u64 = 100;
/// On a busy machine, the holder must lose neither her lock nor her purchase, which recovery would take over.
const LONG_LIMITS: [(&str, &str); 3] =
    [("LOCK_WAIT_MS", "60000"), ("SESSION_TTL_MS", "60000"), ("RECOVERY_STALE_MS", "60000")];

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rest_of_the_shop_answers_while_the_queues_are_full() {
    testkit::allow_many_files();
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let mut command = program::command(dir.path(), &ports);
    let mut shop = Started::as_it_is(command.envs(LONG_LIMITS).env("RUST_LOG", "warn")).await;
    let door = &Door::at(&ports);
    let gala = door.event("gala", SEATS).await;
    door.event("opera", SEATS).await;
    let buying = |buyer, event| door.purchase("k", &cart(buyer, "card_ok", &[event]));
    let watch = StallWatch::start();
    let early = send_retrying(buying("early", "gala")).await.is(201);
    let term_before = term(door).await;

    let stop = door.breakpoint("inventory.critical-section").await;
    let holder = tokio::spawn(send_retrying(stop.holds(buying("holder", "gala"))));
    stop.reached_by(1).await;
    let (mut answers, waiting) = fill_queues(door).await;

    for path in ["/", "/healthz", "/readyz", "/v1/events/gala", "/v1/audit/gala"] {
        door.get(path).await.is(200);
    }
    assert_eq!(send_retrying(buying("early", "gala")).await.text, early.text);
    let other = send_retrying(buying("other", "opera")).await.is(201);
    assert_eq!(door.cancel(&other.body["id"]).await.state(), "cancelled");

    stop.release().await;
    holder.await.unwrap().is(201);
    answers.extend(waiting.join_all().await);
    let audit = door.at_rest(&gala).await;
    assert_kept(&audit);
    assert_eq!(audit.sold, i64::from(SEATS));

    let refused = answers.iter().filter(|reply| reply.slug() == "overloaded").count() as u64;
    let refusing = [&ports.checkout[..], &[ports.front_door]].concat();
    assert_eq!(sum_of(door, &refusing, "buyers_refused_total").await, refused);
    // On a slow machine, the breakpoint can outlast the first buyers' wait for its lock.
    let has_had_turn =
        |reply: &&Reply| matches!(reply.outcome(), (201 | 202 | 409, _) | (503, "lock-wait-timeout"));
    let served = answers.iter().filter(has_had_turn).count() as u64;
    let elections = term(door).await - term_before;
    if elections > 0 || served + refused < BUYERS {
        let outcomes: BTreeSet<_> = answers.iter().map(Reply::outcome).collect();
        let failure = format!("{elections} elections, {served} served, {refused} refused: {outcomes:?}");
        assert!(watch.excuses(&failure), "{failure}");
    } else {
        assert!((1000..=BEGUN + 2048).contains(&served), "{served} buyers were served");
        let log = shop.warnings_until("requests were rejected with 503").await;
        assert!(!log.contains("ERROR"), "{log}");
    }
    shop.kill().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn far_members_and_a_paused_holder_keep_out_no_buyer_of_another_event() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let shop = Started::as_it_is(program::command(dir.path(), &ports).envs(LONG_LIMITS)).await;
    let door = &Door::at(&ports);
    door.event("gala", SEATS).await;
    door.event("opera", SEATS).await;
    door.arm("raft.round-trip", "delay=150ms").await;
    let buying = |buyer: &str, event| door.purchase("k", &cart(buyer, "card_ok", &[event]));
    let stop = door.breakpoint("inventory.critical-section").await;
    let mut open = JoinSet::new();
    open.spawn(send_retrying(stop.holds(buying("holder", "gala"))));
    stop.reached_by(1).await;
    for fan in 0..CONNECTING_MAX {
        open.spawn(send_retrying(buying(&format!("fan-{fan}"), "gala")));
    }
    let has_queue = async || sum_of(door, &ports.checkout, "buyers_waiting").await > 0;
    eventually(DEADLINE, "a queue", async || has_queue().await.then_some(())).await;

    send_retrying(buying("other", "opera")).await.is(201);
    assert!(has_queue().await);
    open.shutdown().await;
    shop.kill().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_queue_of_an_instance_that_shuts_down_moves_to_the_other_one() {
    let mut shop = Programs::start_with(Wiring::Any, None, &[("LOCK_WAIT_MS", "60000")]).await;
    let door = &shop.door.clone();
    let checkouts = door.ports().checkout;
    let gala = door.event("gala", SEATS).await;
    let mut config = lock_client::ClientConfig::new(door.ports().lock_clients.map(on));
    config.ttl = LASTING_SESSIONS;
    let holder = lock_client::LockClient::connect(config).await.unwrap();
    let grant = holder.acquire(&["event/gala".to_owned()], LOCK_WAIT).await.unwrap();
    let buying = |fan| send(door.purchase("k", &cart(&format!("fan-{fan}"), "card_ok", &["gala"])));
    let open: JoinSet<_> = (0..CONNECTING_MAX).map(buying).collect();
    let has_queue = async || (sum_of(door, &checkouts[1..], "buyers_waiting").await > 0).then_some(());
    eventually(DEADLINE, "a queue in the second instance", has_queue).await;

    assert!(shop.terminate(("checkout", 2)).await.success());
    grant.release().await.unwrap();
    for reply in open.join_all().await {
        assert_ne!(reply.slug(), "overloaded", "{}", reply.text);
    }
    assert_kept(&door.at_rest(&gala).await);
    holder.close().await;
}

/// Sends all buyers. Returns the answers so far, and the requests that are still open.
async fn fill_queues(door: &Door) -> (Vec<Reply>, JoinSet<Reply>) {
    let mut answers = Vec::new();
    let mut open = JoinSet::new();
    for sent in 1..=BUYERS {
        open.spawn(send(door.purchase("k", &cart(&format!("fan-{sent}"), "card_ok", &["gala"]))));
        if sent % CONNECTING_MAX == 0 {
            eventually(DEADLINE, "the buyers to arrive", async || {
                answers.extend(std::iter::from_fn(|| open.try_join_next()).map(Result::unwrap));
                (BEGUN + sum_of(door, &door.ports().checkout, "buyers_waiting").await >= open.len() as u64)
                    .then_some(())
            })
            .await;
        }
    }
    (answers, open)
}

/// Returns the sum of a metric over the instances with these ports.
async fn sum_of(door: &Door, ports: &[u16], metric: &str) -> u64 {
    let mut sum = 0;
    for &port in ports {
        let text = send(door.request_on(port, Method::GET, "/metrics")).await.text;
        let line = text.lines().find(|line| line.starts_with(metric)).unwrap();
        sum += line.rsplit(' ').next().unwrap().parse::<u64>().unwrap();
    }
    sum
}

async fn term(door: &Door) -> u64 {
    door.get("/v1/cluster").await.is(200).body["term"].as_u64().unwrap()
}
