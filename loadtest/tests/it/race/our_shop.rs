//! `loadtest race` tests our own shop, with the payment proxy between billing and the gateway.

use serde_json::json;

use crate::separate_shop::MultiProcessShop;
use crate::{command, exit, has_phrase, run};

/// Prints the authorizations in the gateway's ledger. Each reserves money on a card.
const COUNT_CHARGES: &str = r#"
import sqlite3
print(*sqlite3.connect("gateway.db").execute("select count(*) from entry where kind = \
    'authorize'").fetchone())"#;

#[tokio::test]
#[ignore = "slow"]
async fn our_shop_is_overcharged_with_fresh_payment_keys_and_passes_with_stable_ones() {
    let Some(python) = testkit::Tool::PYTHON.find() else { return };
    let port = testkit::free_ports(1)[0];
    let proxy_url = format!("http://127.0.0.1:{port}");
    let shop =
        MultiProcessShop::start_with(Some(&proxy_url), |_, _, locks| format!("--lock-urls {}", locks[0]))
            .await;
    let folder = shop.folder.path();
    std::fs::write(folder.join("charges.py"), COUNT_CHARGES).unwrap();

    let cases = [
        ("stable", exit::OK, "A lost payment reply causes no extra charge (POST /v1/authorizations"),
        ("fresh", exit::VIOLATION, "The reply to POST /v1/authorizations was lost"),
    ];
    for (keys, expected_status, message) in cases {
        let price = json!({ "amount_minor": 4900, "currency": "EUR" });
        let event = json!({ "id": keys, "name": keys, "capacity": 10, "price": price });
        let request = testkit::http_client().post(format!("{}/v1/events", shop.box_office_url)).json(&event);
        request.send().await.unwrap().error_for_status().unwrap();

        let body =
            json!({ "buyer": "{buyer}", "card": "card_ok", "items": [{ "event_id": keys, "quantity": 1 }] });
        let args = format!(
            "race {}/v1/purchases --seats 10 -d {body} -H Payment-Key:{keys} --payment-proxy {port}={}",
            shop.box_office_url, shop.gateway_url
        );
        let count_command = format!("{} charges.py", python.display());
        let (status, output) = run(command(&args, folder).args(["--charges-command", &count_command])).await;

        assert_eq!(status, Some(expected_status), "{output}");
        assert!(has_phrase(&output, message), "{output}");
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn our_shop_releases_a_cancelled_seat_once_and_keeps_a_buyers_limit() {
    let shop = MultiProcessShop::start_with(None, |_, _, locks| format!("--lock-urls {}", locks[0])).await;
    let url = &shop.box_office_url;
    let price = json!({ "amount_minor": 4900, "currency": "EUR" });
    let event = json!({
        "id": "gala", "name": "Gala", "capacity": 20, "price": price,
        "resell_cancelled": true, "max_per_buyer": 2,
    });
    let request = testkit::http_client().post(format!("{url}/v1/events")).json(&event);
    request.send().await.unwrap().error_for_status().unwrap();

    let body =
        json!({ "buyer": "{buyer}", "card": "card_ok", "items": [{ "event_id": "gala", "quantity": 1 }] });
    let args = format!(
        "race {url}/v1/purchases --seats 20 -d {body} --count {url}/v1/audit/gala#sold --max-per-buyer 2"
    );
    let mut command = command(&args, shop.folder.path());
    let (status, output) = run(command.args(["--cancel", "POST /v1/purchases/{sale.id}/cancel"])).await;

    assert_eq!(status, Some(exit::OK), "{output}");
    for message in ["A repeated cancellation frees its seat once", "got 2 tickets, for a limit of 2"] {
        assert!(has_phrase(&output, message), "{output}");
    }
}
