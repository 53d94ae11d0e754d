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
        service.propose(Command::Expire).await.unwrap();
    }
    eventually(DEADLINE, "a snapshot of nearly all of it", async || {
        let status = service.status();
        (status.snapshot_index? + 2 * SNAPSHOT_EVERY > status.applied_index?).then_some(())
    })
    .await;
    cluster.stop(0).await;
    let log = DiskLog::open(&cluster.dirs[0].path().join("log"), NodeFaults::new(false, &[])).unwrap();
    let state = log.state();
    let kept = state.last.unwrap().index - state.purged.unwrap().index;
    assert!(kept < 4 * SNAPSHOT_EVERY, "{kept} entries were kept");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_full_of_waiting_acquires_refuses_the_next_and_still_keeps_sessions_alive() {
    let cluster = Cluster::start(1).await;
    let service = cluster.leader_service().await;
    let session_id = open_session(service, 300_000).await;
    let tokens = Tokens { client: None, admin: None };
    let api = Api::new(service.clone(), tokens, None, CancellationToken::new());
    let router = router(api.clone(), service_kit::Faults::disabled(), Default::default());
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
    let acquire = r#"{ "acquire_id": 1, "names": ["gate"], "wait_ms": 0 }"#;

    let full = service.fill_up();
    let refused = post("acquisitions", acquire).await.unwrap();
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(refused.headers()[header::RETRY_AFTER], "1");
    assert_eq!(post("keep-alive", "{}").await.unwrap().status(), StatusCode::OK);
    drop(full);

    let full = api.fill_connections();
    let refused = api.call_over_pipe(piped_acquire).await.unwrap_err();
    assert_eq!(refused.reason, Reason::Overloaded);
    assert!(api.call_over_pipe(keep_alive).await.is_ok(), "it does not wait");
    let refused = post("acquisitions", acquire).await.unwrap();
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(post("keep-alive", "{}").await.unwrap().status(), StatusCode::OK);
    drop(full);
    assert_eq!(post("acquisitions", acquire).await.unwrap().status(), StatusCode::CREATED);
}
