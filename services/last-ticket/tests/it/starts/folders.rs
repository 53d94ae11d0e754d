//! Starting the shop on a data folder that is damaged, half-created or in use. Some tests also run the
//! repair that the error suggests.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use last_ticket::Ports;
use lock_node::{Node, NodeConfig};
use ticketing_types::EventId;

use super::{buy, startup_error};
use crate::support::client::assert_audit_passes;
use crate::support::program;
use crate::support::{ApiClient, free_ports};

/// The user and group id of `nobody`.
const NOBODY: u32 = 65534;

/// Runs a script in `dir`, which must succeed.
async fn shell(script: &str, dir: &Path) {
    let status = testkit::command("sh").args(["-ec", script]).current_dir(dir).status().await.unwrap();
    assert!(status.success(), "{script}");
}

/// Starts a shop, sells one ticket of a new event, and kills the shop.
async fn sell_one(dir: &Path, ports: &Ports) {
    let api = ApiClient::at(ports);
    let mut shop = program::start(dir, ports).await;
    let event = api.event("gala", 10).await;
    buy(&api, "ana").await;
    api.settled_audit(&event).await;
    shop.kill().await;
}

/// Creates the data folder of a member that started without its peers, and so never joined a cluster.
async fn start_alone(id: u64, dir: &Path) {
    let member = format!("{id}=127.0.0.1:0,127.0.0.1:0").parse().unwrap();
    let config = NodeConfig::member(id, &[member], dir.join(format!("lock-node-{id}"))).unwrap();
    Node::start(NodeConfig { bootstrap: false, ..config }).await.unwrap().shutdown().await;
}

/// Runs the command that the error suggests, and checks that the shop then sells and still has the earlier
/// sale.
async fn follow_advice(error: &str, dir: &Path, ports: &Ports) {
    let command = error.lines().find(|line| line.trim().starts_with("rm ")).expect(error);
    shell(command, dir.parent().unwrap()).await;
    let api = ApiClient::at(ports);
    let mut shop = program::start(dir, ports).await;
    buy(&api, "ben").await;
    let audit = api.settled_audit(&EventId::parse("gala").unwrap()).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 2);
    assert_eq!(audit.charged, 2);
    shop.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_lost_lock_folder_is_named_and_the_advice_works() {
    let temp = tempfile::tempdir().unwrap();
    let ports = free_ports();

    // The suggested command must quote this name correctly.
    let dir = temp.path().join("ana's shop");
    sell_one(&dir, &ports).await;
    shell("mkdir ../copy; cp -R lock-node-* ../copy", &dir).await;
    let mut error = String::new();

    // Each case is a command that damages a fresh copy, and a part of the expected error.
    for (damage, problem) in [
        ("rm -r lock-node-2 lock-node-3", "lock-node-3 is missing"),
        ("rm -r lock-node-1 lock-node-2", "lock-node-2 is missing"),
        ("rm -r lock-node-3/*", "lock-node-3 is missing or empty"),
        ("rm -r lock-node-2/log", "lock-node-2 has lost"),
        ("rm lock-node-?/log/*.wal", "lock-node-1 has lost"),
        ("rm lock-node-2/identity", "lock-node-2 has lost"),
        (
            "sed 's/^cluster ......../cluster 00000000/' ../copy/lock-node-3/identity >lock-node-3/identity",
            "lock-node-3 is from another shop",
        ),
        ("echo nonsense >lock-node-2/identity", "its identity is damaged"),
        ("echo nonsense >lock-node-3/snapshots/snapshot", "its files are damaged"),
        ("touch lock-node-1/older-copy-may-repeat-fencing-tokens", "an older copy"),
        ("rm -r lock-node-1", "lock-node-1 is missing"),
    ] {
        shell(&format!("rm -rf lock-node-*; cp -R ../copy/* .; {damage}"), &dir).await;
        error = startup_error(&mut program::command(&dir, &ports)).await;
        assert!(error.contains(problem), "{damage}: {error}");
        assert!(error.contains("rm -rf"), "{damage}: {error}");
        assert!(!error.contains("lockctl members"), "{damage}: {error}");
    }

    assert!(!dir.join("lock-node-1").exists(), "the folder can be put back");
    follow_advice(&error, &dir, &ports).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_backup_that_was_copied_over_a_longer_log_is_rejected_and_the_advice_works() {
    let temp = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let dir = temp.path().join("shop");
    sell_one(&dir, &ports).await;
    shell("cp -R shop backup", temp.path()).await;

    // Grow the Raft log until it has a file that the backup lacks.
    let mut shop = program::start(&dir, &ports).await;
    let urls = ports.lock_clients.map(|port| format!("http://127.0.0.1:{port}"));
    let client = lock_client::LockClient::connect(lock_client::ClientConfig::new(urls)).await.unwrap();
    testkit::eventually(testkit::DEADLINE, "a second file of the log", async || {
        let long_names = |batch| Vec::from_iter((0..16).map(|name| format!("{batch}/{name:0250}")));
        let write = async |batch| client.acquire(&long_names(batch), std::time::Duration::ZERO).await;
        futures::future::join_all((0..50).map(write)).await;
        // Two log files, plus the folder's `LOCK` file.
        (fs::read_dir(dir.join("lock-node-1/log")).unwrap().count() > 2).then_some(())
    })
    .await;
    shop.kill().await;

    shell("cp -R backup/. shop", temp.path()).await;
    let error = startup_error(&mut program::command(&dir, &ports)).await;
    assert!(error.contains("a backup was copied over newer ones"), "{error}");
    follow_advice(&error, &dir, &ports).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_manuals_commands_back_up_and_restore_a_shop() {
    let manual =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations.md")).unwrap();
    // The manual tags the two code blocks that this test runs with `sh by=` and this file's path.
    let blocks = manual.split("```").filter_map(|block| block.strip_prefix(concat!("sh by=", file!())));
    let [back_up, restore] = Vec::from_iter(blocks)[..] else { panic!("the manual has two blocks") };
    let temp = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let dir = temp.path().join(".last-ticket");
    let api = ApiClient::at(&ports);
    sell_one(&dir, &ports).await;

    // An interrupted backup leaves an empty folder, which must not replace the data.
    shell(&format!("mkdir backup; if {restore} then exit 1; fi; rmdir backup"), temp.path()).await;

    // The restore discards the sale made after the backup, so all passes end with two sales.
    let restore_without_data = format!("rm -r .last-ticket before-restore{restore}");
    for (commands, buyer) in [(back_up, "is-forgotten"), (restore, "ben"), (&restore_without_data, "cleo")] {
        shell(commands, temp.path()).await;
        let mut shop = program::start(&dir, &ports).await;
        buy(&api, buyer).await;
        let audit = api.settled_audit(&EventId::parse("gala").unwrap()).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, 2);
        assert_eq!(audit.charged, 2);
        assert_eq!(dir.metadata().unwrap().mode() & 0o777, 0o700, "only its owner may read the data");
        shop.kill().await;
    }
}

#[tokio::test]
async fn the_shop_does_not_advise_to_delete_the_lock_folders_of_a_newer_version() {
    let dir = tempfile::tempdir().unwrap();
    shell("mkdir lock-node-1; echo lock-node 99 >lock-node-1/identity", dir.path()).await;
    let error = startup_error(&mut program::command(dir.path(), &free_ports())).await;
    assert!(error.contains("start that version"), "{error}");
    assert!(!error.contains("rm -rf"), "{error}");
}

/// An earlier release replaced a deleted lock folder with a new one at startup, so users may have these.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_lock_folder_that_was_replaced_by_a_new_one_is_rejected_and_the_advice_works() {
    let temp = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let dir = temp.path().join("shop");
    sell_one(&dir, &ports).await;
    let mut error = String::new();
    for id in [3, 1] {
        fs::remove_dir_all(dir.join(format!("lock-node-{id}"))).unwrap();
        start_alone(id, &dir).await;
        error = startup_error(&mut program::command(&dir, &ports)).await;
    }
    follow_advice(&error, &dir, &ports).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_first_start_that_was_killed_is_finished_by_the_next() {
    let dir = tempfile::tempdir().unwrap();
    // The kill left one member without a cluster, an empty secret, and a half-written identity file.
    start_alone(1, dir.path()).await;
    shell("touch peer-secret; mkdir lock-node-2; touch lock-node-2/identity.new", dir.path()).await;
    sell_one(dir.path(), &free_ports()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_shop_in_the_same_folder_is_rejected_and_the_first_continues() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let mut first = program::start(dir.path(), &ports).await;

    for ports in [free_ports(), ports] {
        let error = startup_error(&mut program::command(dir.path(), &ports)).await;
        assert!(error.contains("another shop is using the data folder"), "{error}");
        assert!(error.contains("--data-dir"), "{error}");
    }

    api.event("gala", 1).await;
    buy(&api, "ana").await;
    first.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_database_file_that_cannot_be_written_is_named() {
    let temp = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let dir = temp.path().join("shop");
    sell_one(&dir, &ports).await;

    let mut start = program::command(&dir, &ports);
    if fs::metadata(&dir).unwrap().uid() == 0 {
        // Root can write to any file, so run as `nobody`. Copy the program, because that user may lack access
        // to the build folder.
        let copy = temp.path().join("last-ticket");
        shell(&format!("cp '{}' . && chmod -R a+rwX .", env!("CARGO_BIN_EXE_last-ticket")), temp.path())
            .await;
        let as_root = std::mem::replace(&mut start, testkit::command(copy));
        start.args(as_root.as_std().get_args()).uid(NOBODY).gid(NOBODY);
    }

    shell("chmod 444 inventory.db", &dir).await;
    let error = startup_error(&mut start).await;
    assert!(error.contains("cannot write to"), "{error}");
    assert!(error.contains("inventory.db"), "{error}");
}
