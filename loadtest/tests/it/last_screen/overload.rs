//! How the summary and the reports show retries and latencies when the shop sheds load with 503.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::IntoResponse as _;

use super::{SALE, ShopProxy, read_page};
use crate::toy::ToyShop;
use crate::{exit, has_phrase, loadtest, read_report};

const COMPARE: &str = "compare --quick --experiments last-tickets --strategies raft --buyers 6 --capacity 2";
const HOUR_S: u64 = 3600;

/// A proxy for a mock shop. It rejects the first few buyers once each, with 503 and `Retry-After`.
struct SheddingShop {
    url: String,
    /// The key of each rejected request, and when it was rejected.
    rejected: Mutex<Vec<(String, Instant)>>,
    /// The time from each rejection to its retry.
    retry_delays: Mutex<Vec<Duration>>,
}

impl SheddingShop {
    /// Starts a shop that rejects this many `buyers`. It is leaked, so that its handler can borrow it.
    async fn start(buyers: usize, retry_after_s: u64) -> &'static Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let shop = Self { url, rejected: Mutex::default(), retry_delays: Mutex::default() };
        let shop: &'static Self = Box::leak(Box::new(shop));
        let toy: &'static ToyShop = Box::leak(Box::new(ToyShop::start(None).await));

        let respond = async move |request: Request| {
            let (head, body) = request.into_parts();
            let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
            let key = head.headers.get("idempotency-key").map_or_default(|key| key.to_str().unwrap());
            // Buyers' keys begin with `burst`. The probe purchase before the run must get through.
            if key.starts_with("burst") && shop.should_reject(key, buyers) {
                let headers = [("retry-after", retry_after_s.to_string())];
                let problem = r#"{"type": "/problems/overloaded"}"#;
                return (StatusCode::SERVICE_UNAVAILABLE, headers, problem).into_response();
            }
            let request = testkit::http_client().request(head.method, format!("{}{}", toy.base(), head.uri));
            let response = request.headers(head.headers).body(body).send().await.unwrap();
            (response.status(), response.headers().clone(), response.bytes().await.unwrap()).into_response()
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        shop
    }

    /// Decides whether to reject the request with this idempotency key, and records a rejection or a retry.
    fn should_reject(&self, key: &str, buyers: usize) -> bool {
        let mut rejected = self.rejected.lock().unwrap();
        if let Some((_, rejected_at)) = rejected.iter().find(|(earlier, _)| earlier == key) {
            self.retry_delays.lock().unwrap().push(rejected_at.elapsed());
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
    let rejected_buyers = 4;
    let retry_after_s = 2;
    let shop = SheddingShop::start(rejected_buyers, retry_after_s).await;
    let dir = tempfile::tempdir().unwrap();
    let (_, output) = loadtest(&format!("{COMPARE} --target {}", shop.url), dir.path()).await;

    let retry_delays = shop.retry_delays.lock().unwrap();
    assert_eq!(retry_delays.len(), rejected_buyers);
    assert!(
        retry_delays.iter().all(|delay| *delay >= Duration::from_secs(retry_after_s)),
        "{retry_delays:?}"
    );

    let sentence = "Of 6 served buyers, 4 had to retry, because the shop was too busy, in";
    assert!(has_phrase(&output, sentence));
    assert!(has_phrase(&output, "All 6 buyers were served in the end."));
    assert!(has_phrase(&read_page(dir.path()), sentence));
    assert!(has_phrase(&read_page(dir.path()), "admits at most 32 purchases of an event at once"));

    let account = &read_report(dir.path())["experiments"][0]["sides"][0]["rounds"][0]["account"];
    assert_eq!(account["retried"], serde_json::json!({ "503 overloaded": 4 }));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_buyer_makes_one_last_attempt_when_retry_after_exceeds_the_budget() {
    let shop = SheddingShop::start(4, HOUR_S).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("{COMPARE} --retry-ms 10s --target {}", shop.url);
    let (_, output) = tokio::time::timeout(testkit::DEADLINE, loadtest(&args, dir.path())).await.unwrap();

    assert!(has_phrase(&output, "All 6 buyers were served in the end."));
    assert_eq!(shop.retry_delays.lock().unwrap().len(), 4);
}

#[tokio::test]
async fn a_ticket_threshold_ignores_rejections_and_agrees_with_the_summary() {
    let proxy = ShopProxy::start(Some("overloaded")).await;
    let dir = tempfile::tempdir().unwrap();
    let args = format!("{SALE} --users 8 --capacity 500 --threshold ticket_p50<0.001 --target {}", proxy.url);
    let (status, output) = loadtest(&args, dir.path()).await;

    assert_eq!(status, Some(exit::THRESHOLD_MISSED));

    let report = read_report(dir.path());
    let times = &report["figures"]["tickets"]["ticket_ms"];
    assert_eq!(report["result"]["checks"][0]["value"], times["p50"]);
    // Percentiles use the nearest rank, so p80 of four tickets is the maximum. Interpolation would give less.
    assert_eq!(times["p80"], times["max"]);

    let median = output.split_once(" median ").unwrap().1.split_once(',').unwrap().0;
    assert!(has_phrase(
        &output,
        &format!("threshold missed: ticket_p50 < 0.001, it was {median} for 4 tickets")
    ));
}
