//! The `leader-fails` experiment, which partitions the lock cluster's leader during a sale. Also tests a
//! comparison's terminal output.

use std::process::Stdio;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::Request;
use buyers::Shop;
use loadtest::target::Target;
use serde_json::{Value, json};
use testkit::{DEADLINE, end_of, eventually};

use crate::proxy::forward;
use crate::toy::{Defect, ToyShop};
use crate::{command, exit, has_phrase, has_row, loadtest, read_report, spawn_server};

const SHORT_TTL: Duration = Duration::from_secs(1);

/// Starts a real shop. Returns it, and the arguments that run the experiment against it.
async fn start_shop() -> (Target, String) {
    let target = crate::real_shop().await;
    let args = format!("compare --experiments leader-fails --target {}", target.shop.base());
    (target, args)
}

/// Whether fault injection has cut a lock cluster member off from its peers.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Network {
    Partitioned,
    Connected,
}

/// Polls the shop's list of faults until it shows the `expected` state.
async fn wait_for_network(shop: &Shop, expected: Network) {
    eventually(DEADLINE, &format!("the network is {expected:?}"), async || {
        let response = shop.http().get(format!("{}/v1/faults", shop.base())).send().await.ok()?;
        let faults: Value = response.json().await.ok()?;
        // The list is incomplete while an instance is unreachable.
        if faults["unreachable"] != json!([]) {
            return None;
        }

        let is_partition =
            |fault: &Value| fault["point"].as_str().unwrap().starts_with("raft.peer/") && fault["armed"] != 0;
        let is_partitioned = faults["points"].as_array()?.iter().any(is_partition);
        let actual = if is_partitioned { Network::Partitioned } else { Network::Connected };
        (actual == expected).then_some(())
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_sale_and_a_held_lock_survive_an_election_and_the_old_leader_is_reconnected() {
    let target = crate::real_shop().await;
    let args =
        format!("compare --experiments leader-fails --target {}", late_topology_proxy(&target.shop).await);
    let dir = tempfile::tempdir().unwrap();
    // These buyers must wait for an election, so `--max-p99-ms 1` is not missed, but untested.
    let output = testkit::repeat_until("the holder's session outlasts the election", async || {
        let (status, output) = loadtest(&format!("{args} --max-p99-ms 1"), dir.path()).await;
        assert_eq!(status, Some(exit::UNKNOWN));
        assert!(output.contains("threshold untested: p99 <= 1 ms"));
        has_row(&output, "pass raft-unfenced").then_some(output)
    })
    .await;
    // The columns are the lock alone, and lock and check.
    assert!(has_row(&output, "the lock's leader fails 0 0"), "{output}");
    assert!(has_row(&output, "longest pause:"), "{output}");
    assert!(has_phrase(&output, "a held lock kept its holder and token"), "{output}");

    // The first side sells tickets across the election.
    let experiment = &read_report(dir.path())["experiments"][0];
    let failover = &experiment["failover"];
    let round = &experiment["sides"][0]["rounds"][0];
    assert!(failover["elected"]["term"].as_u64().unwrap() > failover["cut"]["term"].as_u64().unwrap());
    assert!(failover["seats_left"].as_i64() >= Some(20));
    assert!(round["goose_requests"].as_u64() >= Some(120));

    // The second side holds a lock across it.
    let held = &experiment["sides"][1]["rounds"][0];
    assert_eq!(held["charge_strategy"], "unique");
    assert_eq!(held["sold"], 1);
    for instance in ["inventory-1", "inventory-2"] {
        assert!(held["reason"].as_str().unwrap().contains(instance), "{held}");
    }
    let page = std::fs::read_to_string(dir.path().join("report.html")).unwrap();
    for phrase in
        ["Yes, after a pause of", "leader partitioned", "new leader elected", "seconds since the first"]
    {
        assert!(page.contains(phrase), "{phrase}");
    }
    assert!(page.contains("reported the same holder and token"));

    wait_for_network(&target.shop, Network::Connected).await;
}

/// Starts a proxy that withholds the topology from the first partition until the seats left are read. So the
/// experiment must learn of that election from the Raft logs.
async fn late_topology_proxy(shop: &Shop) -> String {
    let shop = shop.clone();
    let partitioned = Arc::new(OnceLock::new());
    let seats_read = Arc::new(tokio::sync::SetOnce::new());
    let handler = move |request: Request| async move {
        let path = request.uri().path().to_owned();
        if path.starts_with("/v1/faults/raft.peer/") && request.method() == "PUT" {
            _ = partitioned.set(());
        } else if partitioned.get().is_some() && path.starts_with("/v1/events/") {
            _ = seats_read.set(());
        } else if partitioned.get().is_some() && path == "/v1/topology" {
            seats_read.wait().await;
        }
        forward(shop.http().clone(), shop.base().to_owned(), request).await
    };
    spawn_server(Router::new().fallback(handler)).await
}

#[tokio::test]
#[ignore = "slow"]
async fn a_session_that_ends_during_the_election_leaves_the_held_lock_untested() {
    let mut command = testkit::command(testkit::binary("last-ticket"));
    command.args(["--session-ttl-ms", &SHORT_TTL.as_millis().to_string()]);
    let target = Target::start_with(&service_kit::args::defaults(), command).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let proxy = expiring_proxy(&target.shop).await;
    let args = format!("compare --experiments leader-fails --target {proxy}");
    let (status, output) = loadtest(&args, dir.path()).await;

    // Both sides run with the short TTL. The report has each one's checks, responses and election times.
    let report = std::fs::read_to_string(dir.path().join("report.json"));
    let evidence = format!("{output}\n{report:?}\n{:#?}", target.shop.topology().await);
    assert_eq!(status, Some(exit::OK), "{evidence}");
    assert!(has_phrase(&output, "untested (the lock's leader fails, with lock alone)"), "{evidence}");
}

/// Starts a proxy that confirms the partition of a held lock's leader only after the holder's session has
/// expired. Otherwise the experiment could finish first, and rightly pass.
async fn expiring_proxy(shop: &Shop) -> String {
    let shop = shop.clone();
    // Only the side with the held lock reads a lock, and it does so before the partition.
    let lock_path = Arc::new(OnceLock::new());
    let handler = move |request: Request| async move {
        let path = request.uri().path().to_owned();
        if path.starts_with("/v1/locks/") {
            lock_path.get_or_init(|| path.clone());
        }
        if let Some(leader) = path.strip_prefix("/v1/faults/raft.peer/")
            && let Some(lock_path) = lock_path.get()
            && request.method() == "PUT"
        {
            expire_holder(&shop, lock_path, leader.parse().unwrap()).await;
        }
        forward(shop.http().clone(), shop.base().to_owned(), request).await
    };
    spawn_server(Router::new().fallback(handler)).await
}

/// Partitions the leader, and prolongs the election until the lock's holder has given up its session. Then
/// waits for the new leader to end that session.
async fn expire_holder(shop: &Shop, lock_path: &str, leader: u64) {
    let old_token = holder_token(shop, lock_path).await;

    // With two of the three members partitioned, no keep-alive succeeds.
    let follower = leader % 3 + 1;
    shop.cut_off(leader, None).await.unwrap();
    shop.cut_off(follower, None).await.unwrap();
    tokio::time::sleep(2 * SHORT_TTL).await;
    shop.reconnect(follower).await.unwrap();

    // `eventually` is not `Send`, which a request handler must be.
    let deadline = Instant::now() + DEADLINE;
    while old_token.is_some() && holder_token(shop, lock_path).await == old_token {
        assert!(Instant::now() < deadline, "the holder's session does not expire");
        tokio::time::sleep(SHORT_TTL / 10).await;
    }
}

/// Returns the fencing token of a lock's holder. The client retries during an election.
async fn holder_token(shop: &Shop, lock_path: &str) -> Option<u64> {
    let lock: Value = shop.get("reading a lock", lock_path).await.unwrap();
    lock["holder"]["fencing_token"].as_u64()
}

#[tokio::test]
#[ignore = "slow"]
async fn a_comparison_that_is_killed_leaves_no_member_cut_off() {
    let (target, args) = start_shop().await;
    let dir = tempfile::tempdir().unwrap();
    // Start another comparison if this test was too slow to observe the partition.
    loop {
        let mut process =
            command(&args, dir.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        tokio::select! {
            () = wait_for_network(&target.shop, Network::Partitioned) => {
                end_of(process, Some("KILL")).await;
                break;
            }
            status = process.wait() => assert!(status.unwrap().success()),
        }
    }

    wait_for_network(&target.shop, Network::Connected).await;
}

#[tokio::test]
async fn a_terminal_gets_one_screen_with_the_reason_of_a_failure() {
    const SCREEN_LINES: usize = 23;
    /// Python code that runs its arguments in a pseudo-terminal, and passes on the exit status.
    const RUN_IN_PTY: &str = "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) >> 8)";
    let Some(python) = testkit::Tool::PYTHON.since([3, 10]).find() else { return };
    let run_in_terminal = async |flag: &str| {
        let toy = ToyShop::start(Some(Defect::SellsForever)).await;
        let dir = tempfile::tempdir().unwrap();
        let args = format!(
            "compare --quick --strategies raft --capacity 5 --buyers 20 {flag} --target {}",
            toy.base()
        );
        let mut command = testkit::command(&python);
        command.args(["-c", RUN_IN_PTY, env!("CARGO_BIN_EXE_loadtest")]).args(args.split_whitespace());
        command.env("LOADTEST_DETAILS", "false");
        crate::run(command.current_dir(dir.path()).stdin(Stdio::null()).env("TERM", "xterm")).await
    };
    let ((status, brief), (_, details)) = tokio::join!(run_in_terminal(""), run_in_terminal("--details"));

    assert_eq!(status, Some(exit::VIOLATION));
    assert!(brief.contains("violated an invariant in \"20 buyers want 5 seats\""));
    assert!(brief.contains("fail (20 buyers want 5 seats): I"));

    let summary = &brief[brief.find("The shop violated").unwrap()..];
    assert!(summary.lines().count() <= SCREEN_LINES);
    assert!(!brief.contains("Build profiles"));
    assert!(has_row(&brief, "raft Raft lock with a fencing token 15"));
    assert!(brief.contains("report.html"));
    assert!(!brief.contains("verdict"));
    assert!(has_row(&details, "fail raft 20 15"));
}
