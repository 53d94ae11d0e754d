//! Tests that lock requests fail promptly if Redis, etcd or Consul is down, hangs or speaks another protocol.

use std::assert_matches;
use std::time::Duration;

use futures::future::join_all;
use guard::{ClientConfig, GuardError, Guards, LockServerArgs};
use testkit::{DEADLINE, LockServer, eventually, free_ports};
use ticketing_types::Strategy;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use crate::stalls::enter_retrying;

/// One strategy for each third-party lock server.
pub(crate) const EXTERNAL_STRATEGIES: [Strategy; 3] = [Strategy::Redis, Strategy::Etcd, Strategy::Consul];
/// The lock wait timeout. A request that does not detect the outage gets `WaitTimeout`, failing the test.
const WAIT: Duration = Duration::from_secs(30);

/// Returns the guards of an instance that expects Redis, etcd and Consul all at `address`.
pub(crate) fn guards_at(address: &str) -> Guards {
    let http = format!("http://{address}");
    let lock_servers = LockServerArgs {
        redis_url: Some(format!("redis://{address}")),
        etcd_urls: vec![http.clone()],
        consul_url: Some(http),
    };
    Guards::new(ClientConfig::default())
        .with_lock_servers(&lock_servers, Duration::from_secs(5))
        .expect("valid URLs")
}

/// Asserts that a lock request fails with an error that names the strategy.
async fn assert_unavailable(guards: &Guards, strategy: Strategy, scenario: &str) {
    let error = guards.enter(strategy, &["event/a".to_owned()], WAIT).await.expect_err(scenario);
    assert_matches!(error, GuardError::Unavailable { .. }, "{strategy}, {scenario}: {error}");
    let (slug, detail, _) = error.response_parts();
    assert_eq!(slug, "strategy-unavailable");
    assert!(detail.contains(strategy.name()), "{detail}");
}

/// Starts a server that sends `greeting` on each connection and then hangs. Returns its address.
async fn fake_server(greeting: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    tokio::spawn(async move {
        let mut open_connections = Vec::new();
        while let Ok((mut connection, _)) = listener.accept().await {
            _ = connection.write_all(greeting.as_bytes()).await;
            open_connections.push(connection);
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_is_down_or_hangs_or_speaks_another_protocol_is_reported_to_all_waiters() {
    let cases = [
        ("it is down", format!("127.0.0.1:{}", free_ports(1)[0])),
        ("it hangs", fake_server("").await),
        ("it speaks SMTP", fake_server("220 mail.example.com ESMTP\r\n").await),
        ("it is a web server", fake_server("HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello").await),
    ];

    let mut buyers = Vec::new();
    for (scenario, address) in &cases {
        let guards = guards_at(address);
        // If the buyers timed out one after another, the last ones in the queue would exceed WAIT.
        for strategy in EXTERNAL_STRATEGIES.repeat(30) {
            let guards = guards.clone();
            buyers.push(async move { assert_unavailable(&guards, strategy, scenario).await });
        }
    }
    join_all(buyers).await;
}

/// The clock is paused, so only the timers count, and not the speed of the machine.
#[tokio::test(start_paused = true)]
async fn a_server_that_hangs_is_reported_to_all_waiters_within_3_seconds() {
    let guards = guards_at(&fake_server("").await);

    let started_at = tokio::time::Instant::now();
    let waiters = EXTERNAL_STRATEGIES.repeat(3).into_iter();
    join_all(waiters.map(|strategy| assert_unavailable(&guards, strategy, "it hangs"))).await;
    assert!(started_at.elapsed() <= Duration::from_secs(3), "{:?}", started_at.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wait_for_a_lock_ends_when_the_server_hangs_and_works_again_afterwards() {
    join_all(EXTERNAL_STRATEGIES.map(async |strategy| {
        let Some(server) = LockServer::start(strategy.name()).await else { return };
        let url = server.url();
        let (_scheme, address) = url.split_once("//").expect("a URL");
        let instance_1 = guards_at(address);
        let instance_2 = guards_at(address);
        let names = ["event/a".to_owned()];

        // Instance 2 connects, and then instance 1 takes the lock.
        drop(enter_retrying(&instance_2, strategy, &names, WAIT).await.expect("the lock"));
        let held = enter_retrying(&instance_1, strategy, &names, WAIT).await.expect("the lock");

        // Freeze the server while instance 2 waits. If its request is late, the outcome must be the same.
        let freeze_server = async {
            tokio::time::sleep(Duration::from_millis(200)).await;
            server.pause().await;
        };
        tokio::join!(assert_unavailable(&instance_2, strategy, "it hangs"), freeze_server);

        server.resume().await;
        drop(held);
        let works_again = async || instance_2.enter(strategy, &names, WAIT).await.ok().map(drop);
        eventually(DEADLINE, "the lock", works_again).await;
    }))
    .await;
}
