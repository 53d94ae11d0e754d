//! Retry helpers for runs that a machine stall can disturb.
//!
//! A stall can keep two buyers' purchases from overlapping, or trigger an election during which a real shop
//! returns 503. `loadtest` then correctly reports that it tested nothing. These helpers retry only on
//! evidence of a busy machine, and never repeat a run that found a violated invariant.

use std::time::Instant;

use axum::body::Bytes;
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use testkit::{DEADLINE, RETRY_AFTER, StallWatch, repeat_until};
use ticketing_types::header::IDEMPOTENT_REPLAYED;
use tokio::process::Command;

use crate::{exit, has_phrase, run, spawn_server};

/// Like [`run`], but repeats a sale or a comparison in which a stall kept the buyers from competing.
pub(crate) async fn repeat_until_contested(command: &mut Command) -> (Option<i32>, String) {
    repeat_until("buyers compete", async || {
        let (status, output) = run(command).await;
        let had_no_contest = has_phrase(&output, "competed for the last seat of 0 of")
            || has_phrase(&output, "so nothing was tested")
            || has_phrase(&output, "no two buyers wanted a last seat")
            || has_phrase(&output, "no buyer's clicks overlapped");
        (status == Some(exit::VIOLATION) || !had_no_contest).then_some((status, output))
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
    spawn_server(axum::Router::new().fallback(forward)).await
}

/// Sends `request`, retries it if the machine has stalled, and returns the last response.
async fn forward_retrying(request: reqwest::RequestBuilder) -> (StatusCode, HeaderMap, Bytes) {
    let send = || request.try_clone().unwrap().send();
    let started_at = Instant::now();
    // One stall justifies all retries, because recovering a purchase can take many seconds.
    let watch = StallWatch::start();
    let mut response = send().await.unwrap();
    while needs_retry(&response) && started_at.elapsed() < DEADLINE {
        if !watch.excuses(&format!("{} got {}", response.url().path(), response.status())) {
            break;
        }
        tokio::time::sleep(RETRY_AFTER).await;
        response = send().await.unwrap();
        // For the script, this is still the first response.
        response.headers_mut().remove(IDEMPOTENT_REPLAYED);
    }

    let status = response.status();
    let mut headers = response.headers().clone();
    // The proxy sends the body in one piece.
    headers.remove(header::TRANSFER_ENCODING);
    (status, headers, response.bytes().await.unwrap())
}

fn needs_retry(response: &reqwest::Response) -> bool {
    response.status() == StatusCode::ACCEPTED || response.headers().contains_key(header::RETRY_AFTER)
}
