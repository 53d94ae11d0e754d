//! Services as separate programs: their members of the lock cluster, and their threads.

use testkit::eventually;

use crate::support::program::READY_WITHIN;
use crate::support::programs::{HOSTS, Programs, Wiring};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_services_are_the_lock_cluster_and_none_runs_without_its_member() {
    let mut programs = Programs::start(Wiring::Embedded).await;
    // It has no --lock-urls, and is only ready if it can acquire locks.
    programs.wait_ready(HOSTS[0]).await;
    eventually(READY_WITHIN, "the front door to know each host", async || {
        let nodes = programs.door.get("/v1/topology").await.body["cluster"]["nodes"].take();
        (0..3).all(|at| nodes[at]["hosted_by"].is_string()).then_some(())
    })
    .await;

    programs.kill(HOSTS[1]).await;
    let nodes = eventually(READY_WITHIN, "the front door to miss member 2", async || {
        let nodes = programs.door.get("/v1/topology").await.body["cluster"]["nodes"].take();
        nodes[1]["status"].is_null().then_some(nodes)
    })
    .await;
    assert_eq!([0, 1, 2].map(|at| &nodes[at]["hosted_by"]), ["inventory-1", "billing-1", "checkout-1"]);
    assert_eq!(programs.run_without_lock_data(2).await.code(), Some(1), "a refused member stops its service");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_front_door_is_not_ready_while_an_instance_has_a_wrong_url() {
    let mut programs = Programs::start(Wiring::Embedded).await;
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let (unused, billing) = (url(testkit::free_ports(1)[0]), url(programs.door.ports().billing[0]));
    for (name, flag, wrong, why) in [
        (("checkout", 2), "--inventory-urls", &unused, "it cannot reach inventory"),
        (("checkout", 2), "--inventory-urls", &billing, "it is billing"),
        (("billing", 2), "--gateway-urls", &unused, "it cannot reach gateway"),
        (("boxoffice", 1), "--checkout-urls", &billing, "it is billing, so this URL is wrong"),
    ] {
        programs.restart_with(name, flag, wrong).await;
        eventually(READY_WITHIN, why, async || {
            let answer = programs.door.get("/readyz").await;
            (answer.status == 503 && answer.body["checks"]["suite"]["detail"].as_str()?.contains(why))
                .then_some(())
        })
        .await;
        programs.kill(name).await;
        programs.restart(name).await;
        programs.wait_ready(("boxoffice", 1)).await;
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
        gateway.ready(READY_WITHIN).await;
        counts.push(std::fs::read_dir(format!("/proc/{}/task", gateway.pid().unwrap())).unwrap().count());
    }
    // The log and the database have threads, too.
    assert!(counts[0] < 20 && counts[1] > 40, "{counts:?}");
}
