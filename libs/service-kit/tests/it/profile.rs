//! Tests that a service reports its cargo profile at `/healthz`, and how a client reads it.

use axum::{Json, Router, routing::get};
use serde_json::json;
use service_kit::client::http_client;
use service_kit::profile;

use crate::support::{service, start_with};

#[tokio::test]
async fn a_service_names_the_profile_of_its_build() {
    let demo = start_with(Router::new(), service());
    let name = profile::of_service(&http_client(), &demo.url).await;
    assert_eq!(name, profile::NAME);
    assert_ne!(name, "unknown");
}

#[tokio::test]
async fn a_profile_that_is_missing_or_not_a_name_is_unknown() {
    for (healthz_body, expected) in [
        (json!({ "profile": "demo" }), "demo"),
        (json!({ "status": "ok", "version": "0.2.0" }), "unknown"),
        (json!({ "profile": "" }), "unknown"),
        (json!({ "profile": "two\nlines" }), "unknown"),
        // A name has at most 40 bytes.
        (json!({ "profile": "x".repeat(41) }), "unknown"),
    ] {
        // The service has its own `/healthz`, so the fake one needs another base URL.
        let routes = Router::new().route("/other/healthz", get(async move || Json(healthz_body)));
        let demo = start_with(routes, service());

        let name = profile::of_service(&http_client(), &format!("{}/other", demo.url)).await;
        assert_eq!(name, expected);
    }
}
