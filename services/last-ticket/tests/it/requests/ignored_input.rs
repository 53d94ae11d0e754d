//! The `Ignored-Input` response header lists exactly the parts of a request that had no effect.

use reqwest::Method;
use serde_json::json;

use crate::support::client::{cart, send_retrying};
use crate::support::{AllInOne, SharedShop};

const IGNORED_INPUT: &str = "ignored-input";

#[tokio::test]
async fn unknown_parameters_are_named_within_the_limits() {
    let shop = SharedShop::join().await;
    let long_path = format!("/v1/events?{}", "é".repeat(99));
    let truncated_name = format!("?{}...", "%C3%A9".repeat(31));

    // The header lists at most ten names, percent-encoded and without their values.
    for (path, expected) in [
        ("/v1/events?cursor=secret&limit=1&cursor=2", Some("?cursor")),
        ("/v1/events?%6Cimit=1&prefix=a&", None),
        ("/v1/locks?prefix=a&limit=1&Limit=2", Some("?Limit")),
        ("/v1/events?a,%0D%0A%1B%FF=1", Some("?a%2C%0D%0A%1B%EF%BF%BD")),
        ("/v1/events?a&b&c&d&e&f&g&h&i&j", Some("?a, ?b, ?c, ?d, ?e, ?f, ?g, ?h, ?i, ?j")),
        ("/v1/events?a&b&c&d&e&f&g&h&i&j&k&l", Some("?a, ?b, ?c, ?d, ?e, ?f, ?g, ?h, ?i, ?j, ...")),
        (long_path.as_str(), Some(truncated_name.as_str())),
        ("/buy?lang=es", None),
    ] {
        assert_eq!(shop.api.get(path).await.is(200).header(IGNORED_INPUT), expected, "{path}");
    }
}

#[tokio::test]
async fn unknown_fields_are_named_and_the_request_is_executed() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    let event = json!({ "id": "ignored", "name": "Gala", "capacity": 5, "maxPerBuyer": 2,
        "price": { "amount_minor": 1, "currency": "EUR", "a/b": {} }, "resell": true });
    let created = api.post("/v1/events?dry", &event).await.is(201);
    // Fields appear as JSON Pointers, in which `~1` stands for a slash.
    assert_eq!(created.header(IGNORED_INPUT), Some("?dry, /price/a~1b, /resell"));

    let mut order = cart("ignacio", "card_ok", &["ignored"]);
    let sale = send_retrying(api.purchase("usual", &order)).await.is(201);
    assert_eq!(sale.header(IGNORED_INPUT), None);

    // A new purchase, a replay and an error all name the unknown field.
    order["items"][0]["seat"] = json!("A1");
    for (key, status) in [("new", 201), ("usual", 201), ("over-the-limit", 422)] {
        let reply = send_retrying(api.purchase(key, &order)).await.is(status);
        assert_eq!(reply.header(IGNORED_INPUT), Some("/items/0/seat"), "{key}");
    }

    // A cancellation reads no body at all.
    let cancel_path = format!("/v1/purchases/{}/cancel", sale.body["id"].as_str().unwrap());
    assert_eq!(api.post(&cancel_path, &json!({ "quantity": 1 })).await.header(IGNORED_INPUT), Some("body"));
    assert_eq!(api.cancel(&sale.body["id"]).await.header(IGNORED_INPUT), None);
}

#[tokio::test]
async fn a_header_that_a_client_relies_on_is_named_unless_the_route_reads_it() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    api.event("relied-on", 5).await;
    let buy = || api.purchase("k", &cart("ines", "card_ok", &["relied-on"]));
    let post = |path| api.request(Method::POST, path);
    let fault = "inventory.after-hold=delay=1ms";

    for (request, expected) in [
        (buy().header("Lock-Strategy", "raft").header("Fault", fault), None),
        (buy().header("X-Request-Id", "1").header("Accept-Language", "es"), None),
        (buy().header("X-Lock-Strategy", "none"), Some("x-lock-strategy")),
        (buy().header("Payment_Key", "fresh"), Some("payment_key")),
        (buy().header("Lock-Stratgy", "none"), Some("lock-stratgy")),
        (buy().header("If-Match", "7"), Some("if-match")),
        (post("/v1/rounds").header("Lock-Strategy", "none"), Some("lock-strategy")),
        (post("/v1/events?dry").header("Idempotency-Key", "k"), Some("?dry, idempotency-key")),
        (post("/v1/events").header("Fault", ""), None),
        (post("/v1/purchases/missing/cancel").header("Fault", fault), None),
    ] {
        let label = format!("{request:?}");
        assert_eq!(send_retrying(request).await.header(IGNORED_INPUT), expected, "{label}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_shop_without_faults_says_that_it_has_ignored_one() {
    let shop = AllInOne::with_config(|config| config.no_faults = true).await;
    shop.api.event("calm", 5).await;
    let buy = || shop.api.purchase("k", &cart("ines", "card_ok", &["calm"]));

    let with_fault = buy().header("Fault", "inventory.after-hold=error=503").header("Prefer", "wait=1");
    assert_eq!(send_retrying(with_fault).await.is(201).header(IGNORED_INPUT), Some("prefer, fault"));
    assert_eq!(send_retrying(buy()).await.is(201).header(IGNORED_INPUT), None);
    shop.stop().await;
}

#[tokio::test]
async fn each_route_names_an_unknown_parameter_and_names_or_rejects_an_unknown_field() {
    let shop = SharedShop::join().await;
    let document = shop.api.get("/openapi.json").await.body;
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            // Add a field and a parameter named `odd` to the route's example request.
            let mut body = operation["requestBody"]["content"]["application/json"]["example"].clone();
            let reads_body = body.is_object();
            body["odd"] = json!(1);
            let path = path.replace("{point}", "inventory.after-hold").replace("{name}", "inventory.ana");
            let path = path.replace(['{', '}'], "") + "?odd=1";
            let method: Method = method.to_uppercase().parse().unwrap();

            // Avoid the `send` helper: it reads the whole body, and an event stream never ends.
            let response = shop.api.request(method.clone(), &path).json(&body).send().await.unwrap();
            let actual = response.headers().get(IGNORED_INPUT).expect(&path).clone();
            let expected = if !reads_body {
                "?odd, body"
            } else if response.text().await.unwrap().contains("unknown field `odd`") {
                "?odd"
            } else {
                "?odd, /odd"
            };
            assert_eq!(actual, expected, "{method} {path}");
        }
    }
}
