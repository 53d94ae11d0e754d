//! A newcomer's first requests: the curl command in the startup message, and errors that suggest a valid
//! request.

use futures::future::join_all;
use kit_text::Secret;
use reqwest::Method;
use serde_json::json;

use crate::support::client::{cart, send_retrying};
use crate::support::console::{ShopConsole, can_paste, paste_retrying};
use crate::support::{AllInOne, ApiClient, SharedShop, free_ports, program};

const PRESENTER_TOKEN: &str = "what-the-presenter-knows";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_printed_line_buys_the_last_ticket_after_each_start() {
    if !can_paste() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let ports = free_ports();
    let api = ApiClient::at(&ports);

    // Keep the curl command of a first start, to run it only after restarts.
    let first_start = ShopConsole::start_quiet(&mut program::command(dir.path(), &ports)).await;
    let earlier_command = format!("curl {}", first_start.text_after("curl "));
    first_start.kill().await;

    for earlier_sales in 0..2 {
        let shop = ShopConsole::start_quiet(&mut program::command(dir.path(), &ports)).await;
        let events = api.get("/v1/events").await.is(200).body;
        assert_eq!(events["events"].as_array().unwrap().len(), earlier_sales, "a start creates no event");

        let command = format!("curl {}", shop.text_after("curl "));
        assert!(command.contains(r" -w '\n' "), "the prompt would follow the response: {command}");
        let (status, purchase) = paste_retrying(&command, "").await;
        assert_eq!(status, 201, "{purchase}");
        assert_eq!(purchase["tickets"].as_array().map(Vec::len), Some(1), "{purchase}");

        // The event had one seat, so a second buyer gets none.
        let (status, rejection) = paste_retrying(&command.replace("ana", "ben"), "").await;
        assert_eq!(status, 409);
        assert_eq!(rejection["type"], "/problems/sold-out");
        let events = api.get("/v1/events").await.is(200).body;
        assert_eq!(events["events"].as_array().unwrap().len(), earlier_sales + 1, "the ticket is a new one");

        let (status, _) = paste_retrying(&earlier_command, "").await;
        assert_eq!(status, 201, "the line of an earlier start still works");
        api.assert_shop_passes().await;
        shop.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_first_buyers_create_the_example_event_once() {
    let shop = SharedShop::join().await;
    let api = &shop.api;
    // The shop creates this one-seat event on its first purchase.
    let event = "example-last-ticket";

    // A request without an idempotency key is invalid, and does not create the event.
    api.post("/v1/purchases", &cart("keyless", "card_ok", &[event])).await.is(400);
    api.get(&format!("/v1/events/{event}")).await.is(404);

    // Five concurrent buyers compete for the same single seat.
    let buy = |buyer| send_retrying(api.purchase("k", &cart(&format!("first-{buyer}"), "card_ok", &[event])));
    let mut statuses: Vec<_> = join_all((0..5).map(buy)).await.iter().map(|reply| reply.status).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [201, 409, 409, 409, 409]);

    // A similar id creates no event.
    let request = api.purchase("k", &cart("inventor", "card_ok", &["example-last-ticket-1"]));
    send_retrying(request).await.problem(422, "unknown-event");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn an_invalid_request_gets_an_example_that_works() {
    if !can_paste() {
        return;
    }
    let shop =
        AllInOne::with_config(|config| config.presenter.presenter_token = Secret::new(PRESENTER_TOKEN)).await;
    let api = &shop.api;
    let request = |method, path| api.request(method, path).bearer_auth(PRESENTER_TOKEN);

    // Each invalid request, and the status that it gets.
    let cases = [
        (request(Method::GET, "/v1/purchases"), 405),
        (request(Method::POST, "/v1/purchases"), 400),
        (request(Method::POST, "/v1/purchases").header("idempotency-key", "k").body("buyer=me"), 415),
        (api.purchase("k", &json!({ "buyer": "me" })), 400),
        (api.purchase("k", &cart("me", "card_ok", &["guessed"])), 422),
        (request(Method::POST, "/v1/events").json(&json!({})), 400),
        (request(Method::GET, "/v1/events?limit=all"), 400),
        (request(Method::GET, "/v1/audit/gala?wait=long"), 400),
        (request(Method::PUT, "/v1/poll"), 415),
        (request(Method::PUT, "/v1/faults/inventory.after-hold").json(&json!({})), 400),
    ];
    for (invalid_request, status) in cases {
        let problem = send_retrying(invalid_request).await.is(status).body;
        // The command must work both unescaped, as jq prints it, and copied from the raw JSON.
        let escaped = problem["example"].to_string();
        for command in [problem["example"].as_str().expect("an example"), escaped.trim_matches('"')] {
            let (status, body) = paste_retrying(command, PRESENTER_TOKEN).await;
            assert!(status < 300, "{command}: {body}");
        }
    }

    let unknown = api.get("/tickets").await.problem(404, "not-found").body;
    assert!(unknown["detail"].as_str().unwrap().contains("/docs"), "{unknown}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_rejection_explains_that_retries_replay_it() {
    let shop = SharedShop::join().await;
    let buy = |key| send_retrying(shop.api.purchase(key, &cart("too-early", "card_ok", &["created-later"])));
    let first = buy("k").await.problem(422, "unknown-event");

    // The retry is rejected too, although the event now exists.
    shop.api.event("created-later", 1).await;
    let replay = buy("k").await.problem(422, "unknown-event");
    assert_eq!(replay.body, first.body);
    let note = replay.body["note"].as_str().unwrap();

    // The note gives the date of the first response, so "2" is the start of its year.
    assert!(note.contains("replays this response from 2"), "{note}");
    assert!(note.contains("new Idempotency-Key"), "{note}");

    buy("new").await.is(201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_body_starts_with_its_title_and_detail() {
    let shop = SharedShop::join().await;
    shop.api.event("one-for-ana", 1).await;
    let buy = |buyer, event| send_retrying(shop.api.purchase(event, &cart(buyer, "card_ok", &[event])));
    buy("ana", "one-for-ana").await.is(201);

    let sold_out = buy("ben", "one-for-ana").await;
    assert!(
        sold_out.text.starts_with(r#"{"title":"Sold out","detail":"not enough seats"#),
        "{}",
        sold_out.text
    );
    assert!(sold_out.body["note"].as_str().unwrap().starts_with("If seats become free"), "{}", sold_out.text);
    assert_eq!(buy("ben", "one-for-ana").await.text, sold_out.text);

    // The box office adds an example to the first error, and generates the second itself.
    for problem in [buy("ben", "never-created").await, shop.api.get("/tickets").await] {
        let expected_prefix = format!(r#"{{"title":{},"detail":"#, problem.body["title"]);
        assert!(problem.text.starts_with(&expected_prefix), "{}", problem.text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_with_reordered_items_is_told_how_to_get_the_original_response() {
    let shop = SharedShop::join().await;
    shop.api.event("line-a", 5).await;
    shop.api.event("line-b", 5).await;
    let buy = |events| send_retrying(shop.api.purchase("k", &cart("reorders", "card_ok", events)));
    let first = buy(&["line-a", "line-b"]).await.is(201);

    let rejection = buy(&["line-b", "line-a"]).await.problem(422, "idempotency-key-reused");
    let advice = rejection.body["detail"].as_str().unwrap();
    assert!(advice.contains("items in the same order"), "{advice}");
    assert!(advice.contains("Use a new key only if it was rejected, or to buy and pay again"), "{advice}");
    assert_eq!(buy(&["line-a", "line-b"]).await.text, first.text);
}
