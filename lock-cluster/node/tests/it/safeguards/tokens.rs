//! Authentication with the bearer tokens of clients and administrators. No secret may appear in the output.

use lock_client::{ClusterClient, LockClient};
use reqwest::Method;
use uuid::Uuid;

use super::{ADMIN_TOKEN, CLIENT_TOKEN, Fleet, PEER_SECRET};
use crate::api::Api;
use crate::cluster::WAIT;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_client_token_responds_to_nobody_else_and_no_secret_is_ever_shown() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let mut fleet = Fleet::with_size(1);
    fleet.set_env("LOCK_NODE_CLIENT_TOKEN", CLIENT_TOKEN);
    fleet.set_env("LOCK_NODE_ADMIN_TOKEN", ADMIN_TOKEN);
    fleet.set_env("RUST_LOG", "debug");
    fleet.start_all().await;

    // Without a token, the API is closed, but the health checks and the OpenAPI document stay open.
    let session_path = format!("/v1/sessions/{}", Uuid::new_v4());
    let acquisitions_path = format!("{session_path}/acquisitions");
    let api = Api::new(fleet.urls());
    let protected_routes = [
        (Method::PUT, session_path.as_str()),
        (Method::DELETE, session_path.as_str()),
        (Method::POST, acquisitions_path.as_str()),
        (Method::GET, "/v1/pipe"),
        (Method::GET, "/v1/locks"),
        (Method::GET, "/v1/locks/gate"),
        (Method::POST, "/v1/locks/gate/break"),
        (Method::GET, "/v1/cluster"),
        (Method::POST, "/v1/cluster/members"),
    ];
    for (method, path) in protected_routes {
        let reply = api.retry_at_leader(method, path, None).await;
        reply.expect_problem(401, "unauthorized");
    }
    for path in ["/healthz", "/readyz", "/openapi.json"] {
        api.get(path).await.expect(200);
    }

    // Try a wrong token, the client token and the admin token.
    let unauthorized = ClusterClient::new(fleet.client_config(Some("guess"))).expect("a client");
    assert!(unauthorized.locks("", 1).await.is_err());
    for token in [CLIENT_TOKEN, ADMIN_TOKEN] {
        let client = LockClient::connect(fleet.client_config(Some(token))).await.expect("a session");
        let grant = client.acquire(&["gate".to_owned()], WAIT).await.expect("granted");
        let cluster_client = ClusterClient::new(fleet.client_config(Some(token))).expect("a client");
        let broken = cluster_client.break_lock("gate", grant.fencing_token()).await;
        assert_eq!(broken.is_ok(), token == ADMIN_TOKEN, "only the admin token may break a lock");
        client.close().await;
    }

    // Search what the node exposes for each secret.
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let get_text = async |path: &str| {
        let request = http.get(format!("{}{path}", fleet.url(0))).bearer_auth(CLIENT_TOKEN);
        let response = request.send().await.expect("the node responds");
        assert_eq!(response.status(), 200, "{path}");
        response.text().await.expect("text")
    };
    let arguments = std::fs::read(format!("/proc/{}/cmdline", fleet.pid(0))).expect("the node is running");
    let outputs = [
        ("its log", fleet.log(0)),
        ("the cluster's status", get_text("/v1/cluster").await),
        ("its metrics", get_text("/metrics").await),
        ("its OpenAPI document", get_text("/openapi.json").await),
        ("its command line", String::from_utf8_lossy(&arguments).into_owned()),
    ];
    for (source, text) in outputs {
        assert!(!text.is_empty(), "{source} is empty");
        for secret in [PEER_SECRET, ADMIN_TOKEN, CLIENT_TOKEN] {
            assert!(!text.contains(secret), "{secret:?} is in {source}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_of_two_lines_is_rejected_at_the_start_but_such_a_peer_secret_works() {
    const TWO_LINES: &str = "the-first-line\nthe-second-line";
    for variable in ["LOCK_NODE_CLIENT_TOKEN", "LOCK_NODE_ADMIN_TOKEN"] {
        let mut fleet = Fleet::with_size(1);
        fleet.set_env(variable, TWO_LINES);
        fleet.start(0, &[]);
        assert!(!fleet.wait_for_exit(0).await.success());
        let log = fleet.log(0);
        assert!(log.contains(&format!("the token in {variable} has a line break")), "{log}");
        assert!(!log.contains("second-line"), "{log}");
    }

    let mut fleet = Fleet::with_size(1);
    let error = ClusterClient::new(fleet.client_config(Some(TWO_LINES))).expect_err("no client");
    assert!(error.to_string().contains("line break"), "{error}");

    fleet.set_env("LOCK_NODE_PEER_SECRET", TWO_LINES);
    fleet.start_all().await;
}
