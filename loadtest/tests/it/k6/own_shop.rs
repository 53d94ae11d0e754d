//! `own-shop.js`, the k6 script that tests a user's own shop for races, under `loadtest run` and under k6.
//! These tests cover its variables, and [`crate::race`] covers its verdicts.

use super::parity::assert_same;
use crate::race::shop::{CORRECT, Ids, Keys, Refusal, Request, Shop, ShopSpec, Stock, Trouble};
use crate::{closed_port, command, exit, for_each_concurrent, loadtest, run, spawn_server};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/own-shop.js");

#[tokio::test]
#[ignore = "slow"]
async fn both_programs_give_the_verdict_and_miss_a_threshold_unless_it_is_a_pass() {
    let correct = ShopSpec { ids: Ids::Text, refusal: Refusal::OkInOtherWords, ..CORRECT };
    // (shop, value of `SOLD_TEXT`, exit status, message)
    let cases = [
        (correct, "", exit::OK, "A repeated purchase counts once."),
        (ShopSpec { keys: Keys::Race, ..correct }, "ticket", exit::K6_THRESHOLDS, "add -e TWICE=0"),
        (
            ShopSpec { stock: Stock::Race, has_named_seats: true, ..correct },
            "",
            exit::K6_THRESHOLDS,
            "Seat 1 was sold 6 times.",
        ),
        (ShopSpec { keys: Keys::ChecksStockFirst, ..correct }, "", exit::K6_THRESHOLDS, "Ticket denied"),
        (ShopSpec { trouble: Trouble::LimitsRate, ..correct }, "", exit::K6_THRESHOLDS, "burst got 429"),
        // The totals are right, but only one buyer of the final burst reaches the stock.
        (
            ShopSpec { trouble: Trouble::StopsBots(409), ..CORRECT },
            "",
            exit::K6_THRESHOLDS,
            "0 of them competed",
        ),
    ];
    let k6 = testkit::Tool::K6.find();
    for_each_concurrent(cases, async |(spec, sold_text, expected_status, message)| {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));

        let k6 = k6.as_ref().map(|k6| {
            let mut k6 = testkit::command(k6);
            k6.args(["run", "--address=", "--no-usage-report"]).kill_on_drop(true);
            k6
        });
        for mut program in [command("run", "/".as_ref())].into_iter().chain(k6) {
            let shop = Shop::start(spec).await;
            let flags = format!("-e URL={} -e SEATS=5 -e BUYERS=8 -e SOLD_TEXT={sold_text}", shop.url);
            let (status, output) =
                run(program.arg(folder.path().join("own-shop.js")).args(flags.split(' '))).await;
            assert_eq!(status, Some(expected_status), "{output}");
            assert!(output.contains(message), "{output}");
            assert!(!output.contains("disagree with this verdict"), "{output}");
        }
    })
    .await;
}

#[tokio::test]
async fn the_buyers_of_the_rush_do_not_load_the_modules_of_the_other_steps() {
    let folder = tempfile::tempdir().unwrap();
    assert_eq!(loadtest("race --init", folder.path()).await.0, Some(exit::OK));
    for module in ["buyer", "crowd", "early", "losses", "report", "totals", "verdict"] {
        let path = folder.path().join(format!("race/{module}.js"));
        let code = std::fs::read_to_string(&path).unwrap();
        std::fs::write(path, format!("{code}if (__VU === 1) console.log('VU 1 loads {module}');")).unwrap();
    }

    let shop = Shop::start(ShopSpec { seats: 1, ..CORRECT }).await;
    let args = format!("run own-shop.js -e URL={} -e BUYERS=4", shop.url);
    let (status, output) = loadtest(&args, folder.path()).await;

    assert_eq!(status, Some(exit::OK), "{output}");
    let loaded: Vec<_> = output.lines().filter_map(|line| Some(line.split_once("VU 1 loads ")?.1)).collect();
    assert_eq!(loaded, ["buyer"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_shop_that_is_down_fails_also_under_k6() {
    let (_socket, url) = closed_port();
    let flags = format!("-e URL={url}/buy -e SEATS=2 -e BUYERS=3");
    // That metric has a hundred equal thresholds.
    assert_same(SCRIPT.as_ref(), &flags, exit::K6_THRESHOLDS, |fact| !fact.starts_with("no_competition{"))
        .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn variables_set_the_body_and_the_headers_of_each_buyer() {
    // The same headers, as a JSON object, a JSON array, lines, and lines with escaped line breaks.
    let cases = [
        r#"{"X-User": "ü:{buyer}", "Content-Type": "a/b", "Cookie": "a=1", "Cookie": "b=2"}"#,
        r#"["X-User: ü:{buyer}", "Content-Type: a/b", "Cookie: a=1; b=2"]"#,
        "X-User: ü:{buyer}\r\ncontent-type:a/b\nCookie: a=1\ncookie: b=2\n",
        r"X-User: ü:{buyer}\r\nContent-Type: a/b\nCookie: a=1; b=2\n",
    ];

    for_each_concurrent(cases, async |headers| {
        let shop = Shop::start(ShopSpec { seats: 1, ..CORRECT }).await;
        let url = &shop.url;
        let mut command =
            command(&format!("run {SCRIPT} -e BUYERS=4 -e BODY={{buyer}}/{{key}}"), "/".as_ref());
        // A list of two URLs. The comma inside the query must not split the first one.
        command.env("URL", format!("{url}?a=1,2, {url}")).env("HEADERS", headers);
        let (status, _) = run(&mut command).await;

        assert_eq!(status, Some(exit::OK));

        let requests = shop.requests.lock().unwrap();
        assert_eq!(requests.len(), 5, "4 concurrent buyers, and one after them");
        for Request { headers, body, .. } in requests.iter() {
            let (buyer, key) = body.split_once('/').unwrap();
            let sent = ["x-user", "idempotency-key", "content-type", "cookie"]
                .map(|name| str::from_utf8(headers[name].as_bytes()).unwrap());
            assert_eq!(sent, [&format!("ü:{buyer}"), key, "a/b", "a=1; b=2"]);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_wrong_variable_is_named_and_nothing_is_bought() {
    let shop = Shop::start(ShopSpec { seats: 1, ..CORRECT }).await;
    let url = &shop.url;
    let invalid_variables = [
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
    ];

    for variable in invalid_variables {
        let (status, output) =
            loadtest(&format!("run {SCRIPT} -e URL={url} -e {variable}"), "/".as_ref()).await;
        assert_eq!(status, Some(exit::K6_SCRIPT), "{variable}");
        assert!(output.contains(variable.split('=').next().unwrap()), "{variable}");
    }
    assert!(shop.requests.lock().unwrap().is_empty());
}

#[tokio::test]
#[ignore = "slow"]
async fn a_command_for_our_shop_points_to_this_script_if_the_server_is_another_one() {
    let not_found = spawn_server(axum::Router::new()).await;
    let folder = super::write_script("");
    for server in [not_found, super::echo_server().await] {
        for args in ["compare", "compare --script s.js", "sale", "throughput"] {
            let (status, output) = loadtest(&format!("{args} --target {server}"), folder.path()).await;
            assert_eq!(status, Some(exit::ERROR), "{args}");
            assert!(output.contains("docs/your-service.md"), "{args}");
            assert!(!output.contains("creating an event"), "{args}");
        }
    }
}
