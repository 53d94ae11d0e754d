//! `own-shop.js` with its variables, under `loadtest run` and under k6. The module `race` tests its verdicts.

use super::parity::assert_same;
use crate::race::shop::{CORRECT, Ids, Keys, Refusal, Request, Shop, ShopSpec, Stock};
use crate::{command, for_each_at_once, loadtest, run};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/own-shop.js");

#[thorough::only]
#[tokio::test]
async fn both_programs_give_the_verdict_and_miss_a_threshold_unless_it_is_a_pass() {
    let correct = ShopSpec { ids: Ids::Text, refusal: Refusal::OkInOtherWords, ..CORRECT };
    let cases = [
        (correct, "", 0, "A repeated purchase counts once."),
        (ShopSpec { keys: Keys::Race, ..correct }, "ticket", 99, "add -e TWICE=0"),
        (
            ShopSpec { stock: Stock::Race, has_named_seats: true, ..correct },
            "",
            99,
            "Seat 1 was sold 6 times.",
        ),
    ];
    let k6 = testkit::Tool::K6.find();
    for_each_at_once(cases, async |(spec, sold_text, status, words)| {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(loadtest("race --init", folder.path()).await.0, Some(0));
        let k6 = k6.as_ref().map(|k6| {
            let mut k6 = testkit::command(k6);
            k6.args(["run", "--address=", "--no-usage-report"]).kill_on_drop(true);
            k6
        });
        for mut program in [command("run", "/".as_ref())].into_iter().chain(k6) {
            let shop = Shop::start(spec).await;
            let flags = format!("-e URL={} -e SEATS=5 -e BUYERS=8 -e SOLD_TEXT={sold_text}", shop.url);
            let (exit, text) =
                run(program.arg(folder.path().join("own-shop.js")).args(flags.split(' '))).await;
            assert_eq!(exit, Some(status), "{text}");
            assert!(text.contains(words), "{text}");
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_shop_that_is_down_fails_also_under_k6() {
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let flags = format!("-e URL=http://{}/buy -e SEATS=2 -e BUYERS=3", closed.local_addr().unwrap());
    assert_same(SCRIPT.as_ref(), &flags, 99, |_| true).await;
}

#[thorough::only]
#[tokio::test]
async fn variables_set_the_body_and_the_headers_of_each_buyer() {
    let cases = [
        r#"{"X-User": "u:{buyer}", "Content-Type": "a/b", "Cookie": "a=1", "Cookie": "b=2"}"#,
        r#"["X-User: u:{buyer}", "Content-Type: a/b", "Cookie: a=1; b=2"]"#,
        "X-User: u:{buyer}\r\ncontent-type:a/b\nCookie: a=1\ncookie: b=2\n",
        r"X-User: u:{buyer}\r\nContent-Type: a/b\nCookie: a=1; b=2\n",
    ];
    for_each_at_once(cases, async |headers| {
        let shop = Shop::start(ShopSpec { seats: 1, ..CORRECT }).await;
        let url = &shop.url;
        let mut command =
            command(&format!("run {SCRIPT} -e BUYERS=4 -e BODY={{buyer}}/{{key}}"), "/".as_ref());
        assert_eq!(
            run(command.env("URL", format!("{url}?a=1,2, {url}")).env("HEADERS", headers)).await.0,
            Some(0)
        );
        let requests = shop.requests.lock().unwrap();
        assert_eq!(requests.len(), 5);
        for Request { headers, body, .. } in requests.iter() {
            let (buyer, key) = body.split_once('/').unwrap();
            let sent = ["x-user", "idempotency-key", "content-type", "cookie"]
                .map(|name| headers[name].to_str().unwrap());
            assert_eq!(sent, [&format!("u:{buyer}"), key, "a/b", "a=1; b=2"]);
        }
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn a_wrong_variable_is_named_and_nothing_is_bought() {
    let shop = Shop::start(ShopSpec { seats: 1, ..CORRECT }).await;
    let url = &shop.url;
    for variable in [
        "URL=",
        "URL=shop/buy",
        "URL=http://127.0.0.1:1/buy,127.0.0.1:2/buy",
        "SEATS=ten",
        "SEATS=0",
        "BUYERS=1",
        "TWICE=1",
        "HEADERS=token",
        "HEADERS={a",
        "HEADERS=[[1]]",
        "HEADERS=7",
    ] {
        let (exit, text) = loadtest(&format!("run {SCRIPT} -e URL={url} -e {variable}"), "/".as_ref()).await;
        assert_eq!(exit, Some(107), "{variable}");
        assert!(text.contains(variable.split('=').next().unwrap()), "{variable}");
    }
    assert!(shop.requests.lock().unwrap().is_empty());
}

#[thorough::only]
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
            assert!(text.contains("docs/your-service.md"), "{words}");
            assert!(!text.contains("creating an event"), "{words}");
        }
    }
}
