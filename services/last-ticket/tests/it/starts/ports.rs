//! Several shops on one machine. All cases that use the default ports share one test, so that they cannot run
//! concurrently.

use std::net::TcpListener;
use std::path::Path;
use std::process::Stdio;

use futures::future::join_all;
use last_ticket::Ports;
use reqwest::Method;
use service_kit::args::defaults;
use testkit::DEADLINE;
use ticketing_types::EventId;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::{buy, startup_error};
use crate::support::client::{assert_audit_passes, send_retrying};
use crate::support::program;
use crate::support::{ApiClient, free_ports};

/// A shop started with only `--port`, which chooses its internal ports itself.
struct Shop {
    process: Child,
    /// Uses the ports from the startup message.
    api: ApiClient,
}

/// The internal ports and the lock cluster that one run of a shop used.
#[derive(Debug, PartialEq)]
struct Run {
    ports: Vec<u16>,
    cluster_id: String,
}

impl Shop {
    async fn start(dir: &Path) -> Self {
        let mut ports = Ports { box_office: testkit::free_ports(1)[0], ..defaults() };
        let mut process = command(dir, ports.box_office).stdout(Stdio::piped()).spawn().unwrap();

        // Read the reassigned ports from the startup message, up to its `stop` line.
        let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
        loop {
            let line = lines.next_line().await.unwrap().expect("the shop starts");
            let (flag, list) = match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["stop", "Ctrl-C"] => return Self { process, api: ApiClient::at(&ports) },
                [.., flag, list] => (flag, list),
                _ => continue,
            };
            let moved: &mut [u16] = match flag {
                "--checkout-ports" => &mut ports.checkout,
                "--inventory-ports" => &mut ports.inventory,
                "--billing-ports" => &mut ports.billing,
                "--gateway-port" => std::slice::from_mut(&mut ports.gateway),
                "--lock-client-ports" => &mut ports.lock_clients,
                "--lock-peer-ports" => &mut ports.lock_peers,
                _ => continue,
            };
            let numbers: Vec<u16> = list.split(',').map(|port| port.parse().unwrap()).collect();
            moved.copy_from_slice(&numbers);
        }
    }

    /// Sells one ticket, and stops the shop. `sale_number` counts the sales in its data folder, from 1.
    async fn sell_and_stop(self, sale_number: u64) -> Run {
        let api = &self.api;
        if sale_number == 1 {
            api.event("gala", 10).await;
        }
        buy(api, &format!("buyer-{sale_number}")).await;
        let audit = api.settled_audit(&EventId::parse("gala").unwrap()).await;
        assert_audit_passes(&audit);
        assert_eq!(u64::try_from(audit.sold).ok(), Some(sale_number));

        let cluster_id = check_advertised_urls(api).await;
        assert!(testkit::end_of(self.process, Some("TERM")).await.status.success());
        Run { ports: internal_ports(api.ports()), cluster_id }
    }
}

fn command(dir: &Path, port: u16) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.arg("--data-dir").arg(dir).args(["--port", &port.to_string()]).kill_on_drop(true);
    command
}

/// Checks that each member advertises the current addresses of all members. Returns the cluster id.
async fn check_advertised_urls(api: &ApiClient) -> String {
    let ports = api.ports().lock_clients;
    let mut id = String::new();
    for port in ports {
        let cluster = testkit::eventually(DEADLINE, "the node to know its cluster", async || {
            let cluster = send_retrying(api.request_on(port, Method::GET, "/v1/cluster")).await.body;
            cluster["cluster_id"].is_string().then_some(cluster)
        })
        .await;
        for (index, port) in ports.iter().enumerate() {
            assert_eq!(cluster["members"][index]["client_url"], format!("http://127.0.0.1:{port}"));
        }
        id = cluster["cluster_id"].to_string();
    }
    id
}

fn internal_ports(ports: &Ports) -> Vec<u16> {
    let Ports { checkout, inventory, billing, gateway, lock_clients, lock_peers, .. } = ports;
    [&checkout[..], inventory, billing, &[*gateway], lock_clients, lock_peers].concat()
}

/// Binds those of `ports` that are free.
fn occupy(ports: &[u16]) -> Vec<TcpListener> {
    ports.iter().filter_map(|&port| TcpListener::bind(("127.0.0.1", port)).ok()).collect()
}

/// Checks that nothing has connected to these listeners, and frees their ports.
fn assert_not_called(listeners: Vec<TcpListener>) {
    for listener in listeners {
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err(), "the shop has called {listener:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn shops_replace_default_ports_that_are_taken_and_keep_their_clusters() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let dir = dirs[0].path();
    let default_ports = internal_ports(&defaults());

    // Three shops start at once, and each forms its own lock cluster.
    let shops = join_all(dirs.iter().map(|dir| Shop::start(dir.path()))).await;
    let runs = join_all(shops.into_iter().map(|shop| shop.sell_and_stop(1))).await;
    let cluster_id = &runs[0].cluster_id;
    assert_ne!(runs[0].cluster_id, runs[1].cluster_id);
    assert_ne!(runs[0].cluster_id, runs[2].cluster_id);
    assert_ne!(runs[1].cluster_id, runs[2].cluster_id);

    // With the defaults taken, the first shop moves to other ports, and remembers them.
    let default_listeners = occupy(&default_ports);
    let were_defaults_free = default_listeners.len() == default_ports.len();
    let moved = Shop::start(dir).await.sell_and_stop(2).await;
    assert_eq!(moved.cluster_id, *cluster_id, "{moved:?}");
    assert!(moved.ports.iter().all(|port| !default_ports.contains(port)), "{moved:?}");
    assert_eq!(Shop::start(dir).await.sell_and_stop(3).await, moved, "a restart has the same ports");

    // With those ports taken too, it moves again.
    let moved_listeners = occupy(&moved.ports);
    let moved_again = Shop::start(dir).await.sell_and_stop(4).await;
    assert_eq!(moved_again.cluster_id, *cluster_id, "{moved_again:?}");
    assert!(moved_again.ports.iter().all(|port| !moved.ports.contains(port)), "{moved_again:?}");
    assert_not_called(moved_listeners);

    // An explicit port is never reassigned, even if it equals the default.
    let port = testkit::free_ports(1)[0];
    let by_flag = startup_error(command(dir, port).args(["--gateway-port", "8401"])).await;
    let by_variable = startup_error(command(dir, port).env("GATEWAY_PORT", "8401")).await;
    for error in [by_flag, by_variable] {
        assert!(error.contains("127.0.0.1:8401"), "{error}");
        assert!(error.contains("--gateway-port"), "{error}");
    }
    assert_not_called(default_listeners);

    // Once the defaults are free, it returns to them.
    let moved_back = Shop::start(dir).await.sell_and_stop(5).await;
    assert_eq!(moved_back.cluster_id, *cluster_id);
    // A developer's own shop may run on the defaults.
    assert_eq!(moved_back.ports == default_ports, were_defaults_free, "{moved_back:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_shop_never_calls_the_ports_that_its_lock_cluster_had_before() {
    let dir = tempfile::tempdir().unwrap();
    let old_ports = free_ports();
    let new_ports = free_ports();
    program::start(dir.path(), &old_ports).await.kill().await;
    let old_listeners = occupy(&internal_ports(&old_ports));
    let api = ApiClient::at(&new_ports);
    let mut shop = program::start(dir.path(), &new_ports).await;
    api.event("gala", 1).await;
    buy(&api, "ana").await;

    assert_not_called(old_listeners);
    check_advertised_urls(&api).await;
    shop.kill().await;
}

#[tokio::test]
async fn a_port_assigned_twice_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let error =
        startup_error(&mut program::command(dir.path(), &Ports { gateway: ports.billing[0], ..ports })).await;
    assert!(error.contains("assigned twice"), "{error}");
    assert!(error.contains("--gateway-port"), "{error}");
}
