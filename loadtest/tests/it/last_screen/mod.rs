//! A run's final summary says what happened, even after faults or overload, and its suggested command works.

mod baseline;
mod disturbed;
mod overload;
mod quick;
mod suggestions;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use axum::Json;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};

use crate::is_burst_purchase;
use crate::toy::{Defect, ToyShop};

const COMPARE: &str = "compare --quick --experiments last-tickets --retry-ms 0";
const SALE: &str = "sale --iterations 1 --increase-rate 1000 --events 1 --report-file report.json";

/// A proxy for two mock shops: one that oversells, for the strategy `none`, and a correct one for the rest.
struct ShopProxy {
    /// While this is set, every second burst purchase gets 503 with this problem slug.
    refuses_with: Mutex<Option<&'static str>>,
    /// Called with each forwarded request's path and response body, which it may change.
    edit: Box<Edit>,
    correct_shop: ToyShop,
    overselling_shop: ToyShop,
    /// Whether requests go to `overselling_shop`, because it has the most recently created event.
    oversells: AtomicBool,
    /// Counts the burst purchases while `refuses_with` is set.
    purchases: AtomicU64,
    url: String,
}

type Edit = dyn Fn(&str, &mut Value) + Send + Sync;

impl ShopProxy {
    /// Starts a proxy that does not edit responses.
    async fn start(refuses_with: Option<&'static str>) -> Arc<Self> {
        let proxy = Self::start_editing(|_, _| {}).await;
        *proxy.refuses_with.lock().unwrap() = refuses_with;
        proxy
    }

    /// Starts a proxy that passes the shops' response bodies through `edit`.
    async fn start_editing(edit: impl Fn(&str, &mut Value) + Send + Sync + 'static) -> Arc<Self> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Arc::new(Self {
            refuses_with: Mutex::default(),
            edit: Box::new(edit),
            correct_shop: ToyShop::start(None).await,
            overselling_shop: ToyShop::start(Some(Defect::SellsForever)).await,
            oversells: AtomicBool::new(false),
            purchases: AtomicU64::new(0),
            url: format!("http://{}", listener.local_addr().unwrap()),
        });

        let shared = Arc::clone(&proxy);
        let client = testkit::http_client();
        let handler = move |method: Method, uri: Uri, headers: HeaderMap, body: String| {
            Arc::clone(&shared).forward(client.clone(), method, uri, headers, body)
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(handler)).into_future());
        proxy
    }

    /// Forwards a request to one of the shops, unless the proxy refuses it.
    async fn forward(
        self: Arc<Self>,
        client: reqwest::Client,
        method: Method,
        uri: Uri,
        mut headers: HeaderMap,
        body: String,
    ) -> Response {
        // A comparison's sides share idempotency keys, so scope them by buyer, as a real shop does.
        if let Some(key) = headers.get_mut("idempotency-key") {
            *key = format!("{key:?}{}", body.parse::<Value>().unwrap()["buyer"]).parse().unwrap();
        }
        if uri == "/v1/events" {
            // A round's event name contains its strategy.
            self.oversells.store(body.contains(" none "), Relaxed);
        }

        let refusal = *self.refuses_with.lock().unwrap();
        if let Some(slug) = refusal
            && is_burst_purchase(uri.path(), &body)
            && self.purchases.fetch_add(1, Relaxed) % 2 == 1
        {
            let problem = Json(json!({ "type": format!("/problems/{slug}") }));
            return (StatusCode::SERVICE_UNAVAILABLE, [("retry-after", "1")], problem).into_response();
        }

        let shop = if self.oversells.load(Relaxed) { &self.overselling_shop } else { &self.correct_shop };
        let url = format!("{}{uri}", shop.base());
        let response = client.request(method, url).headers(headers).body(body).send().await.unwrap();

        // The mock lacks these routes. Turn their 404 into 200, so that `edit` can supply a body.
        let status =
            if uri == "/v1/faults" || uri == "/v1/topology" { StatusCode::OK } else { response.status() };
        let mut headers = response.headers().clone();
        headers.remove("content-length");
        let mut body = response.json().await.unwrap_or_default();
        (self.edit)(uri.path(), &mut body);
        (status, headers, Json(body)).into_response()
    }
}

fn result_line(text: &str) -> &str {
    text.lines().find(|line| line.starts_with("Result: ")).expect(text)
}

fn read_page(folder: &std::path::Path) -> String {
    std::fs::read_to_string(folder.join("report.html")).unwrap()
}
