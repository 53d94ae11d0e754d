//! Tests the polls that a talk's audience answers on its phones. The question comes from the presenter, or
//! from a lab (a workshop experiment).

use boxoffice::Config;
use kit_text::Secret;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use service_kit::args::PresenterArgs;
use testkit::DEADLINE;

use crate::stub::{BoxOffice, config};

struct JsonResponse {
    status: u16,
    /// `Null` if the body is not JSON.
    body: Value,
}

async fn send(request: RequestBuilder) -> JsonResponse {
    let response = request.send().await.expect("a response");
    JsonResponse { status: response.status().as_u16(), body: response.json().await.unwrap_or_default() }
}

/// Adds `fields` to the JSON object `body`, replacing those that it already has.
fn merge(mut body: Value, fields: Value) -> Value {
    body.as_object_mut().expect("an object").extend(fields.as_object().expect("an object").clone());
    body
}

fn question(fields: Value) -> Value {
    merge(json!({"id": "sold", "question": "How many?", "options": ["9", "10", "11"]}), fields)
}

/// Asks the default question, with `fields` overridden.
async fn ask(office: &BoxOffice, fields: Value) -> JsonResponse {
    send(office.http.put(office.url("/v1/poll")).json(&question(fields))).await
}

/// Sends a phone's answer, and returns the HTTP status.
async fn answer(office: &BoxOffice, poll: &str, phone: &str, option: usize) -> u16 {
    let body = json!({"poll": poll, "phone": phone, "option": option});
    send(office.http.post(office.url("/v1/poll/answers")).json(&body)).await.status
}

async fn current_poll(office: &BoxOffice) -> Value {
    office.get_json("/v1/audience").await["poll"].take()
}

/// Shows a lab, and returns its poll.
async fn show_lab(office: &BoxOffice, fields: Value) -> Value {
    let lab = merge(json!({"title": "Lab 1", "question": "How many?", "guesses": ["10", "11"]}), fields);
    assert_eq!(send(office.http.put(office.url("/v1/lab")).json(&lab)).await.status, 204);
    current_poll(office).await
}

#[tokio::test]
async fn the_tally_is_hidden_until_the_right_option_is_known() {
    let office = BoxOffice::start(config()).await;
    let new_poll = ask(&office, json!({"why": "A race."})).await.body["poll"].take();
    assert_eq!(new_poll["is_closed"], false);
    assert_eq!(new_poll["tally"], Value::Null);
    assert_eq!(new_poll["why"], Value::Null);

    // Two phones answer, and the first changes its mind. Only their number is published.
    for (phone, option) in [("phone-a", 0), ("phone-b", 2), ("phone-a", 1)] {
        office.get(&format!("/v1/audience?phone={phone}")).await;
        assert_eq!(answer(&office, "sold", phone, option).await, 200);
    }
    let open_poll = merge(new_poll, json!({"answered": 2}));
    // If the machine stalls, a stream can end before its first message.
    let message: Value = testkit::eventually(DEADLINE, "a message about the audience", async || {
        let stream = office.get("/v1/stream?end_after=500ms").await.text().await.expect("text");
        let message = stream.split("event: audience\ndata: ").nth(1)?.lines().next()?;
        Some(serde_json::from_str(message).expect("JSON"))
    })
    .await;
    assert_eq!(message, json!({"phones": 2, "poll": open_poll}));

    // Closing the poll rejects further answers, but does not reveal the tally.
    let closed_poll = merge(open_poll, json!({"is_closed": true}));
    assert_eq!(ask(&office, json!({"is_closed": true})).await.body["poll"], closed_poll);
    assert_eq!(answer(&office, "sold", "late", 2).await, 409);

    // Naming the right option reveals it.
    ask(&office, json!({"right": 2, "why": "A race."})).await;
    assert_eq!(answer(&office, "sold", "late", 2).await, 409);
    assert_eq!(
        current_poll(&office).await,
        merge(closed_poll, json!({"right": 2, "why": "A race.", "tally": [0, 1, 1]}))
    );
}

#[tokio::test]
async fn answers_count_only_for_their_own_poll() {
    let office = BoxOffice::start(config()).await;
    assert_eq!(answer(&office, "sold", "a", 2).await, 409);

    // A different number of options, or a different id, starts a new poll.
    for other_question in [json!({"options": ["yes", "no"]}), json!({"id": "next"})] {
        ask(&office, json!({})).await;
        assert_eq!(answer(&office, "sold", "a", 2).await, 200);
        assert_eq!(ask(&office, other_question).await.body["poll"]["answered"], 0);
    }
    assert_eq!(answer(&office, "sold", "a", 2).await, 409);

    // Clearing the stage ends the poll, but the phones stay.
    office.get("/v1/audience?phone=a").await;
    send(office.http.delete(office.url("/v1/stage"))).await;
    assert_eq!(office.get_json("/v1/audience").await, json!({"phones": 1, "poll": null}));
}

#[tokio::test]
async fn a_request_beyond_a_limit_changes_nothing() {
    let office = BoxOffice::start(config()).await;
    let before = ask(&office, json!({"question": "é".repeat(500)})).await;
    assert_eq!(before.status, 200);

    // (JSON pointer of the invalid field, the question's fields)
    let cases = [
        ("/id", json!({"id": ""})),
        ("/question", json!({"question": "x".repeat(501)})),
        ("/options", json!({"options": ["one"]})),
        ("/options", json!({"options": vec!["x"; 7]})),
        ("/options/1", json!({"options": ["x", "x".repeat(201)]})),
        ("/right", json!({"right": 3})),
        ("/why", json!({"why": "x".repeat(1001)})),
    ];
    for (pointer, fields) in cases {
        let response = ask(&office, fields).await;
        assert_eq!(response.status, 400);
        assert_eq!(response.body["errors"][0]["pointer"], pointer);
    }

    // Invalid answers: an option out of range, and phone ids that are empty or too long.
    assert_eq!(answer(&office, "sold", "a", 3).await, 400);
    for phone in [String::new(), "x".repeat(65)] {
        assert_eq!(answer(&office, "sold", &phone, 0).await, 400);
        assert_eq!(office.get(&format!("/v1/audience?phone={phone}")).await.status(), 400);
    }
    assert_eq!(office.get_json("/v1/audience").await, before.body);
}

#[tokio::test]
async fn a_phone_can_answer_but_only_the_presenter_can_ask() {
    let presenter = PresenterArgs { presenter_token: Secret::new("token") };
    let office = BoxOffice::start(Config { presenter, ..config() }).await;

    for (token, check_status, ask_status) in [("guess", 401, 401), ("token", 204, 200)] {
        assert_eq!(
            send(office.http.get(office.url("/v1/presenter")).bearer_auth(token)).await.status,
            check_status
        );
        let request = office.http.put(office.url("/v1/poll")).json(&question(json!({})));
        assert_eq!(send(request.bearer_auth(token)).await.status, ask_status);
    }
    assert_eq!(answer(&office, "sold", "a", 0).await, 200);
}

#[tokio::test]
#[ignore = "slow"]
async fn the_poll_of_a_closed_page_ends_also_while_no_other_page_is_open() {
    let office = BoxOffice::start(config()).await;
    // This page never opens an event stream, so the box office considers it closed.
    let request = office.http.put(office.url("/v1/poll?page=closed")).json(&question(json!({})));
    assert_eq!(send(request).await.status, 200);

    let has_ended = async || current_poll(&office).await.is_null().then_some(());
    testkit::eventually(DEADLINE, "the poll has ended", has_ended).await;
}

#[tokio::test]
async fn each_run_of_a_lab_is_one_poll_whose_result_comes_from_the_run() {
    let office = BoxOffice::start(config()).await;
    for (right, tally) in [(json!(1), json!([0, 1])), (Value::Null, Value::Null)] {
        let open_poll = show_lab(&office, json!({})).await;
        let id = open_poll["id"].as_str().expect("an id");
        assert!(id.starts_with("lab-"), "{open_poll}");
        assert_eq!(open_poll["answered"], 0, "{open_poll}");
        assert_eq!(answer(&office, id, "a", 1).await, 200);

        // Starting the experiment closes the poll.
        show_lab(&office, json!({"is_running": true})).await;
        assert_eq!(answer(&office, id, "late", 1).await, 409);

        let result = json!({"right": right, "why": "A race."});
        let expected = merge(open_poll, json!({"answered": 1, "is_closed": true, "tally": tally}));
        assert_eq!(show_lab(&office, result.clone()).await, merge(expected, result));
    }

    // A lab without guesses has no poll.
    assert!(show_lab(&office, json!({"guesses": []})).await.is_null());
}

#[tokio::test]
async fn a_round_closes_the_poll_of_a_lab_and_keeps_it_for_the_result() {
    let office = BoxOffice::start(config()).await;
    let open_poll = show_lab(&office, json!({})).await;

    let round = json!({"strategy": "none", "capacity": 1, "buyers": 2});
    assert_eq!(send(office.http.post(office.url("/v1/rounds")).json(&round)).await.status, 202);
    assert_eq!(current_poll(&office).await["is_closed"], true);
    assert_eq!(show_lab(&office, json!({"right": 0})).await["id"], open_poll["id"]);
}

#[tokio::test]
async fn a_result_outlasts_its_poll_until_the_id_is_asked_again() {
    let office = BoxOffice::start(config()).await;
    let result = async || office.get_json("/v1/audience?answered=sold").await["result"].take();
    ask(&office, json!({"is_closed": true})).await;
    assert_eq!(result().await, Value::Null);

    ask(&office, json!({"right": 2})).await;
    send(office.http.delete(office.url("/v1/stage"))).await;
    ask(&office, json!({"id": "next", "right": 0})).await;
    assert_eq!(result().await, json!({"id": "sold", "right": 2}));

    ask(&office, json!({})).await;
    assert_eq!(result().await, Value::Null);
}

#[tokio::test]
async fn a_repeated_lab_returns_after_a_restart_but_replaces_nothing() {
    let lab = json!({"id": 7, "title": "Lab 1", "question": "How many?", "guesses": ["10", "11"]});
    let repeat = async |office: &BoxOffice| {
        send(office.http.put(office.url("/v1/lab?repeat=true")).json(&lab)).await.status
    };

    // A new box office takes the question, with the id that the phones know.
    let office = BoxOffice::start(config()).await;
    assert_eq!(repeat(&office).await, 204);
    assert_eq!(answer(&office, "lab-7", "a", 1).await, 200);

    // A late repeat does not reopen the vote.
    let closed_poll = show_lab(&office, json!({"id": 7, "is_running": true})).await;
    assert_eq!(closed_poll["answered"], 1);
    assert_eq!(repeat(&office).await, 204);
    assert_eq!(current_poll(&office).await, closed_poll);

    let round = json!({"strategy": "none", "capacity": 1, "buyers": 1});
    for (method, path, body) in [
        (Method::DELETE, "/v1/stage", Value::Null),
        (Method::PUT, "/v1/poll", question(json!({}))),
        (Method::PUT, "/v1/lab", merge(lab.clone(), json!({"id": 8, "guesses": []}))),
        (Method::POST, "/v1/rounds", round),
    ] {
        let office = BoxOffice::start(config()).await;
        assert!(send(office.http.request(method, office.url(path)).json(&body)).await.status < 300, "{path}");
        let poll = current_poll(&office).await;
        assert_eq!(repeat(&office).await, 409, "{path}");
        assert_eq!(current_poll(&office).await, poll, "{path}");
    }
}
