//! Tests when a [`HeaderCheck`] runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

use axum::{Router, http::HeaderMap, routing::put};
use futures::future::{BoxFuture, ready};
use service_kit::{CallError, HeaderCheck, Peer, Problem};
use testkit::DEADLINE;

use crate::support::{client_without_timeout, start};

/// Rejects all headers while the flag is set.
#[derive(Debug)]
struct RejectIf(Arc<AtomicBool>);

impl HeaderCheck for RejectIf {
    fn add_headers(&self, _: &mut HeaderMap) {}

    fn check<'a>(&'a self, _: &'a HeaderMap, _: bool) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(ready(if self.0.load(SeqCst) { Err(Problem::internal()) } else { Ok(()) }))
    }

    fn prepare_write(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(Ok(())))
    }
}

#[tokio::test]
async fn no_write_is_sent_before_a_response_has_passed_the_check() {
    let writes = Arc::new(AtomicU32::new(0));
    let counter = writes.clone();
    let demo = start(Router::new().route("/", put(async move || _ = counter.fetch_add(1, SeqCst))));
    let rejects = Arc::new(AtomicBool::new(true));
    let peer =
        Peer::new(&client_without_timeout(), "demo", std::slice::from_ref(&demo.url), DEADLINE).unwrap();
    let peer = peer.checked_with(RejectIf(rejects.clone()));

    peer.identify().await;
    let error = peer.put("/").send::<()>().await.unwrap_err();
    assert!(matches!(error, CallError::Busy { .. }), "{error}");
    assert_eq!(writes.load(SeqCst), 0);

    rejects.store(false, SeqCst);
    peer.put("/").send::<()>().await.unwrap();

    // Later writes need no extra request, so only their own responses are checked.
    rejects.store(true, SeqCst);
    let error = peer.put("/").send::<()>().await.unwrap_err();
    assert!(matches!(error, CallError::Unknown { .. }), "{error}");
    assert_eq!(writes.load(SeqCst), 2);
}
