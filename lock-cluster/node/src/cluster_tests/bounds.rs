//! A member's resource bounds: its log length, and the number of waiting requests.

use axum::body::Body;
use axum::http::{Request, StatusCode, header};
use lock_api::{Acquire, Call, KeepAlive};
use lock_core::WaitMs;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt as _;

use super::*;
use crate::NodeFaults;
use crate::http::{Api, Tokens, router};
use crate::raft::storage::log::device::LogDevice as _;
use crate::raft::storage::log::disk::DiskLog;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compaction_bounds_the_log_length() {
    let mut cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await;
    for _ in 0..6 * SNAPSHOT_EVERY {
        service.propose(Batching::AtOnce, Command::Expire).await.unwrap();
    }
    eventually(DEADLINE, "a snapshot of nearly the whole log", async || {
        let status = service.status();
        (status.snapshot_index? + 2 * SNAPSHOT_EVERY > status.applied_index?).then_some(())
    })
    .await;

    cluster.stop(0).await;
    let no_faults = NodeFaults::new(false, &[]);
    let log = DiskLog::open(&cluster.dirs[0].path().join("log"), no_faults).unwrap();
    let state = log.state();
    let entries_kept = state.last.unwrap().index - state.purged.unwrap().index;
    assert!(entries_kept < 4 * SNAPSHOT_EVERY, "{entries_kept} entries were kept");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_full_of_waiting_acquires_refuses_the_next_and_still_keeps_sessions_alive() {
    let cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await;
    let session_id = open_session(service, LONG_TTL_MS).await;

    let tokens = Tokens { client: None, admin: None };
    let api = Api::new(service.clone(), tokens, None, CancellationToken::new());
    let router = router(api.clone(), service_core::faults::Faults::disabled(), Default::default());
    let post = |path: &str, body: &str| {
        let request = Request::post(format!("/v1/sessions/{session_id}/{path}"))
            .header(header::CONTENT_TYPE, "application/json")
            .body(Body::from(body.to_owned()))
            .unwrap();
        router.clone().oneshot(request)
    };

    let names = LockNames::parse(&["piped"]).unwrap();
    let piped_acquire =
        Acquire { acquire_id: AcquireId::new(2), names, wait_ms: WaitMs::ZERO, traceparent: None };
    let piped_acquire = Call::Acquire(session_id, piped_acquire);
    let keep_alive = Call::KeepAlive(session_id, KeepAlive::default());
    let acquire_json = r#"{ "acquire_id": 1, "names": ["gate"], "wait_ms": 0 }"#;

    // First limit: the table of waiting requests is full.
    let waiters = service.fill_waiter_table();
    let response = post("acquisitions", acquire_json).await.unwrap();
    assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(response.headers()[header::RETRY_AFTER], "1");
    assert_eq!(post("keep-alive", "{}").await.unwrap().status(), StatusCode::OK);
    drop(waiters);

    // Second limit: no further connection may wait. This also applies to the binary protocol (the pipe).
    let permits = api.exhaust_waiter_limit();
    let problem = api.call_over_pipe(piped_acquire).await.unwrap_err();
    assert_eq!(problem.reason, Reason::Overloaded);
    assert!(api.call_over_pipe(keep_alive).await.is_ok(), "a keep-alive is still served");
    let response = post("acquisitions", acquire_json).await.unwrap();
    assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(post("keep-alive", "{}").await.unwrap().status(), StatusCode::OK);
    drop(permits);

    // Below both limits, the same acquire succeeds.
    assert_eq!(post("acquisitions", acquire_json).await.unwrap().status(), StatusCode::CREATED);
}
