//! Tests how many records the box office reads for an event's card statements.

use std::collections::HashMap;

use axum::extract::Query;
use axum::routing::{get, post};
use axum::{Json, Router};
use boxoffice::Config;
use serde_json::{Value, json};

use crate::audit::{price, purchase};
use crate::stub::{BoxOffice, Stub, config};

/// Starts a stub of all services, for an event whose purchases have the ids `0`, `1` and so on. Each has its
/// own buyer, and later buyers come first in the alphabet.
fn shop(purchases: usize, is_charged: fn(usize) -> bool) -> Stub {
    let records = async move |Query(query): Query<HashMap<String, usize>>| {
        let count = query.get("first").map_or(purchases, |first| purchases.min(*first));
        let record = |number: usize| {
            let mut record = purchase("completed");
            record["id"] = json!(number.to_string());
            record["buyer"] = json!(buyer(number));
            record
        };
        Json(json!({"purchases": (0..count).map(record).collect::<Vec<_>>()}))
    };
    let ledger = async move |Json(lookup): Json<HashMap<String, Vec<String>>>| {
        let charged = lookup["references"].iter().filter(|id| is_charged(id.parse().expect("a number")));
        let totals = |id| {
            json!({
                "reference": id,
                "authorizations": 1,
                "voided_authorizations": 0,
                "captures": 0,
                "captured_minor": 0,
                "refunded_minor": 0,
                "entries": [{"id": "e-1", "kind": "authorize", "amount": price()}]
            })
        };
        Json(json!({"totals": charged.map(totals).collect::<Vec<_>>()}))
    };
    Stub::start(
        Router::new().route("/v1/audit-records/gala", get(records)).route("/v1/ledger/lookup", post(ledger)),
    )
}

fn buyer(number: usize) -> String {
    format!("buyer-{}", 9999 - number)
}

/// Returns the statements, and the queries that checkout got. Inventory and billing are unreachable.
async fn read_statements(shop: Stub) -> (Vec<Value>, Vec<String>) {
    let office =
        BoxOffice::start(Config { checkout_urls: vec![shop.url()], gateway_url: shop.url(), ..config() })
            .await;
    let response = office.get_json("/v1/audit/gala/statements").await;
    let statements = response["statements"].as_array().unwrap_or_else(|| panic!("{response}")).clone();

    let requests = shop.requests();
    let queries =
        requests.iter().filter_map(|request| request.line.strip_prefix("GET /v1/audit-records/gala"));
    (statements, queries.map(str::to_owned).collect())
}

#[tokio::test]
async fn the_statements_of_a_large_event_need_only_its_first_purchases() {
    let (statements, queries) = read_statements(shop(5000, |_| true)).await;

    assert_eq!(queries, ["?first=128"]);
    assert_eq!(statements.len(), 100);
    assert_eq!(statements[0], json!({"buyer": buyer(99), "charges": [price()]}));
    assert_eq!(statements[99]["buyer"], buyer(0));
}

#[tokio::test]
async fn more_purchases_are_read_until_a_hundred_buyers_were_charged_or_none_is_left() {
    let (statements, queries) = read_statements(shop(5000, |number| number.is_multiple_of(2))).await;
    assert_eq!(queries, ["?first=128", "?first=512"]);
    assert_eq!(statements.len(), 100);
    assert_eq!(statements[0]["buyer"], buyer(198));

    let (statements, queries) = read_statements(shop(600, |number| number == 599)).await;
    assert_eq!(queries, ["?first=128", "?first=512", "?first=2048"]);
    assert_eq!(statements, [json!({"buyer": buyer(599), "charges": [price()]})]);
}
