//! Runs the programs in `examples/` unchanged.
//!
//! Each example is included as a module, and the tests call its `run` function with their own directories and
//! ports.

use testkit::eventually;

use crate::cluster::{BEFORE_EXPIRY, Cluster, Counts};

#[path = "../../examples/client.rs"]
#[expect(dead_code, reason = "its main is not called")]
mod client;
#[path = "../../examples/lone_node.rs"]
#[expect(dead_code, reason = "its main is not called")]
mod lone_node;
#[path = "../../examples/three_in_one_process.rs"]
#[expect(dead_code, reason = "its main is not called")]
mod three_in_one_process;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lone_node_continues_its_tokens_after_a_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");

    let first_token = lone_node::run(dir.path()).await.expect("the example succeeds");
    let second_token = lone_node::run(dir.path()).await.expect("the second run succeeds");

    assert!(second_token > first_token);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_in_one_process_survive_a_failover() {
    let dir = tempfile::tempdir().expect("a temporary directory");

    let (token_before, token_after) =
        three_in_one_process::run(&testkit::lock_members(3), dir.path()).await.expect("the example succeeds");

    assert!(token_after > token_before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_works_while_it_holds_the_lock_and_leaves_nothing() {
    let cluster = Cluster::start(3).await;

    let outcome = client::run(cluster.urls().into_iter()).await.expect("the example succeeds");

    assert_eq!(outcome, "done");
    eventually(BEFORE_EXPIRY, "no session", async || (cluster.counts().await == Counts::ZERO).then_some(()))
        .await;
}
