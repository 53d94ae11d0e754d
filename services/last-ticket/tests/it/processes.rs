//! Services in separate processes: embedded lock cluster members, wrong upstream URLs and worker threads.

use reqwest::Method;
use testkit::{DEADLINE, eventually};

use crate::support::client::{Reply, cart};
use crate::support::deployment::{Deployment, HOSTS, Topology};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_services_host_the_lock_cluster_and_a_rejected_member_stops_its_host() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    // This host has no `--lock-urls`, and is ready only if it can acquire locks.
    deployment.wait_ready(HOSTS[0]).await;
    eventually(DEADLINE, "the front door to know each host", async || {
        let nodes = deployment.api.get("/v1/topology").await.body["cluster"]["nodes"].take();
        (0..3).all(|at| nodes[at]["hosted_by"].is_string()).then_some(())
    })
    .await;

    deployment.kill(HOSTS[1]).await;
    let nodes = eventually(DEADLINE, "the front door to miss member 2", async || {
        let nodes = deployment.api.get("/v1/topology").await.body["cluster"]["nodes"].take();
        nodes[1]["status"].is_null().then_some(nodes)
    })
    .await;
    assert_eq!([0, 1, 2].map(|at| &nodes[at]["hosted_by"]), ["inventory-1", "billing-1", "checkout-1"]);
    assert_eq!(
        deployment.run_without_lock_data(2).await.code(),
        Some(1),
        "a refused member stops its service"
    );
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_front_door_is_not_ready_while_an_instance_has_a_wrong_url() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let (unused, billing) = (url(testkit::free_ports(1)[0]), url(deployment.api.ports().billing[0]));
    let right_and_billing = |right: u16| format!("{},{billing}", url(right));
    let ports = deployment.api.ports();
    let (half_inventory, half_checkout) =
        (right_and_billing(ports.inventory[0]), right_and_billing(ports.checkout[1]));
    let (is_billing, event) = (format!("{billing}: it is billing, so this URL is wrong"), "half-wrong");
    deployment.api.event(event, 100).await;
    for (case, (name, flag, wrong, why)) in [
        (("checkout", 2), "--inventory-urls", &half_inventory, is_billing.as_str()),
        (("boxoffice", 1), "--checkout-urls", &half_checkout, is_billing.as_str()),
        (("checkout", 2), "--inventory-urls", &unused, "it cannot reach inventory"),
        (("checkout", 2), "--inventory-urls", &billing, "it is billing"),
        (("billing", 2), "--gateway-urls", &unused, "it cannot reach gateway"),
        (("boxoffice", 1), "--checkout-urls", &billing, "it is billing, so this URL is wrong"),
    ]
    .into_iter()
    .enumerate()
    {
        deployment.restart_with(name, flag, wrong).await;
        // If one of the URLs is correct, every buyer gets a ticket, even before the first health check.
        let port = if name.0 == "checkout" {
            deployment.api.ports().checkout[1]
        } else {
            deployment.api.ports().front_door
        };
        for buyer in (0..8).filter(|_| wrong.contains(',')) {
            let buy = || {
                deployment.api.request_on(port, Method::POST, "/v1/purchases").header("idempotency-key", "k")
            };
            let order = cart(&format!("buyer-{case}-{buyer}"), "card_ok", &[event]);
            // The test has just restarted an instance, which may still lack its lock session.
            let is_provoked = |reply: &Reply| {
                reply.status == 202 || matches!(reply.slug(), "lock-unavailable" | "purchase-in-progress")
            };
            testkit::retry_provoked(buy().json(&order), is_provoked).await.is(201);
        }
        eventually(DEADLINE, why, async || {
            let answer = deployment.api.get("/readyz").await;
            (answer.status == 503 && answer.body["checks"]["suite"]["detail"].as_str()?.contains(why))
                .then_some(())
        })
        .await;
        deployment.kill(name).await;
        deployment.restart(name).await;
        deployment.wait_ready(("boxoffice", 1)).await;
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_service_has_as_many_worker_threads_as_it_was_given() {
    let mut counts = Vec::new();
    for threads in ["1", "40"] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = testkit::command(testkit::binary("last-ticket"));
        command.args(["gateway", "--listen", "127.0.0.1:0"]).env("WORKER_THREADS", threads).current_dir(&dir);
        let mut gateway = testkit::Program::spawn("gateway", command).unwrap();
        gateway.ready(DEADLINE).await;
        counts.push(std::fs::read_dir(format!("/proc/{}/task", gateway.pid().unwrap())).unwrap().count());
    }
    // The log and the database have threads, too.
    assert!(counts[0] < 20, "{counts:?}");
    assert!(counts[1] > 40, "{counts:?}");
}
