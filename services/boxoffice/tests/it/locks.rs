//! Tests reading a lock through the box office, which must find the lock cluster's leader and hide session
//! ids.

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use boxoffice::Config;
use serde_json::json;
use service_core::problem::Problem;

use crate::stub::{BoxOffice, Stub, config, lock_args, unreachable_url};

#[tokio::test]
async fn the_locks_come_from_whichever_node_leads_and_have_no_session_ids() {
    let not_leader = async || Problem::new(StatusCode::MISDIRECTED_REQUEST, "not-leader");
    let follower = Stub::start(Router::new().fallback(not_leader));

    let holder = json!({
        "session_id": "secret", "acquire_id": 1, "label": "inventory-1", "fencing_token": 7, "held_ms": 3
    });
    let lock = json!({"name": "event/gala", "holder": holder, "waiters": [], "waiters_total": 0});
    let leader = Stub::start(Router::new().route("/v1/locks/event/gala", get(async move || Json(lock))));

    let office = BoxOffice::start(Config {
        cluster: lock_args(vec![unreachable_url(), follower.url(), leader.url()]),
        ..config()
    })
    .await;

    let lock = office.get_json("/v1/locks/event/gala").await;
    assert_eq!(lock["holder"]["fencing_token"], 7, "{lock}");
    assert!(!lock.to_string().contains("secret"), "{lock}");

    leader.stop().await;
    assert_eq!(office.get_json("/v1/locks/event/gala").await["type"], "/problems/lock-cluster-unavailable");
}
