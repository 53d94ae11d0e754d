//! How the bundled scripts parse `BASE_URL`, and how long they wait for a purchase.

use std::time::Duration;

use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use serde_json::json;

use crate::{command, exit, for_each_concurrent, run, spawn_server};

/// Just over k6's default timeout. The shop may need 90 seconds for a purchase.
const SLOW_PURCHASE: Duration = Duration::from_secs(61);

#[tokio::test]
async fn base_url_can_be_copied_from_a_browser() {
    let shop = mock_behind_prefix("/tickets", Duration::ZERO).await;
    let pages = ["/", "/#opening", "?lang=es", "/explore?event=a#sale", "/docs/index.html#/events"];
    let cases = pages.into_iter().flat_map(|page| [("last-ticket.js", page), ("double-click.js", page)]);
    let others = [("steady-buyers.js", "/buy"), ("ready.js", "/notes")];
    for_each_concurrent(cases.chain(others), async |(script, page)| {
        assert_passes(script, &format!("{shop}{page}")).await;
    })
    .await;
}

#[tokio::test]
async fn a_proxy_prefix_may_have_the_name_of_a_page() {
    let shop = mock_behind_prefix("/buy", Duration::ZERO).await;
    let scripts = ["last-ticket.js", "double-click.js", "steady-buyers.js", "ready.js"];
    let cases = scripts.into_iter().flat_map(|script| [(script, ""), (script, "/buy?lang=es")]);
    for_each_concurrent(cases, async |(script, page)| {
        assert_passes(script, &format!("{shop}{page}")).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_purchase_may_take_longer_than_the_default_timeout() {
    let shop = mock_behind_prefix("/tickets", SLOW_PURCHASE).await;
    tokio::join!(assert_passes("last-ticket.js", &shop), assert_passes("double-click.js", &shop));
}

/// Runs a bundled script with one buyer.
async fn assert_passes(script: &str, base_url: &str) {
    let dir = tempfile::tempdir().unwrap();
    let args = format!("run -e BUYERS=1 -e SALE_SECONDS=1 -e BASE_URL={base_url}");
    let path = format!("{}/scripts/{script}", env!("CARGO_MANIFEST_DIR"));
    let (status, _) = run(command(&args, dir.path()).arg(path)).await;

    assert_eq!(status, Some(exit::OK), "{script} with {base_url}");
}

/// Returns the base URL of a mock shop. As behind a reverse proxy, a script must keep its path prefix.
async fn mock_behind_prefix(prefix: &str, purchase_time: Duration) -> String {
    let buy = move |_body: String| async move {
        tokio::time::sleep(purchase_time).await;
        StatusCode::CREATED
    };
    let audit = async || Json(json!({ "verdict": "pass", "sold": 1, "oversold": 0, "double_charged": 0 }));
    let list_events = async || Json(json!({ "events": [] }));
    let routes = Router::new()
        .route("/readyz", get(async || ()))
        .route("/v1/events", get(list_events).post(async |_body: String| StatusCode::CREATED))
        .route("/v1/purchases", post(buy))
        .route("/v1/audit/{id}", get(audit));
    format!("{}{prefix}", spawn_server(Router::new().nest(prefix, routes)).await)
}
