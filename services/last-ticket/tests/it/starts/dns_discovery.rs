//! The box office discovers a service through DNS while its instance starts, stops and is replaced.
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

/// The exit status of a process whose graceful shutdown is cut short by a second signal.
const EXIT_INTERRUPTED: i32 = 130;
/// The gateway's position among the services in `/v1/topology`.
const GATEWAY_INDEX: usize = 3;

#[tokio::test]
async fn an_instance_is_discovered_drained_and_replaced() {
    let ports = free_ports();
    let dir = tempfile::tempdir().unwrap();
    let api = ApiClient::at(&ports);
    let _box_office = start(box_office_command(&ports, &local_url(ports.lock_clients[0]))).await;

    // No gateway runs yet.
    eventually(DEADLINE, "the refusal names its cause", async || {
        let reply = api.get("/openapi/gateway.json").await.problem(503, "gateway-unavailable");
        reply.body["detail"].as_str().unwrap().contains("is not responding").then_some(())
    })
    .await;

    // The box office discovers the first instance.
    let mut first = start(gateway_command("gateway-abc", &ports, dir.path())).await;
    wait_for_gateways(&api, json!([["gateway-abc", "up"]])).await;
    let get_from_gateway = async |path| send_retrying(api.request_on(ports.gateway, Method::GET, path)).await;
    assert_eq!(get_from_gateway("/readyz").await.is(200).header("connection"), None);

    // During its stop delay, the instance is not ready, but still serves requests.
    testkit::signal(first.pid().unwrap(), "TERM");
    wait_for_gateways(&api, json!([["gateway-abc", "unready"]])).await;
    let is_stopping = async || (get_from_gateway("/instance").await.body["stopping"] == true).then_some(());
    eventually(DEADLINE, "the instance announces its stop", is_stopping).await;
    assert_eq!(get_from_gateway("/readyz").await.is(503).header("connection"), Some("close"));
    api.get("/openapi/gateway.json").await.is(200);
    assert_eq!(
        first.terminate(DEADLINE).await.code(),
        Some(EXIT_INTERRUPTED),
        "a second signal ends the delay"
    );

    // Another instance takes over the address.
    let _second = start(gateway_command("gateway-xyz", &ports, dir.path())).await;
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
    let mut command = box_office_command(&ports, &format!("dns+{}", local_url(ports.lock_clients[0])));
    let output = end_of(command.stderr(std::process::Stdio::piped()).spawn().unwrap(), None).await;
    assert!(String::from_utf8_lossy(&output.stderr).contains("not found by DNS"), "{output:?}");
}

/// Waits until the box office lists exactly the `expected` gateway instances, as `[name, health]` pairs.
async fn wait_for_gateways(api: &ApiClient, expected: Value) {
    eventually(DEADLINE, &expected.to_string(), async || {
        let topology = api.get("/v1/topology").await.body;
        let instances = topology["services"][GATEWAY_INDEX]["instances"].as_array().unwrap();
        let actual: Value =
            instances.iter().map(|entry| json!([entry["instance"], entry["health"]])).collect();
        (actual == expected).then_some(())
    })
    .await;
}

fn box_office_command(ports: &Ports, lock_url: &str) -> Command {
    let mut command = service_command("boxoffice", ports.box_office);
    command.args(["--gateway-url", &format!("dns+http://localhost:{}", ports.gateway)]);
    command.args(["--checkout-urls", &local_url(ports.checkout[0])]);
    command.args(["--inventory-urls", &local_url(ports.inventory[0])]);
    command.args(["--billing-urls", &local_url(ports.billing[0]), "--lock-urls", lock_url]);
    command
}

fn gateway_command(name: &str, ports: &Ports, dir: &Path) -> Command {
    let mut command = service_command("gateway", ports.gateway);
    command.args(["--instance", name, "--stop-delay-ms", "60000"]);
    command.args(["--database-url", &format!("sqlite://{}/gateway.db", dir.display())]);
    command
}

fn service_command(name: &str, port: u16) -> Command {
    let mut command = testkit::command(env!("CARGO_BIN_EXE_last-ticket"));
    command.args([name, "--listen", &format!("127.0.0.1:{port}")]).env("RUST_LOG", "warn").kill_on_drop(true);
    command
}

async fn start(command: Command) -> Program {
    let mut program = Program::spawn("service", command).unwrap();
    program.ready(DEADLINE).await;
    program
}
