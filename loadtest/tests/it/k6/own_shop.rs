//! `own-shop.js` against generated shops: each defect fails it, and no correct shop does, whatever its answers look like.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use serde_json::json;
use tokio::sync::Barrier;

use super::parity::assert_same;
use crate::{command, for_each_at_once, loadtest, run};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/own-shop.js");

/// The buyers of the rush.
const BUYERS: usize = 9;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Correct,
    /// Correct, but it refuses each purchase that meets another one.
    Optimistic,
    /// Correct, but the first answer to each purchase is a 503.
    LosesAnswers,
    /// Correct, but it turns the first request of each purchase away with 429.
    LimitsRate,
    RaceForSeats,
    RaceForKeys,
    IgnoresKeys,
    /// It ignores keys, and has one seat more than it should: the number of purchases with a ticket can be right.
    BothDefects,
    SellsNothing,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Answers {
    WithId,
    WithoutId,
    /// A refusal has the status 200, too.
    AlwaysOk,
}

struct Shop {
    kind: Kind,
    answers: Answers,
    seats: usize,
    /// The key of each ticket.
    tickets: Mutex<Vec<String>>,
    requests: Mutex<Vec<(HeaderMap, String)>>,
    lock: tokio::sync::Mutex<()>,
    pair: Barrier,
    rush: Barrier,
}

impl Shop {
    async fn start(kind: Kind, answers: Answers, seats: usize) -> (String, Arc<Self>) {
        let (tickets, requests, lock) = Default::default();
        let (pair, rush) = (Barrier::new(2), Barrier::new(BUYERS));
        let shop = Arc::new(Self { kind, answers, seats, tickets, requests, lock, pair, rush });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/buy", listener.local_addr().unwrap());
        let routes = axum::Router::new().fallback(answer).with_state(Arc::clone(&shop));
        tokio::spawn(axum::serve(listener, routes).into_future());
        (url, shop)
    }

    /// Waits until all requests have arrived that the script sends together with the request of this number. It sends
    /// some purchases twice, then the rush, and then single purchases.
    async fn meet(&self, number: usize) {
        let in_pairs = 2 * if self.seats < 3 { self.seats - 1 } else { (self.seats - 1) / 2 };
        if number <= in_pairs {
            self.pair.wait().await;
        } else if number <= in_pairs + BUYERS {
            self.rush.wait().await;
        }
    }

    async fn buy(&self, key: &str, number: usize) -> Option<usize> {
        let find = || self.tickets.lock().unwrap().iter().position(|it| it == key);
        let has_seat = || self.tickets.lock().unwrap().len() < self.seats;
        let _turn = if self.kind == Kind::Optimistic { Some(self.lock.try_lock().ok()?) } else { None };
        let (found_before, had_seat) = (find(), has_seat());
        match self.kind {
            Kind::RaceForSeats | Kind::RaceForKeys => self.meet(number).await,
            _ => tokio::time::sleep(Duration::from_millis(1)).await,
        }
        // The test has one thread, so the rest is atomic.
        let (found, has_seat) = match self.kind {
            Kind::RaceForSeats => (find(), had_seat),
            Kind::RaceForKeys => (found_before, has_seat()),
            Kind::IgnoresKeys => (None, has_seat()),
            Kind::BothDefects => (None, self.tickets.lock().unwrap().len() <= self.seats),
            Kind::SellsNothing => (None, false),
            _ => (find(), has_seat()),
        };
        let mut tickets = self.tickets.lock().unwrap();
        found.or_else(|| has_seat.then(|| (tickets.len(), tickets.push(key.to_owned())).0))
    }
}

async fn answer(State(shop): State<Arc<Shop>>, headers: HeaderMap, body: String) -> (StatusCode, String) {
    let key = headers["idempotency-key"].clone();
    let (is_first, number) = {
        let mut requests = shop.requests.lock().unwrap();
        let is_first = requests.iter().all(|earlier| earlier.0["idempotency-key"] != key);
        requests.push((headers, body));
        (is_first, requests.len())
    };
    if shop.kind == Kind::LimitsRate && is_first {
        return (StatusCode::TOO_MANY_REQUESTS, String::new());
    }
    // No two answers are the same.
    let (status, body) = match (shop.buy(key.to_str().unwrap(), number).await, shop.answers) {
        _ if shop.kind == Kind::LosesAnswers && is_first => (503, json!({})),
        (Some(id), Answers::WithId) => (201, json!({ "order": { "ticketId": id }, "request_id": number })),
        (Some(_), _) => (200, json!({ "result": "booked", "request": number })),
        (None, Answers::AlwaysOk) => (200, json!({ "result": "full" })),
        (None, _) => (409, json!({ "id": number })),
    };
    (StatusCode::from_u16(status).unwrap(), body.to_string())
}

#[tokio::test]
async fn each_defect_fails_and_each_correct_shop_passes() {
    use Kind::*;
    let mut cases = Vec::new();
    for (answers, seats) in
        [(Answers::WithId, 1), (Answers::WithId, 3), (Answers::WithoutId, 2), (Answers::AlwaysOk, 5)]
    {
        cases.extend([Correct, Optimistic, LosesAnswers].map(|kind| (kind, answers, seats, 0)));
        cases.extend([RaceForSeats, SellsNothing].map(|kind| (kind, answers, seats, 99)));
        // With one seat, these sell no second ticket.
        cases.extend(
            [RaceForKeys, IgnoresKeys].map(|kind| (kind, answers, seats, if seats > 1 { 99 } else { 0 })),
        );
    }
    cases.extend([(LimitsRate, Answers::WithId, 3, 0), (BothDefects, Answers::WithId, 3, 99)]);
    let check = async |(kind, answers, seats, status)| {
        let (url, shop) = Shop::start(kind, answers, seats).await;
        let text = if answers == Answers::AlwaysOk { "booked" } else { "" };
        let words =
            format!("run {SCRIPT} -e URL={url} -e SEATS={seats} -e BUYERS={BUYERS} -e SOLD_TEXT={text}");
        let (exit, _) = loadtest(&words, "/".as_ref()).await;
        assert_eq!(exit, Some(status), "{kind:?} {answers:?} {seats}");
        let tickets = shop.tickets.lock().unwrap();
        let has_second_ticket = (1..tickets.len()).any(|at| tickets[..at].contains(&tickets[at]));
        assert_eq!(status == 0, tickets.len() == seats && !has_second_ticket, "{kind:?}: {tickets:?}");
    };
    for_each_at_once(cases, check).await;
}

#[tokio::test]
async fn a_shop_that_is_down_fails_also_under_k6() {
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let flags = format!("-e URL=http://{}/buy -e SEATS=2 -e BUYERS=3", closed.local_addr().unwrap());
    assert_same(SCRIPT.as_ref(), &flags, 99, |_| true).await;
}

#[tokio::test]
async fn variables_set_the_body_and_the_headers_of_each_buyer() {
    let cases =
        [r#"{"X-User": "u:{buyer}", "Content-Type": "a/b"}"#, "X-User: u:{buyer}\r\ncontent-type:a/b\n"];
    for_each_at_once(cases, async |headers| {
        let (url, shop) = Shop::start(Kind::Correct, Answers::WithId, 1).await;
        let mut command =
            command(&format!("run {SCRIPT} -e BUYERS=2 -e BODY={{buyer}}/{{key}}"), "/".as_ref());
        assert_eq!(
            run(command.env("URL", format!("{url}?a=1,2, {url}")).env("HEADERS", headers)).await.0,
            Some(0)
        );
        let requests = shop.requests.lock().unwrap();
        assert_eq!(requests.len(), 3);
        for (headers, body) in requests.iter() {
            let (buyer, key) = body.split_once('/').unwrap();
            let sent =
                ["x-user", "idempotency-key", "content-type"].map(|name| headers[name].to_str().unwrap());
            assert_eq!(sent, [&format!("u:{buyer}"), key, "a/b"]);
        }
    })
    .await;
}

#[tokio::test]
async fn a_wrong_variable_is_named_and_nothing_is_bought() {
    let (url, shop) = Shop::start(Kind::Correct, Answers::WithId, 1).await;
    for variable in
        ["URL=", "URL=shop/buy", "SEATS=ten", "SEATS=0", "BUYERS=1", "TWICE=1", "HEADERS=token", "HEADERS={a"]
    {
        let (exit, text) = loadtest(&format!("run {SCRIPT} -e URL={url} -e {variable}"), "/".as_ref()).await;
        assert_eq!(exit, Some(107), "{variable}");
        assert!(text.contains(variable.split('=').next().unwrap()), "{variable}");
    }
    assert!(shop.requests.lock().unwrap().is_empty());
}

#[tokio::test]
async fn a_command_for_our_shop_points_to_this_script_if_the_server_is_another_one() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let not_found = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, axum::Router::new()).into_future());
    let folder = super::script("");
    for server in [not_found, super::echo_server().await] {
        for words in ["compare", "compare --script s.js", "sale", "throughput"] {
            let (exit, text) = loadtest(&format!("{words} --target {server}"), folder.path()).await;
            assert_eq!(exit, Some(3), "{words}");
            assert!(text.contains("docs/your-service.md") && !text.contains("creating an event"), "{words}");
        }
    }
}
