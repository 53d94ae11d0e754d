//! Labs that demonstrate the lock must report the anomalies if that lock is broken.
//!
//! A proxy simulates a lock that does not exclude other instances: it replaces the strategy `raft-unfenced`
//! (the distributed lock alone) with `process` (a mutex per instance). It does not touch `raft`, which also
//! checks each write and so would hide such a bug.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use axum::Router;
use axum::http::header::{CONTENT_LENGTH, HOST};
use axum::http::{HeaderMap, HeaderValue, Method, Uri};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio_util::task::AbortOnDropHandle;

use super::{EXIT_EFFECT_NOT_SEEN, lab_command, shop_with_a_race};

const LOCK_STRATEGY: &str = "raft-unfenced";
const MUTEX_STRATEGY: &str = "process";

/// Forwards requests to `shop`, and counts those whose lock it replaces.
fn proxy(shop: String, replaced: Arc<AtomicUsize>) -> Router {
    let client = service_kit::client::http_client();
    Router::new().fallback(move |method: Method, uri: Uri, mut headers: HeaderMap, body: String| async move {
        // A request can select its strategy in a header or in its body.
        for value in headers.values_mut().filter(|value| **value == LOCK_STRATEGY) {
            *value = HeaderValue::from_static(MUTEX_STRATEGY);
            replaced.fetch_add(1, Relaxed);
        }
        replaced.fetch_add(body.matches(LOCK_STRATEGY).count(), Relaxed);

        // The client sets these again, for the new body and address.
        headers.remove(CONTENT_LENGTH);
        headers.remove(HOST);
        let request = client.request(method, format!("{shop}{uri}")).headers(headers);
        let response = request.body(body.replace(LOCK_STRATEGY, MUTEX_STRATEGY)).send().await.unwrap();
        (response.status(), response.headers().clone(), response.bytes().await.unwrap())
    })
}

/// Runs a lab through the proxy. The lab must select the lock strategy exactly `lock_requests` times.
async fn assert_reports_broken_lock(lab_number: &str, lock_requests: usize) {
    let (shop, url) = shop_with_a_race().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = listener.local_addr().unwrap().to_string();
    let replaced = Arc::new(AtomicUsize::new(0));
    let server = axum::serve(listener, proxy(url, replaced.clone()));
    let _server = AbortOnDropHandle::new(tokio::spawn(server.into_future()));

    let mut lab = Command::from(lab_command(&[lab_number, "--no-pause", "--target", &target]));
    let printed = testkit::repeat_until("a race between the two instances", async || {
        let output = lab.output().await.unwrap();
        eprintln!("{output:?}");
        assert_eq!(replaced.swap(0, Relaxed), lock_requests, "the sale with the lock alone runs once");

        let printed = String::from_utf8(output.stdout).unwrap();
        if !printed.contains("The lock did not prevent the race") {
            return None;
        }
        assert_eq!(output.status.code(), Some(EXIT_EFFECT_NOT_SEEN));
        Some(printed)
    })
    .await;

    assert!(!printed.contains("The right answer"));
    assert!(printed.contains("Run it again.\n\nBy hand"), "no explanation credits the lock");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn labs_3_and_8_report_a_lock_that_oversells() {
    assert_reports_broken_lock("3", 1).await;
    assert_reports_broken_lock("8", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_12_reports_a_lock_that_lets_both_clicks_buy() {
    // The event's name has the strategy too.
    assert_reports_broken_lock("12", 3).await;
}
