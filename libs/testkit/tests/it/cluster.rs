//! Tests of [`LockCluster`].

use std::sync::mpsc::{TryRecvError, channel};

use testkit::{LockCluster, blocking_command};

#[tokio::test]
async fn a_node_restarts_on_its_ports_while_another_thread_spawns_processes() {
    // Searching a long PATH delays each child's `exec`, so it holds its copies of the sockets for longer.
    let path = "/missing:".repeat(10_000) + "/usr/bin:/bin";
    let (running, is_running) = channel::<()>();
    let spawner = std::thread::spawn(move || {
        while is_running.try_recv() == Err(TryRecvError::Empty) {
            assert!(blocking_command("true").env("PATH", &path).status().unwrap().success());
        }
    });

    let mut cluster = LockCluster::start(1).await;
    for _ in 0..20 {
        cluster.stop(0).await;
        cluster.start_all().await;
        assert!(cluster.runs(0));
    }

    drop(running);
    spawner.join().unwrap();
    cluster.shutdown().await;
}
