//! For `loadtest race`, a rejected buyer has competed for a seat only if the rejection means "sold out". It
//! recognizes that by the RFC 9457 status, type, title and detail, unless the type or title is generic.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::Json;
use axum::http::StatusCode;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use tokio::sync::Barrier;

use super::verdicts::seeds_or;
use crate::stalls::retrying_proxy;
use crate::{exit, for_each_concurrent, has_phrase, loadtest, real_shop};

const BUYERS: usize = 5;
/// Problem types that identify one kind of error.
const SPECIFIC_TYPES: [&str; 4] =
    ["/errors/full", "https://shop.example/p#agotado", "urn:shop:error:14092", "tag:shop.example,2026:voll"];
/// Problem types that say no more than the HTTP status, for which `CODE` stands.
const GENERIC_TYPES: [&str; 10] = [
    "about:blank",
    "https://tools.ietf.org/html/rfc9110#section-15.5.10",
    "https://www.rfc-editor.org/rfc/rfc7231#section-6.5.8",
    "http://www.w3.org/Protocols/rfc2616/rfc2616-sec10.html",
    "https://developer.mozilla.org/en-US/docs/Web/HTTP/Status/CODE",
    "https://httpstatuses.io/CODE",
    "https://www.iana.org/assignments/http-status-codes",
    "/errors/CODE",
    "error",
    "",
];

/// How a shop rejects buyers in the final burst, and after it.
#[derive(Debug, Clone)]
struct Rejections {
    in_burst: Value,
    later: Value,
}

impl Rejections {
    /// Returns two responses for the same problem, which differ in an order id or an extension field.
    fn generate(seed: u64) -> Self {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let later = json!({
            "status": ([400, 403, 409, 410, 422].choose(rng)),
            "type": SPECIFIC_TYPES.choose(rng),
            "title": (["No seats left", "Agotado", "售罄"].choose(rng)),
            "detail": "no seat for order 7",
            "final": true,
        });
        let mut in_burst = later.clone();
        match rng.random_range(0..3) {
            0 => in_burst["detail"] = "no seat for order a81f".into(),
            1 => in_burst["final"] = false.into(),
            _ => in_burst["holds"] = json!([{ "seconds": 60 }]),
        }
        Self { in_burst, later }
    }

    /// Sets a field in both responses. In `value`, `CODE` stands for the HTTP status.
    fn with_field(mut self, field: &str, value: &str) -> Self {
        self.later[field] = value.replace("CODE", &self.later["status"].to_string()).into();
        self.in_burst[field] = self.later[field].clone();
        self
    }

    /// Tests a shop that sells this many tickets for one seat.
    async fn race(self, tickets: usize) -> (Option<i32>, String) {
        let purchases = Arc::new(AtomicUsize::new(0));
        let burst = Arc::new(Barrier::new(BUYERS));
        let buy = async move |_body: String| {
            let number = 1 + purchases.fetch_add(1, Ordering::Relaxed);
            if number <= BUYERS {
                burst.wait().await;
            }
            if number <= tickets {
                return (StatusCode::CREATED, Json(json!({ "id": number })));
            }
            let body = if number <= BUYERS { self.in_burst.clone() } else { self.later.clone() };
            (body["status"].to_string().parse().unwrap(), Json(body))
        };

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let args = format!("race {}/buy --seats 1 --buyers {BUYERS}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(buy)).into_future());
        loadtest(&args, "/".as_ref()).await
    }

    /// Asserts that a correct shop gets the verdict "unknown", because its two rejections do not match.
    async fn assert_unknown(self) {
        let (status, output) = self.clone().race(1).await;
        assert_eq!(status, Some(exit::UNKNOWN), "{self:?}\n{output}");
        assert!(has_phrase(&output, " 0 of them competed"), "{self:?}\n{output}");
    }
}

fn seeds() -> std::ops::Range<u64> {
    seeds_or(if testkit::is_thorough() { "0..20" } else { "0..2" })
}

#[tokio::test]
async fn a_generated_shop_with_one_problem_type_passes_unless_it_oversells() {
    for_each_concurrent(seeds(), async |seed| {
        for (tickets, expected_status) in [(1, exit::OK), (2, exit::VIOLATION)] {
            let (status, output) = Rejections::generate(seed).race(tickets).await;
            assert_eq!(status, Some(expected_status), "seed {seed}\n{output}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_type_that_only_names_the_status_does_not_identify_a_rejection() {
    for_each_concurrent(seeds().zip(GENERIC_TYPES.into_iter().cycle()), async |(seed, generic)| {
        Rejections::generate(seed).with_field("type", generic).assert_unknown().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_title_that_only_names_the_status_does_not_identify_a_rejection() {
    Rejections::generate(0).with_field("title", "Conflict").assert_unknown().await;
}

#[tokio::test]
#[ignore = "slow"]
async fn another_status_type_title_or_detail_is_another_rejection() {
    let changes = [
        ("status", json!(423)),
        ("type", json!("/errors/captcha")),
        ("title", json!("No bots")),
        ("detail", json!("no such customer")),
    ];

    for_each_concurrent(seeds().zip(changes.into_iter().cycle()), async |(seed, (field, value))| {
        let mut rejections = Rejections::generate(seed);
        rejections.in_burst[field] = value;
        rejections.assert_unknown().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn last_ticket_passes_with_its_lock_and_oversells_without_it() {
    let target = real_shop().await;
    let origin = retrying_proxy(target.shop.base()).await;
    // The delay makes purchases overlap even on a busy machine.
    let unlocked = " -H Lock-Strategy:none -H Fault:inventory.critical-section=delay=1s";
    for (flags, expected_status) in [("", exit::OK), (unlocked, exit::VIOLATION)] {
        let status =
            testkit::repeat_until("a verdict", async || race_on_new_event(&origin, flags).await).await;
        assert_eq!(status, expected_status, "{flags}");
    }
}

/// Creates an event, and runs `loadtest race` on it. Returns the exit status, unless the verdict is unknown.
async fn race_on_new_event(origin: &str, flags: &str) -> Option<i32> {
    let id = format!("race-{}", rand::random::<u32>());
    let price = json!({ "amount_minor": 4900, "currency": "EUR" });
    let event = json!({ "id": id, "name": id, "capacity": 5, "price": price });
    let created = testkit::http_client().post(format!("{origin}/v1/events")).json(&event).send().await;
    created.unwrap().error_for_status().unwrap();

    let body = json!({ "buyer": "{buyer}", "card": "card_ok", "items": [{ "event_id": id, "quantity": 1 }] });
    let args = format!("race {origin}/v1/purchases --seats 5 -d {body}{flags}");
    let (status, _) = loadtest(&args, "/".as_ref()).await;
    status.filter(|status| *status != exit::UNKNOWN)
}
