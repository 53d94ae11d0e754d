//! Startup and readiness when the default locking strategy needs a server, such as Redis or PostgreSQL.

use std::path::Path;

use reqwest::Method;
use testkit::{DEADLINE, LockServer, Program, eventually, wait_ready};
use ticketing_types::Strategy;
use ticketing_types::strategy::Server;
use tokio::process::Command;

use super::{buy, startup_error};
use crate::support::program;
use crate::support::{AllInOne, ApiClient, free_ports};

/// Builds the command line of a standalone inventory instance without a lock cluster.
fn inventory(dir: &Path) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args(["inventory", "--listen", "127.0.0.1:0"]).env("LOCK_URLS", "").current_dir(dir);
    command
}

#[tokio::test]
async fn a_malformed_lock_url_is_rejected_before_any_data_exists() {
    let dir = tempfile::tempdir().unwrap();
    let urls = "http://127.0.0.1:1;http://127.0.0.1:2";
    let error = startup_error(inventory(dir.path()).args(["--lock-urls", urls])).await;

    assert!(error.contains("--lock-urls") && error.contains("http://HOST:PORT"), "{error}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_strategy_without_its_server_is_rejected_before_any_data_exists() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let member_args = format!("--embed-lock-node 1 --member 1=127.0.0.1:{},127.0.0.1:0", ports.lock_peers[0]);

    // Each case has the arguments, and the flag that the error must name.
    for (args, flag) in [
        ("--strategy row", "--database-url"),
        ("--strategy advisory", "--database-url"),
        ("--strategy redis", "--redis-url"),
        ("--strategy redis --redis-url=", "--redis-url"),
        ("--strategy redis-checked", "--redis-url"),
        ("--strategy etcd", "--etcd-urls"),
        ("--strategy consul", "--consul-url"),
        ("--strategy atomic --redis-url http://[", "--redis-url"),
    ] {
        let mut with_member = inventory(dir.path());
        with_member.args(member_args.split(' '));
        for mut command in
            [program::command(&dir.path().join("shop"), &ports), inventory(dir.path()), with_member]
        {
            let error = startup_error(command.args(args.split(' '))).await;
            assert!(error.contains(flag), "{args}: {error}");
        }
    }

    for strategy in Strategy::ALL.iter().filter(|strategy| strategy.server() == Some(Server::LockCluster)) {
        let error = startup_error(inventory(dir.path()).env("STRATEGY", strategy.name())).await;
        assert!(error.contains(&format!("--strategy {strategy} ")), "{error}");
        assert!(error.contains("--lock-urls"), "{error}");
    }

    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_strategy_with_its_server_sells() {
    for strategy in [Strategy::Redis, Strategy::Etcd, Strategy::Consul] {
        let Some(server) = LockServer::start(strategy.name()).await else { continue };
        let shop = AllInOne::with_config(|config| {
            config.strategy = strategy;
            match strategy {
                Strategy::Redis => config.lock_servers.redis_url = Some(server.url()),
                Strategy::Etcd => config.lock_servers.etcd_urls = vec![server.url()],
                _ => config.lock_servers.consul_url = Some(server.url()),
            }
        })
        .await;
        shop.api.event("gala", 1).await;
        buy(&shop.api, "ana").await;
        shop.stop().await;
    }

    // The `row` strategy needs PostgreSQL.
    let Some(db) = testkit::postgres().await else { return };
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let mut command = program::command(dir.path(), &ports);
    command.args(["--strategy", "row", "--database-url", db.url()]);
    let mut shop = Program::spawn("last-ticket", command).unwrap();
    shop.ready(DEADLINE).await;
    ApiClient::at(&ports).event("gala", 1).await;
    buy(&ApiClient::at(&ports), "ana").await;
    shop.kill().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_strategy_whose_server_is_down_is_rejected_by_the_shop_and_makes_inventory_not_ready() {
    let Some(mut redis) = LockServer::start("redis").await else { return };
    let dir = tempfile::tempdir().unwrap();
    let redis_url = redis.url();
    let flags = ["--strategy", "redis", "--redis-url", &redis_url];
    let mut command = inventory(dir.path());
    command.args(flags);
    let mut inventory = Program::spawn("inventory", command).unwrap();
    let url = inventory.ready(DEADLINE).await;
    wait_ready(DEADLINE, &url).await;

    // Without Redis, a new shop does not start.
    redis.kill().await;
    let error = startup_error(program::command(&dir.path().join("shop"), &free_ports()).args(flags)).await;
    assert!(error.contains("--redis-url"), "{error}");
    assert!(!dir.path().join("shop").exists(), "{error}");

    // The running instance stays up, but is not ready until Redis returns.
    let readiness_request = testkit::http_client().request(Method::GET, format!("{url}/readyz"));
    eventually(DEADLINE, "inventory not to be ready", async || {
        let response = readiness_request.try_clone()?.send().await.ok()?;
        (response.status() == 503).then_some(())
    })
    .await;

    redis.start_again().await;
    wait_ready(DEADLINE, &url).await;
}

#[tokio::test]
async fn checkout_is_not_ready_with_a_strategy_that_inventory_cannot_serve() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = inventory(dir.path());
    command.args(["--strategy", "atomic"]);
    let mut inventory = Program::spawn("inventory", command).unwrap();

    // Checkout asks for `row`, which needs PostgreSQL, but inventory runs on SQLite.
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args(["checkout", "--listen", "127.0.0.1:0", "--strategy", "row"]).current_dir(&dir);
    let url = inventory.ready(DEADLINE).await;
    command.args(["--inventory-urls", &url, "--billing-urls", &url]);
    let mut checkout = Program::spawn("checkout", command).unwrap();

    let readiness_request = testkit::http_client().get(checkout.ready(DEADLINE).await + "/readyz");
    eventually(DEADLINE, "checkout to name the flag", async || {
        let response =
            readiness_request.try_clone()?.send().await.ok().filter(|response| response.status() == 503)?;
        response.text().await.ok()?.contains("--strategy row").then_some(())
    })
    .await;
}
