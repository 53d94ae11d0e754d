//! Retries and latencies of a shop that sheds load.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;

use super::{SALE, ShopProxy, page};
use crate::toy::ToyShop;
use crate::{loadtest, report, says};

const COMPARE: &str = "compare --quick --experiments last-tickets --strategies raft --buyers 6 --capacity 2";
const HOUR_S: u64 = 3600;

/// A toy shop that rejects the first request of each of the first buyers with `Retry-After`.
struct SheddingShop {
    url: String,
    /// The key of each rejected request, and when it was rejected.
    rejected: Mutex<Vec<(String, Instant)>>,
    /// The time from each rejection to its retry.
    pauses: Mutex<Vec<Duration>>,
}

impl SheddingShop {
    async fn start(buyers: usize, retry_after_s: u64) -> &'static Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let this = Self { url, rejected: Mutex::default(), pauses: Mutex::default() };
        let this: &'static Self = Box::leak(Box::new(this));
        let toy: &'static ToyShop = Box::leak(Box::new(ToyShop::start(None).await));
        let respond = async move |request: Request| {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            let key = head.headers.get("idempotency-key").map_or("", |key| key.to_str().unwrap());
            if key.starts_with("burst") && this.rejects(key, buyers) {
                let headers = [("retry-after", retry_after_s.to_string())];
                let problem = r#"{"type": "/problems/overloaded"}"#;
                return (StatusCode::SERVICE_UNAVAILABLE, headers, problem).into_response();
            }
            let request = testkit::http_client().request(head.method, format!("{}{}", toy.base(), head.uri));
            let response = request.headers(head.headers).body(body).send().await.unwrap();
            (response.status(), response.headers().clone(), response.bytes().await.unwrap()).into_response()
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        this
    }

    fn rejects(&self, key: &str, buyers: usize) -> bool {
        let mut rejected = self.rejected.lock().unwrap();
        if let Some((_, at)) = rejected.iter().find(|(earlier, _)| earlier == key) {
            self.pauses.lock().unwrap().push(at.elapsed());
            return false;
        }
        let is_rejected = rejected.len() < buyers;
        if is_rejected {
            rejected.push((key.to_owned(), Instant::now()));
        }
        is_rejected
    }
}

#[tokio::test]
async fn buyers_honour_retry_after_and_the_summary_and_the_report_count_their_retries() {
    let shop = SheddingShop::start(4, 2).await;
    let out = tempfile::tempdir().unwrap();
    let (_, text) = loadtest(&format!("{COMPARE} --target {}", shop.url), out.path()).await;

    let pauses = shop.pauses.lock().unwrap();
    assert_eq!(pauses.len(), 4);
    assert!(pauses.iter().all(|pause| *pause >= Duration::from_secs(2)), "{pauses:?}");
    let sentence = "Of 6 served buyers, 4 had to retry, because the shop was too busy.";
    assert!(says(&text, sentence));
    assert!(says(&text, "All 6 buyers were served in the end."));
    assert!(says(&page(out.path()), sentence));
    assert!(says(&page(out.path()), "admits at most 32 purchases of an event at once"));
    let account = &report(out.path())["strategies"][0]["rounds"][0]["account"];
    assert_eq!(account["retried"], serde_json::json!({ "503 overloaded": 4 }));
}

#[thorough::only]
#[tokio::test]
async fn a_buyer_makes_one_last_attempt_when_retry_after_exceeds_the_budget() {
    let shop = SheddingShop::start(4, HOUR_S).await;
    let out = tempfile::tempdir().unwrap();
    let words = format!("{COMPARE} --retry-ms 10s --target {}", shop.url);
    let (_, text) = tokio::time::timeout(testkit::DEADLINE, loadtest(&words, out.path())).await.unwrap();
    assert!(says(&text, "All 6 buyers were served in the end."));
    assert_eq!(shop.pauses.lock().unwrap().len(), 4);
}

#[tokio::test]
async fn a_ticket_threshold_ignores_rejections_and_agrees_with_the_summary() {
    let proxy = ShopProxy::start(Some("overloaded")).await;
    let out = tempfile::tempdir().unwrap();
    let words =
        format!("{SALE} --users 8 --capacity 500 --threshold ticket_p50<0.001 --target {}", proxy.url);
    let (status, text) = loadtest(&words, out.path()).await;
    assert_eq!(status, Some(4));

    let report = report(out.path());
    let times = &report["figures"]["tickets"]["ticket_ms"];
    assert_eq!(report["result"]["checks"][0]["value"], times["p50"]);
    // With four tickets, the nearest rank of p80 is the last one. Interpolation would give less.
    assert_eq!(times["p80"], times["max"]);
    let median = text.split_once(" median ").unwrap().1.split_once(',').unwrap().0;
    assert!(says(&text, &format!("threshold missed: ticket_p50 < 0.001, it was {median} for 4 tickets")));
}
