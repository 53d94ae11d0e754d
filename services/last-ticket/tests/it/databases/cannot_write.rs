//! While its databases reject writes, the shop is not ready, and rejects purchases.
//!
//! On a PostgreSQL standby, a read-only server or a full disk, buyers are told that nothing was done. If the
//! database files were deleted, they are told that the outcome is unknown.

use std::assert_matches;
use std::path::Path;
use std::process::Stdio;

use reqwest::Method;
use testkit::{DEADLINE, Program, eventually};
use ticketing_types::EventId;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::support::client::{BEFORE_HOLDS_EXPIRE, assert_audit_passes, cart, send_retrying};
use crate::support::{AllInOne, ApiClient, Reply, free_ports, program};

async fn buy(api: &ApiClient, event: &EventId, buyer: &str, strategy: &str) -> Reply {
    let order = cart(buyer, "card_ok", &[event.as_str()]);
    send_retrying(api.purchase(buyer, &order).header("lock-strategy", strategy)).await
}

/// Waits until `/readyz` returns `status` on the box office and every instance.
async fn wait_for_readyz(api: &ApiClient, status: u16) {
    let ports = api.ports();
    let all_ports =
        [&ports.checkout[..], &ports.inventory, &ports.billing, &[ports.gateway, ports.box_office]].concat();
    for port in all_ports {
        eventually(DEADLINE, &format!("{status} from /readyz on port {port}"), async || {
            let reply = send_retrying(api.request_on(port, Method::GET, "/readyz")).await;
            (reply.status == status).then_some(())
        })
        .await;
    }
}

/// Checks that the shop sells one ticket before `block_writes`, none until `allow_writes`, and then one to
/// each rejected buyer.
async fn assert_sales_pause(
    api: &ApiClient,
    name: &str,
    strategies: &[&str],
    block_writes: impl AsyncFnOnce(),
    allow_writes: impl AsyncFnOnce(),
) {
    let event = api.event(name, 10).await;
    buy(api, &event, name, "raft").await.is(201);
    api.settled_audit_within(&event, BEFORE_HOLDS_EXPIRE).await;

    // Each strategy's buyer is rejected, but reads still work.
    block_writes().await;
    wait_for_readyz(api, 503).await;
    for strategy in strategies {
        let reply =
            buy(api, &event, &format!("{name}-{strategy}"), strategy).await.problem(503, "database-busy");
        assert!(reply.body["detail"].as_str().unwrap().ends_with("nothing was done"), "{}", reply.body);
    }
    assert_eq!(api.get(&format!("/v1/events/{event}")).await.is(200).body["available"], 9);

    // The same buyers retry with the same keys.
    allow_writes().await;
    wait_for_readyz(api, 200).await;
    for strategy in strategies {
        buy(api, &event, &format!("{name}-{strategy}"), strategy).await.is(201);
    }
    let audit = api.settled_audit_within(&event, BEFORE_HOLDS_EXPIRE).await;
    assert_audit_passes(&audit);
    assert_eq!(audit.sold, 1 + strategies.len() as i64);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn on_a_standby_and_on_a_read_only_server_nothing_is_done_and_no_part_is_ready() {
    let Some(db) = testkit::own_postgres().await else { return };
    let shop = AllInOne::in_database(db).await;
    let db = shop.db();
    let strategies = ["raft", "atomic", "row", "advisory"];

    let demote = async || db.become_standby().await;
    let promote = async || db.administer(&["select pg_promote()"]).await;
    assert_sales_pause(&shop.api, "standby", &strategies, demote, promote).await;

    let set_read_only = async |value: &str| {
        let set = format!("alter system set default_transaction_read_only = {value}");
        db.administer(&[&set, "select pg_reload_conf()"]).await;
    };
    assert_sales_pause(
        &shop.api,
        "read-only",
        &strategies,
        async || set_read_only("on").await,
        async || set_read_only("off").await,
    )
    .await;
    shop.stop().await;
}

/// Returns a command that mounts a 16 MiB tmpfs at `folder` (`$0`) in a private namespace, and runs `script`.
fn with_a_small_disk(folder: &Path, script: &str) -> Command {
    let mut command = testkit::command("unshare");
    let script = format!("mount -t tmpfs -o size=16m none \"$0\" && {script}");
    command.args(["--user", "--map-root-user", "--mount", "sh", "-c", &script]).arg(folder);
    command
}

/// Whether this system permits what [`with_a_small_disk`] does.
async fn can_mount(folder: &Path) -> bool {
    with_a_small_disk(folder, "true").output().await.is_ok_and(|output| output.status.success())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn on_a_full_disk_nothing_is_done_and_no_part_is_ready() {
    // Lock cluster members exit on a full disk, so their folders are linked to another file system.
    const START_SCRIPT: &str =
        r#"for n in 1 2 3; do mkdir "$0-$n"; ln -s "$0-$n" "$0/lock-node-$n"; done; exec "$@""#;
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let data_dir = dir.path().join("data");
    std::fs::create_dir(&data_dir).unwrap();
    if !can_mount(&data_dir).await {
        return testkit::skip_on_this_system("a namespace in which it can mount a file system");
    }

    let mut command = with_a_small_disk(&data_dir, START_SCRIPT);
    let shop_command = program::command(&data_dir, &ports);
    command
        .arg(shop_command.as_std().get_program())
        .args(shop_command.as_std().get_args())
        .env("RUST_LOG", "error");
    let mut shop = Program::spawn("last-ticket", command).unwrap();
    shop.ready(DEADLINE).await;

    // The mount exists only in the shop's namespace, so the test reaches it through `/proc`.
    let filler = format!("/proc/{}/root{}/filler", shop.pid().unwrap(), data_dir.display());
    let fill_disk = async || {
        // Repeat, because a readiness probe may have been using some space during the first attempt.
        for _ in 0..3 {
            let mut file = std::fs::File::options().create(true).append(true).open(&filler).unwrap();
            let error = std::io::copy(&mut std::io::repeat(1), &mut file).unwrap_err();
            assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
        }
    };
    let free_disk = async || std::fs::remove_file(&filler).unwrap();
    assert_sales_pause(&ApiClient::at(&ports), "full", &["raft", "atomic"], fill_disk, free_disk).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn startup_reports_insufficient_disk_space() {
    let mut cases = vec![assert_startup_logs(0, "the disk is full")];
    if testkit::is_thorough() {
        // This case takes seconds, because it waits for the startup warning.
        cases.push(assert_startup_logs(240, "the shop cannot sell yet"));
    }
    futures::future::join_all(cases).await;
}

/// Starts a shop with `free_kib` of disk space, and waits for a log line that contains `expected` and
/// mentions the disk.
async fn assert_startup_logs(free_kib: u32, expected: &str) {
    // Line by line: link the lock folders to another file system; run the shop (`$@`) once to create its
    // files; fill the disk except for `$ROOM` KiB, and run the shop again.
    const START_SCRIPT: &str = r#"for n in 1 2 3; do mkdir "$0-$n"; ln -s "$0-$n" "$0/lock-node-$n"; done
        mkfifo "$0-output"; "$@" >"$0-output" 2>/dev/null & exec 3<"$0-output"; read ready <&3; kill $!; wait
        head -c ${ROOM}K /dev/zero >"$0/room"; cat /dev/zero >"$0/filler" 2>/dev/null; rm "$0/room"; exec "$@""#;
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let data_dir = dir.path().join("data");
    std::fs::create_dir(&data_dir).unwrap();
    if !can_mount(&data_dir).await {
        return testkit::skip_on_this_system("a namespace in which it can mount a file system");
    }

    let mut command = with_a_small_disk(&data_dir, START_SCRIPT);
    let shop_command = program::command(&data_dir, &ports);
    command.arg(shop_command.as_std().get_program()).args(shop_command.as_std().get_args());
    command.env("ROOM", free_kib.to_string());
    let mut shop = command.stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();

    let mut stderr = BufReader::new(shop.stderr.take().unwrap());
    let mut log = String::new();
    while !log.contains(expected) {
        let bytes_read = timeout(DEADLINE, stderr.read_line(&mut log)).await;
        assert_matches!(bytes_read, Ok(Ok(1..)), "no {expected:?} in {log}");
    }
    assert!(log.lines().last().unwrap().contains("the disk"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_shop_whose_files_cannot_grow_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let _shop = program::start_with_file_size_limit(dir.path(), &ports).await;
    let event = api.event("limit", 1000).await;

    // Buy until a file reaches the size limit. That can interrupt a purchase after it has had an effect, once
    // for each of the four databases.
    let mut interrupted = 0;
    for buyer in 0..1000 {
        let reply = buy(&api, &event, &format!("buyer-{buyer}"), "atomic").await;
        match reply.status {
            201 => {}
            503 if reply.slug() == "database-busy" => break,
            _ => interrupted += 1,
        }
        assert!(interrupted <= 4, "no response says that nothing was done: {reply:?}");
    }

    eventually(DEADLINE, "not ready", async || (api.get("/readyz").await.status == 503).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_its_database_files_the_shop_sells_nothing_and_says_why() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);
    let _shop = program::start(dir.path(), &ports).await;
    let event = api.event("deleted", 10).await;
    buy(&api, &event, "before", "raft").await.is(201);

    // Delete the databases, but not the lock cluster's folders.
    for entry in dir.path().read_dir().unwrap() {
        let path = entry.unwrap().path();
        if path.is_file() {
            std::fs::remove_file(path).unwrap();
        }
    }

    wait_for_readyz(&api, 503).await;
    buy(&api, &event, "after", "raft").await.problem(503, "outcome-unknown");
    let checks = send_retrying(api.request_on(ports.checkout[0], Method::GET, "/readyz")).await.body;
    assert!(checks["checks"]["database"]["detail"].as_str().unwrap().contains("was deleted"), "{checks}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_shop_whose_folder_is_emptied_or_removed_exits_and_says_why() {
    for keeps_folder in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let ports = free_ports();
        let data_dir = dir.path().join("data");
        let log = dir.path().join("log");
        // The shell redirects the shop's stderr to the log file.
        let mut command = testkit::command("sh");
        let shop = program::command(&data_dir, &ports);
        command.args(["-c", r#"exec "$@" 2>"$0""#]).arg(&log);
        command.arg(shop.as_std().get_program()).args(shop.as_std().get_args());
        let mut shop = program::spawn(command, &ports).await;

        std::fs::remove_dir_all(&data_dir).unwrap();
        if keeps_folder {
            std::fs::create_dir(&data_dir).unwrap();
        }

        assert_eq!(shop.wait(DEADLINE).await.code(), Some(1));
        let log = std::fs::read_to_string(log).unwrap();
        assert!(log.lines().last().unwrap().contains("deleted, emptied or replaced"), "{log}");
    }
}
