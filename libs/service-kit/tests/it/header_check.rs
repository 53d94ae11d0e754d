//! Tests when a [`HeaderCheck`] runs.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

use axum::{Json, Router, http::HeaderMap, routing::put};
use futures::future::{BoxFuture, ready};
use service_core::problem::Problem;
use service_kit::header_check::HeaderCheck;
use service_kit::peer::{CallError, Peer};
use testkit::DEADLINE;

use crate::support::{client_without_timeout, service, start, start_with};

/// Rejects all headers while the flag is set.
#[derive(Debug)]
struct RejectIf(Arc<AtomicBool>);

impl HeaderCheck for RejectIf {
    fn add_headers(&self, _: &mut HeaderMap) {}

    fn is_from_partner(&self, _: &HeaderMap) -> bool {
        true
    }

    fn check<'a>(&'a self, _: &'a HeaderMap, _: bool) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(ready(if self.0.load(SeqCst) { Err(Problem::internal()) } else { Ok(()) }))
    }

    fn prepare_write(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(Ok(())))
    }

    fn finish_write(&self) {}
}

/// Counts the finished writes. Its partners send the header `partner`.
#[derive(Debug, Clone, Default)]
struct CountWrites(Arc<AtomicU32>);

impl HeaderCheck for CountWrites {
    fn add_headers(&self, headers: &mut HeaderMap) {
        headers.insert("partner", 1.into());
    }

    fn is_from_partner(&self, headers: &HeaderMap) -> bool {
        headers.contains_key("partner")
    }

    fn check<'a>(&'a self, _: &'a HeaderMap, _: bool) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(ready(Ok(())))
    }

    fn prepare_write(&self) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(ready(Ok(())))
    }

    fn finish_write(&self) {
        self.0.fetch_add(1, SeqCst);
    }
}

#[tokio::test]
async fn both_partners_finish_a_write_after_its_handler_and_no_other_request() {
    let (caller, callee) = (CountWrites::default(), CountWrites::default());
    let finished = callee.0.clone();
    let handler = put(async move || Json(finished.load(SeqCst))).get(async || ());
    let demo = start_with(Router::new().route("/", handler), service().checked_with(callee.clone()));
    let stranger =
        Peer::new(&client_without_timeout(), "demo", std::slice::from_ref(&demo.url), DEADLINE).unwrap();
    let partner = stranger.clone().checked_with(caller.clone());

    stranger.put("/").send::<u32>().await.unwrap();
    partner.get("/").send::<()>().await.unwrap();
    let finished_before_handler = partner.put("/").send::<u32>().await.unwrap().body;

    assert_eq!(finished_before_handler, 0);
    assert_eq!([caller, callee].map(|check| check.0.load(SeqCst)), [1, 1]);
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
    assert_matches!(error, CallError::Busy { .. }, "{error}");
    assert_eq!(writes.load(SeqCst), 0);

    rejects.store(false, SeqCst);
    peer.put("/").send::<()>().await.unwrap();

    // Later writes need no extra request, so only their own responses are checked.
    rejects.store(true, SeqCst);
    let error = peer.put("/").send::<()>().await.unwrap_err();
    assert_matches!(error, CallError::Unknown { .. }, "{error}");
    assert_eq!(writes.load(SeqCst), 2);
}
