//! A newcomer's first requests: the line in the start message, and the errors that lead to a valid request.

use futures::future::join_all;
use reqwest::Method;
use serde_json::json;
use service_kit::Secret;

use crate::support::client::{cart, send_retrying};
use crate::support::console::{Started, can_paste, paste_retrying};
use crate::support::{AllInOne, Door, SharedShop, free_ports, program};

const TOKEN: &str = "what-the-presenter-knows";

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_printed_line_buys_the_last_ticket_after_each_start() {
    if !can_paste() {
        return;
    }
    let (dir, ports) = (tempfile::tempdir().unwrap(), free_ports());
    let door = Door::at(&ports);
    let unused = Started::with(&mut program::command(dir.path(), &ports)).await;
    let unused_line = format!("curl {}", unused.after("curl "));
    unused.kill().await;
    for earlier_sales in 0..2 {
        let shop = Started::with(&mut program::command(dir.path(), &ports)).await;
        let events = door.get("/v1/events").await.is(200).body;
        assert_eq!(events["events"].as_array().unwrap().len(), earlier_sales, "a start creates no event");

        let line = format!("curl {}", shop.after("curl "));
        assert!(line.contains(r" -w '\n' "), "the prompt would follow the answer: {line}");
        let (status, purchase) = paste_retrying(&line, "").await;
        assert_eq!((status, purchase["tickets"].as_array().map(Vec::len)), (201, Some(1)), "{purchase}");
        let (status, refusal) = paste_retrying(&line.replace("ana", "ben"), "").await;
        assert_eq!((status, &refusal["type"]), (409, &json!("/problems/sold-out")));
        let events = door.get("/v1/events").await.is(200).body;
        assert_eq!(events["events"].as_array().unwrap().len(), earlier_sales + 1, "the ticket is a new one");
        assert_eq!(paste_retrying(&unused_line, "").await.0, 201, "the line of an earlier start still works");
        door.assert_shop_passes().await;
        shop.kill().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_first_buyers_create_the_example_event_once() {
    let shop = SharedShop::join().await;
    let (door, event) = (&shop.door, "example-last-ticket");
    door.post("/v1/purchases", &cart("keyless", "card_ok", &[event])).await.is(400);
    door.get(&format!("/v1/events/{event}")).await.is(404);

    let buy =
        |buyer| send_retrying(door.purchase("k", &cart(&format!("first-{buyer}"), "card_ok", &[event])));
    let mut statuses: Vec<_> = join_all((0..5).map(buy)).await.iter().map(|reply| reply.status).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [201, 409, 409, 409, 409]);
    send_retrying(door.purchase("k", &cart("inventor", "card_ok", &["example-last-ticket-1"])))
        .await
        .problem(422, "unknown-event");
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_error_about_a_request_shows_one_that_works() {
    if !can_paste() {
        return;
    }
    let shop = AllInOne::with(|config| config.presenter.presenter_token = Secret::new(TOKEN)).await;
    let door = &shop.door;
    let request = |method, path| door.request(method, path).bearer_auth(TOKEN);
    for (wrong, status) in [
        (request(Method::GET, "/v1/purchases"), 405),
        (request(Method::POST, "/v1/purchases"), 400),
        (request(Method::POST, "/v1/purchases").header("idempotency-key", "k").body("buyer=me"), 415),
        (door.purchase("k", &json!({ "buyer": "me" })), 400),
        (door.purchase("k", &cart("me", "card_ok", &["guessed"])), 422),
        (request(Method::POST, "/v1/events").json(&json!({})), 400),
        (request(Method::GET, "/v1/events?limit=all"), 400),
        (request(Method::GET, "/v1/audit/gala?wait=long"), 400),
        (request(Method::PUT, "/v1/poll"), 415),
        (request(Method::PUT, "/v1/faults/inventory.after-hold").json(&json!({})), 400),
    ] {
        let problem = send_retrying(wrong).await.is(status).body;
        // As jq prints it, and as it stands in the JSON.
        let escaped = problem["example"].to_string();
        for command in [problem["example"].as_str().expect("an example"), escaped.trim_matches('"')] {
            let (status, answer) = paste_retrying(command, TOKEN).await;
            assert!(status < 300, "{command}: {answer}");
        }
    }
    let unknown = door.get("/tickets").await.problem(404, "not-found").body;
    assert!(unknown["detail"].as_str().unwrap().contains("/docs"), "{unknown}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stored_refusal_says_that_a_retry_only_repeats_it() {
    let shop = SharedShop::join().await;
    let buy = |key| send_retrying(shop.door.purchase(key, &cart("too-early", "card_ok", &["created-later"])));
    let first = buy("k").await.problem(422, "unknown-event");
    shop.door.event("created-later", 1).await;
    let again = buy("k").await.problem(422, "unknown-event");
    assert_eq!(again.body, first.body);
    let note = again.body["note"].as_str().unwrap();
    assert!(note.contains("replays this response from 2"), "{note}");
    assert!(note.contains("new Idempotency-Key"), "{note}");
    buy("new").await.is(201);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refusal_begins_with_its_cause() {
    let shop = SharedShop::join().await;
    shop.door.event("one-for-ana", 1).await;
    let buy = |buyer, event| send_retrying(shop.door.purchase(event, &cart(buyer, "card_ok", &[event])));
    buy("ana", "one-for-ana").await.is(201);
    let ben = buy("ben", "one-for-ana").await;
    assert!(ben.text.starts_with(r#"{"title":"Sold out","detail":"not enough seats"#), "{}", ben.text);
    assert!(ben.body["note"].as_str().unwrap().starts_with("If seats become free"), "{}", ben.text);
    assert_eq!(buy("ben", "one-for-ana").await.text, ben.text);

    // The front door adds an example to the first one, and makes the second one itself.
    for problem in [buy("ben", "never-created").await, shop.door.get("/tickets").await] {
        let start = format!(r#"{{"title":{},"detail":"#, problem.body["title"]);
        assert!(problem.text.starts_with(&start), "{}", problem.text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_with_reordered_lines_is_led_to_its_first_answer() {
    let shop = SharedShop::join().await;
    shop.door.event("line-a", 5).await;
    shop.door.event("line-b", 5).await;
    let buy = |events| send_retrying(shop.door.purchase("k", &cart("reorders", "card_ok", events)));
    let first = buy(&["line-a", "line-b"]).await.is(201);
    let refusal = buy(&["line-b", "line-a"]).await.problem(422, "idempotency-key-reused");
    let advice = refusal.body["detail"].as_str().unwrap();
    assert!(advice.contains("items in the same order"), "{advice}");
    assert!(advice.contains("Use a new key only if it was rejected, or to buy and pay again"), "{advice}");
    assert_eq!(buy(&["line-a", "line-b"]).await.text, first.text);
}
