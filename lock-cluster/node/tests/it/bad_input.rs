//! Invalid requests get the right status and problem type, and leave no lock behind. The last test covers a
//! node's informational endpoints.
//!
//! A *problem* is a JSON error response. Its `pointer` is the JSON Pointer of the invalid field.

use reqwest::Method;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::api::{Reply, Session};
use crate::cluster::{ADMIN_TOKEN, Cluster};

// The documented limits. They are repeated here, so that a change in `lock_core::limits` fails these tests.
const TTL_MS_MIN: u64 = 500;
const TTL_MS_MAX: u64 = 300_000;
const WAIT_MS_MAX: u64 = 60_000;
const LABEL_BYTES_MAX: usize = 128;
const NAME_BYTES_MAX: usize = 256;
const NAMES_PER_ACQUISITION_MAX: usize = 16;

/// Requests a session with a new id.
async fn open_session(cluster: &Cluster, body: &Value) -> Reply {
    let path = format!("/v1/sessions/{}", Uuid::new_v4());
    cluster.api.retry_at_leader(Method::PUT, &path, Some(body)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_with_a_wrong_ttl_is_refused() {
    let cluster = Cluster::start(1).await;
    let invalid_ttls = [
        json!(0),
        json!(-1),
        json!(TTL_MS_MIN - 1),
        json!(TTL_MS_MAX + 1),
        json!(i64::MAX as u64 + 1),
        serde_json::from_str("1e30").expect("a number"),
        json!(1000.5),
        json!("1000"),
        Value::Null,
    ];
    for ttl_ms in invalid_ttls {
        let body = json!({ "ttl_ms": ttl_ms, "label": "" });
        let problem = open_session(&cluster, &body).await.expect_problem(400, "invalid-request");
        assert_eq!(problem["errors"][0]["pointer"], "/ttl_ms", "{ttl_ms}");
    }

    let body = json!({ "ttl_ms": 5000, "label": "x".repeat(LABEL_BYTES_MAX + 1) });
    let problem = open_session(&cluster, &body).await.expect_problem(400, "invalid-request");
    assert_eq!(problem["errors"][0]["pointer"], "/label");
    assert_eq!(cluster.counts().await.sessions, 0);

    // The limits themselves are allowed.
    for ttl_ms in [TTL_MS_MIN, TTL_MS_MAX] {
        let body = json!({ "ttl_ms": ttl_ms, "label": "x".repeat(LABEL_BYTES_MAX) });
        open_session(&cluster, &body).await.expect(201);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_acquire_is_refused_and_holds_nothing() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let path = format!("{}/acquisitions", session.path());
    let too_many_names: Vec<String> =
        (0..=NAMES_PER_ACQUISITION_MAX).map(|number| format!("name/{number}")).collect();

    // (request body, pointer to the invalid field)
    let cases = [
        (json!({ "acquire_id": 1, "names": ["a"], "wait_ms": -1 }), "/wait_ms"),
        (json!({ "acquire_id": 1, "names": ["a"], "wait_ms": WAIT_MS_MAX + 1 }), "/wait_ms"),
        (json!({ "acquire_id": 1, "names": ["a"] }), "/wait_ms"),
        (json!({ "acquire_id": 1, "names": [], "wait_ms": 0 }), "/names"),
        (json!({ "acquire_id": 1, "names": too_many_names, "wait_ms": 0 }), "/names"),
        (json!({ "acquire_id": 1, "names": "a", "wait_ms": 0 }), "/names"),
        (json!({ "acquire_id": 1, "names": [""], "wait_ms": 0 }), "/names/0"),
        (
            json!({ "acquire_id": 1, "names": ["a", "x".repeat(NAME_BYTES_MAX + 1)], "wait_ms": 0 }),
            "/names/1",
        ),
        (json!({ "acquire_id": 1, "names": [7], "wait_ms": 0 }), "/names/0"),
        (json!({ "acquire_id": -1, "names": ["a"], "wait_ms": 0 }), "/acquire_id"),
        (json!({ "acquire_id": "1", "names": ["a"], "wait_ms": 0 }), "/acquire_id"),
        (json!([]), ""),
        (json!([1, ["a"], 0]), ""),
    ];
    for (body, pointer) in cases {
        let reply = cluster.api.retry_at_leader(Method::POST, &path, Some(&body)).await;
        let problem = reply.expect_problem(400, "invalid-request");
        assert_eq!(problem["errors"][0]["pointer"], pointer, "{body}");
    }

    // A release needs an id that fits a `u64`. The last one here is 2^64.
    for id in ["x", "-1", "18446744073709551616"] {
        let reply = cluster.api.retry_at_leader(Method::DELETE, &format!("{path}/{id}"), None).await;
        let problem = reply.expect_problem(400, "invalid-request");
        assert_eq!(problem["errors"][0]["pointer"], "/acquire_id", "{id}");
    }

    // A name given twice counts once. The longest name and the longest wait are allowed.
    let longest_name = "é".repeat(NAME_BYTES_MAX / "é".len());
    let body = json!({ "acquire_id": 2, "names": [longest_name, longest_name], "wait_ms": WAIT_MS_MAX });
    let granted = cluster.api.retry_at_leader(Method::POST, &path, Some(&body)).await.expect(201);
    assert_eq!(granted["names"], json!([longest_name]));
    session.release(2).await.expect(204);
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_sessions_and_acquire_ids_are_rejected() {
    let cluster = Cluster::start(1).await;
    let unopened = Session { api: cluster.api.clone(), id: Uuid::new_v4() };
    unopened.keep_alive(None).await.expect_problem(410, "session-expired");
    unopened.acquire(1, &["a"], 0).await.expect_problem(410, "session-expired");
    unopened.release(1).await.expect_problem(410, "session-expired");
    unopened.close().await.expect(204);

    let session = cluster.session().await;
    session.release(7).await.expect_problem(404, "not-held");

    // The release consumed the id, so a delayed acquire with that id is not granted.
    session.acquire(7, &["a"], 0).await.expect_problem(409, "already-released");

    session.close().await.expect(204);
    session.acquire(8, &["a"], 0).await.expect_problem(410, "session-expired");
    cluster.until_all_locks_free().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paths_methods_and_bodies_that_are_wrong_get_a_problem() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let api = &cluster.api;

    // Unknown paths and methods.
    api.get("/v1/nothing").await.expect_problem(404, "not-found");
    api.get("/").await.expect_problem(404, "not-found");
    api.get(&format!("{}/acquisitions", session.path())).await.expect_problem(405, "method-not-allowed");
    api.retry_at_leader(Method::PATCH, "/v1/locks", None).await.expect_problem(405, "method-not-allowed");

    // Invalid path and query parameters.
    api.get("/v1/locks/").await.expect_problem(400, "invalid-request");
    api.get(&format!("/v1/locks/{}", "x".repeat(NAME_BYTES_MAX + 1)))
        .await
        .expect_problem(400, "invalid-request");
    api.get("/v1/locks?limit=0").await.expect_problem(400, "invalid-request");
    api.get("/v1/locks?limit=1001").await.expect_problem(400, "invalid-request");
    api.get("/v1/locks?limit=many").await.expect_problem(400, "invalid-request");
    let open_body = json!({ "ttl_ms": 5000, "label": "" });
    api.retry_at_leader(Method::PUT, "/v1/sessions/no-uuid", Some(&open_body))
        .await
        .expect_problem(400, "invalid-request");
    api.retry_at_leader(Method::DELETE, &format!("{}/acquisitions/one", session.path()), None)
        .await
        .expect_problem(400, "invalid-request");
    let (status, response) = api.send_raw(&cluster.url(0), "GET", "/v1/locks/%FF").await;
    assert_eq!(status, 400, "{response}");
    assert!(response.contains("invalid-request"), "{response}");

    // Bodies that are truncated, of the wrong type, or too large.
    let http = reqwest::Client::builder().no_proxy().build().expect("a client");
    let url = format!("{}{}", cluster.url(0), session.path());
    let send = async |content_type: &str, body: String| {
        let request = http.put(&url).header("content-type", content_type).body(body);
        let response = request.send().await.expect("the node responds");
        let status = response.status().as_u16();
        let problem: Value = response.json().await.expect("a problem");
        (status, problem)
    };
    let (status, problem) = send("application/json", "{\"ttl_ms\": 50".to_owned()).await;
    assert_eq!(status, 400);
    assert_eq!(problem["type"], "/problems/invalid-request");

    let (status, problem) = send("text/plain", "{\"ttl_ms\": 5000}".to_owned()).await;
    assert_eq!(status, 415);
    assert_eq!(problem["type"], "/problems/unsupported-media-type");

    let (status, problem) = send("application/json", format!("\"{}\"", "x".repeat(1 << 20))).await;
    assert_eq!(status, 413);
    assert_eq!(problem["type"], "/problems/body-too-large");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_serves_its_health_status_metrics_and_openapi_document() {
    let cluster = Cluster::start_steady(3).await;
    let follower_url = cluster.url(cluster.follower().await);
    let api = &cluster.api;
    let get = async |path: &str| {
        api.send_once(Method::GET, &format!("{follower_url}{path}"), None).await.expect("the node responds")
    };

    get("/healthz").await.expect(200);
    get("/readyz").await.expect(200);
    let document = get("/openapi.json").await.expect(200);
    for path in ["/v1/sessions/{session_id}/acquisitions", "/v1/locks/{name}/break"] {
        assert!(document["paths"][path].is_object(), "{path} is described");
    }

    let status = get("/v1/cluster").await.expect(200);
    assert_eq!(status["role"], "follower");
    assert_eq!(status["leader"], cluster.leader().await + 1);
    assert_eq!(status["members"].as_array().map(Vec::len), Some(3));

    let (code, metrics) = api.send_raw(&follower_url, "GET", "/metrics").await;
    assert_eq!(code, 200);
    assert!(metrics.contains("raft_term{"), "{metrics}");
    assert!(metrics.contains("lock_sessions{"), "{metrics}");

    // The leader also reports its two followers, and reveals no secret.
    let leader_url = cluster.url(cluster.leader().await);
    let status = api
        .send_once(Method::GET, &format!("{leader_url}/v1/cluster"), None)
        .await
        .expect("the node responds")
        .expect(200);
    assert_eq!(status["replication"].as_array().map(Vec::len), Some(2));
    assert!(!status.to_string().contains("secret"));
    assert!(!status.to_string().contains(ADMIN_TOKEN));
}
