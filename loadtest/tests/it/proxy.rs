//! A shop behind a reverse proxy.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};

use crate::toy::ToyShop;
use crate::{exit, for_each_concurrent, loadtest, spawn_server};

/// Sends a request to the shop, and streams its response.
pub(crate) async fn forward(client: reqwest::Client, shop_url: String, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let request = client.request(head.method, format!("{shop_url}{}", head.uri)).headers(head.headers);
    let response = request.body(to_bytes(body, usize::MAX).await.unwrap()).send().await.unwrap();
    (response.status(), response.headers().clone(), Body::from_stream(response.bytes_stream()))
        .into_response()
}

#[tokio::test]
async fn a_proxy_prefix_may_have_the_name_of_a_page() {
    for_each_concurrent(["/buy", "/buy/#opening", "/buy/buy?lang=es"], async |path| {
        let toy = ToyShop::start(None).await;
        let client = testkit::http_client();
        let toy_url = toy.base();
        let shop = Router::new().fallback(move |request: Request| {
            let is_event_list = request.method() == "GET" && request.uri().path() == "/v1/events";
            let forwarded = forward(client.clone(), toy_url.clone(), request);
            // The mock shop cannot list its events.
            async move { if is_event_list { "{}".into_response() } else { forwarded.await } }
        });
        let proxy = spawn_server(Router::new().nest("/buy", shop)).await;

        let dir = tempfile::tempdir().unwrap();
        let args = format!("sale --users 1 --iterations 1 --threshold sold==1 --target {proxy}{path}");
        assert_eq!(loadtest(&args, dir.path()).await.0, Some(exit::OK), "{path}");
    })
    .await;
}

#[tokio::test]
async fn throughput_names_the_limit_that_a_response_exceeds() {
    for_each_concurrent(["sales", "burst"], async |measurement| {
        let toy = ToyShop::start(None).await;
        let (client, toy_url) = (testkit::http_client(), toy.base());
        let sales = std::sync::Arc::new(std::sync::atomic::AtomicU32::new(0));
        let proxy = spawn_server(Router::new().fallback(async move |request: Request| {
            // The first purchase is the probe.
            let is_purchase = request.uri().path() == "/v1/purchases";
            if is_purchase && sales.fetch_add(1, std::sync::atomic::Ordering::Relaxed) == 1 {
                return " ".repeat(buyers::PurchaseResponse::LEN_MAX + 1).into_response();
            }
            forward(client, toy_url, request).await
        }))
        .await;

        let dir = tempfile::tempdir().unwrap();
        let args = format!(
            "throughput --strategies raft --rounds 1 --seconds 0.5 --measure {measurement} --target {proxy}"
        );
        let (status, output) = loadtest(&args, dir.path()).await;
        assert_ne!(status, Some(exit::OK));
        let limit = service_kit::response_body::TooLarge(buyers::PurchaseResponse::LEN_MAX);
        assert!(crate::has_phrase(&output, &limit.to_string()) && !output.contains("no response"));
    })
    .await;
}
