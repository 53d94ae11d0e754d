//! The front door discovers a service through DNS while its instance starts, stops and is replaced.
//!
//! The test uses the payment gateway, which has no dependencies. `service-kit`'s unit tests cover discovery
//! of several instances.

use std::path::Path;

use last_ticket::Ports;
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{DEADLINE, Program, end_of, eventually};
use tokio::process::Command;

use crate::support::client::{local_url, send_retrying};
use crate::support::{ApiClient, free_ports};

#[tokio::test]
async fn an_instance_is_discovered_drained_and_replaced() {
    let (ports, dir) = (free_ports(), tempfile::tempdir().unwrap());
    let api = ApiClient::at(&ports);
    let _front_door = start(front_door(&ports, &local_url(ports.lock_clients[0]))).await;
    eventually(DEADLINE, "the refusal names its cause", async || {
        let refused = api.get("/openapi/gateway.json").await.problem(503, "gateway-unavailable");
        refused.body["detail"].as_str().unwrap().contains("is not responding").then_some(())
    })
    .await;

    let mut first = start(gateway("gateway-abc", &ports, dir.path())).await;
    wait_for_gateways(&api, json!([["gateway-abc", "up"]])).await;
    let ask = async |path| send_retrying(api.request_on(ports.gateway, Method::GET, path)).await;
    assert_eq!(ask("/readyz").await.is(200).header("connection"), None);

    testkit::signal(first.pid().unwrap(), "TERM");
    wait_for_gateways(&api, json!([["gateway-abc", "unready"]])).await;
    let is_stopping = async || (ask("/instance").await.body["stopping"] == true).then_some(());
    eventually(DEADLINE, "the instance announces its stop", is_stopping).await;
    assert_eq!(ask("/readyz").await.is(503).header("connection"), Some("close"));
    api.get("/openapi/gateway.json").await.is(200);
    assert_eq!(first.terminate(DEADLINE).await.code(), Some(130), "a second signal ends the delay");

    let _second = start(gateway("gateway-xyz", &ports, dir.path())).await;
    wait_for_gateways(&api, json!([["gateway-xyz", "up"]])).await;
    api.get("/openapi/gateway.json").await.is(200);

    // No member of the lock cluster runs. The shop cannot sell, but the page can show why.
    api.get("/readyz").await.is(503);
    for path in ["/healthz", "/explore"] {
        assert_eq!(api.request(Method::GET, path).send().await.unwrap().status(), 200, "{path}");
    }
}

#[tokio::test]
async fn lock_cluster_urls_cannot_use_dns_discovery() {
    let ports = free_ports();
    let mut command = front_door(&ports, &format!("dns+{}", local_url(ports.lock_clients[0])));
    let output = end_of(command.stderr(std::process::Stdio::piped()).spawn().unwrap(), None).await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("not found by DNS"), "{output:?}");
}

async fn wait_for_gateways(api: &ApiClient, expected: Value) {
    eventually(DEADLINE, &expected.to_string(), async || {
        let topology = api.get("/v1/topology").await.body;
        let instances = topology["services"][3]["instances"].as_array().unwrap();
        let shown: Value = instances.iter().map(|it| json!([it["instance"], it["health"]])).collect();
        (shown == expected).then_some(())
    })
    .await;
}

fn front_door(ports: &Ports, lock_url: &str) -> Command {
    let mut command = service("boxoffice", ports.front_door);
    command.args(["--gateway-url", &format!("dns+http://localhost:{}", ports.gateway)]);
    command.args([
        "--checkout-urls",
        &local_url(ports.checkout[0]),
        "--inventory-urls",
        &local_url(ports.inventory[0]),
    ]);
    command.args(["--billing-urls", &local_url(ports.billing[0]), "--lock-urls", lock_url]);
    command
}

fn gateway(name: &str, ports: &Ports, dir: &Path) -> Command {
    let mut command = service("gateway", ports.gateway);
    command.args(["--instance", name, "--stop-delay-ms", "60000"]);
    command.args(["--database-url", &format!("sqlite://{}/gateway.db", dir.display())]);
    command
}

fn service(name: &str, port: u16) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args([name, "--listen", &format!("127.0.0.1:{port}")]).env("RUST_LOG", "warn").kill_on_drop(true);
    command
}

async fn start(command: Command) -> Program {
    let mut program = Program::spawn("service", command).unwrap();
    program.ready(DEADLINE).await;
    program
}
