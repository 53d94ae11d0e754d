//! Retry helpers for runs that a machine stall can disturb.
//!
//! After a stall, a buyer may stop waiting for a rival, and a real shop may return 503 during an election.
//! `loadtest` then correctly reports that it tested nothing. These helpers repeat such a run if a stall was
//! detected, but never one that found a violated invariant.

use std::time::Instant;

use axum::body::Bytes;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use testkit::{DEADLINE, RETRY_AFTER, StallWatch, repeat_until};
use ticketing_types::header::IDEMPOTENT_REPLAYED;
use tokio::process::Command;

use crate::{run, says};

/// The exit status for a violated invariant.
pub(crate) const INVARIANT_VIOLATED: Option<i32> = Some(1);

/// Like [`run`], for a sale or a comparison whose buyers must compete.
pub(crate) async fn repeat_until_contested(command: &mut Command) -> (Option<i32>, String) {
    repeat_until("buyers compete", async || {
        let (status, text) = run(command).await;
        let had_no_contest =
            says(&text, "competed for the last seat of 0 of") || says(&text, "so nothing was tested");
        (status == INVARIANT_VIOLATED || !had_no_contest).then_some((status, text))
    })
    .await
}

/// Starts a proxy in front of a real shop, for scripts that send each request only once. After a stall, the
/// proxy retries for them while the shop returns 202 or `Retry-After`. Returns its URL.
pub(crate) async fn retrying_proxy(shop_url: &str) -> String {
    let shop_url = shop_url.to_owned();
    let client = testkit::http_client();
    let forward = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| {
        let request = client.request(method, format!("{shop_url}{uri}"));
        forward_retrying(request.headers(headers).body(body))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(forward)).into_future());
    url
}

async fn forward_retrying(request: reqwest::RequestBuilder) -> (StatusCode, HeaderMap, Bytes) {
    let send = || request.try_clone().unwrap().send();
    let began = Instant::now();
    // One stall justifies all retries, because recovering a purchase can take many seconds.
    let watch = StallWatch::start();
    let mut answer = send().await.unwrap();
    while needs_retry(&answer) && began.elapsed() < DEADLINE {
        if !watch.excuses(&format!("{} got {}", answer.url().path(), answer.status())) {
            break;
        }
        tokio::time::sleep(RETRY_AFTER).await;
        answer = send().await.unwrap();
        // For the script, this is still the first response.
        answer.headers_mut().remove(IDEMPOTENT_REPLAYED);
    }
    let status = answer.status();
    let mut headers = answer.headers().clone();
    // The proxy sends the body in one piece.
    headers.remove(header::TRANSFER_ENCODING);
    (status, headers, answer.bytes().await.unwrap())
}

fn needs_retry(answer: &reqwest::Response) -> bool {
    answer.status() == StatusCode::ACCEPTED || answer.headers().contains_key(header::RETRY_AFTER)
}
