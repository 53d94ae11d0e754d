//! After the sell-out, an early buyer of `loadtest race` retries, and must not get "sold out".

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::http::{HeaderMap, StatusCode};

use super::shop::{CORRECT, Ids, Keys, Refusal, Shop, ShopSpec};
use super::verdicts::{Evidence, race};
use crate::{exit, for_each_concurrent, has_phrase, loadtest, spawn_server};

const DENIED: &str = "Ticket denied: a buyer with a ticket retried after the last sale";
const STOCK_FIRST: ShopSpec = ShopSpec { keys: Keys::ChecksStockFirst, ..CORRECT };

#[tokio::test]
async fn a_shop_that_checks_the_stock_before_the_key_fails_but_one_that_rejects_every_repeat_passes() {
    let in_words = ShopSpec { ids: Ids::Text, refusal: Refusal::Sentence, ..STOCK_FIRST };
    let refuses = ShopSpec { keys: Keys::RefusesRepeats, ..CORRECT };
    let cases = [
        (STOCK_FIRST, Evidence::Responses, exit::VIOLATION),
        (in_words, Evidence::Count, exit::VIOLATION),
        (refuses, Evidence::Responses, exit::OK),
        (CORRECT, Evidence::Count, exit::OK),
    ];
    for_each_concurrent(cases, async |(spec, evidence, expected_status)| {
        let (status, output) = race(spec, evidence).await;
        assert_eq!(status, expected_status, "{spec:?}\n{output}");
        assert_eq!(has_phrase(&output, DENIED), status == exit::VIOLATION, "{output}");
    })
    .await;
}

#[tokio::test]
async fn after_a_scripts_prepare_the_retry_is_another_request_and_not_tested() {
    let (shop, folder) = (Shop::start(STOCK_FIRST).await, tempfile::tempdir().unwrap());
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));
    let path = folder.path().join("own-shop.js");
    let script = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, script.replace("const shop = {", "const shop = { prepare() {},")).unwrap();

    let (status, output) =
        loadtest(&format!("race {} --script own-shop.js", shop.flags()), folder.path()).await;

    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(has_phrase(&output, "late retries, repeated steps (prepare)"), "{output}");
}

#[tokio::test]
async fn the_retry_sends_the_cookies_that_the_shop_has_set() {
    // Once this shop is sold out, it shows a ticket only within the buyer's session.
    let tickets = Arc::new(Mutex::new(HashMap::new()));
    let buy = async move |headers: HeaderMap, _body: String| {
        let mut tickets = tickets.lock().unwrap();
        let key = headers["idempotency-key"].clone();
        let is_known = tickets.contains_key(&key) && headers.contains_key("cookie");
        let (status, body) = if tickets.len() == 6 && !is_known {
            (StatusCode::CONFLICT, "sold out".to_owned())
        } else {
            let next_id = 100 + tickets.len();
            (StatusCode::CREATED, format!(r#"{{"id": {}}}"#, tickets.entry(key).or_insert(next_id)))
        };
        (status, [("set-cookie", "session=guest")], body)
    };
    let url = spawn_server(axum::Router::new().fallback(buy)).await;
    let (status, output) = loadtest(&format!("race {url}/buy --seats 6 --buyers 8"), "/".as_ref()).await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(!has_phrase(&output, "a retry after the sell-out"), "it was tested: {output}");
}
