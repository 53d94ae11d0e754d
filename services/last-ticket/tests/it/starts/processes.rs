//! Services in separate processes: embedded lock cluster members, wrong upstream URLs and worker threads.

use reqwest::Method;
use testkit::{DEADLINE, eventually};

use crate::support::client::{ApiClient, Reply, cart, local_url};
use crate::support::deployment::{Deployment, HOSTS, Topology};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_services_host_the_lock_cluster_and_a_rejected_member_stops_its_host() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    // This host has no `--lock-urls`, and is ready only if it can acquire locks.
    deployment.wait_ready(HOSTS[0]).await;
    eventually(DEADLINE, "the box office to know each host", async || {
        let nodes = deployment.api.get("/v1/topology").await.body["cluster"]["nodes"].take();
        (0..3).all(|index| nodes[index]["hosted_by"].is_string()).then_some(())
    })
    .await;

    // The box office remembers the host of a member that is down.
    deployment.kill(HOSTS[1]).await;
    let nodes = eventually(DEADLINE, "the box office to miss member 2", async || {
        let nodes = deployment.api.get("/v1/topology").await.body["cluster"]["nodes"].take();
        nodes[1]["status"].is_null().then_some(nodes)
    })
    .await;
    assert_eq!([0, 1, 2].map(|index| &nodes[index]["hosted_by"]), ["inventory-1", "billing-1", "checkout-1"]);

    let status = deployment.run_without_lock_data(2).await;
    assert_eq!(status.code(), Some(1), "a refused member stops its service");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_box_office_is_not_ready_while_an_instance_has_a_wrong_url() {
    let mut deployment = Deployment::start(Topology::Embedded).await;
    let ports = deployment.api.ports().clone();
    let unused = local_url(testkit::free_ports(1)[0]);
    let billing = local_url(ports.billing[0]);
    let inventory_and_billing = format!("{},{billing}", local_url(ports.inventory[0]));
    let checkout_and_billing = format!("{},{billing}", local_url(ports.checkout[1]));
    let wrong_service = format!("{billing}: it is billing, so this URL is wrong");
    let event = "half-wrong";
    deployment.api.event(event, 100).await;

    // Columns: process, flag, its wrong value, and the reason that the readiness check must give.
    let cases = [
        (("checkout", 2), "--inventory-urls", &inventory_and_billing, wrong_service.as_str()),
        (("boxoffice", 1), "--checkout-urls", &checkout_and_billing, wrong_service.as_str()),
        (("checkout", 2), "--inventory-urls", &unused, "it cannot reach inventory"),
        (("checkout", 2), "--inventory-urls", &billing, "it is billing"),
        (("billing", 2), "--gateway-urls", &unused, "it cannot reach gateway"),
        (("boxoffice", 1), "--checkout-urls", &billing, "it is billing, so this URL is wrong"),
    ];
    for (case, (process, flag, urls, reason)) in cases.into_iter().enumerate() {
        deployment.restart_with(process, flag, urls).await;

        // If one of the URLs is correct, every buyer gets a ticket, even before the first health check.
        let has_correct_url = urls.contains(',');
        if has_correct_url {
            let (service, _) = process;
            let port = if service == "checkout" { ports.checkout[1] } else { ports.box_office };
            for buyer in 0..8 {
                buy_after_restart(&deployment.api, port, &format!("buyer-{case}-{buyer}"), event).await;
            }
        }

        eventually(DEADLINE, reason, async || {
            let readiness = deployment.api.get("/readyz").await;
            let detail = readiness.body["checks"]["suite"]["detail"].as_str()?;
            (readiness.status == 503 && detail.contains(reason)).then_some(())
        })
        .await;

        // Restore the correct URLs.
        deployment.kill(process).await;
        deployment.restart(process).await;
        deployment.wait_ready(("boxoffice", 1)).await;
    }
}

/// Buys a ticket on `port`, with retries, because a restarted instance may still lack its lock session.
async fn buy_after_restart(api: &ApiClient, port: u16, buyer: &str, event: &str) {
    let order = cart(buyer, "card_ok", &[event]);
    let request = api.request_on(port, Method::POST, "/v1/purchases").header("idempotency-key", "k");
    let is_provoked = |reply: &Reply| {
        reply.status == 202 || matches!(reply.slug(), "lock-unavailable" | "purchase-in-progress")
    };
    testkit::retry_provoked(request.json(&order), is_provoked).await.is(201);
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

        let threads_dir = format!("/proc/{}/task", gateway.pid().unwrap());
        counts.push(std::fs::read_dir(threads_dir).unwrap().count());
    }

    // The log and the database have threads, too.
    assert!(counts[0] < 20, "{counts:?}");
    assert!(counts[1] > 40, "{counts:?}");
}
