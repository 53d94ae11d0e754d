//! The labs of the workshop, as a learner runs them: each must show its effect.

mod answer_first;
mod broken_lock;
mod by_hand;
mod distance;
mod failover;
mod isolation;
mod learner;
mod small_terminal;
mod sql_shop;
mod stopped;
mod workshop;

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output};

use exercises::Lang;
use exercises::plan::{self, Part};
use reqwest::Method;
use serde_json::{Value, json};
use service_kit::Secret;
use testkit::{DEADLINE, StallWatch};

use crate::support::AllInOne;
use crate::support::client::send_retrying;

/// Environment variables with the tokens that [`shop_with_tokens`] requires.
const TOKENS: [(&str, &str); 2] = [
    ("PRESENTER_TOKEN", "the-token-of-the-presenter"),
    ("LOCK_CLIENT_TOKEN", "the-token-of-the-lock-clients"),
];

/// Hides `redis-server`, so that lab 4 skips its second half, which `failover.rs` tests.
const WITHOUT_REDIS: (&str, &str) = ("PATH", "/nonexistent");

/// Returns a shop that requires both tokens, and its URL.
async fn shop_with_tokens() -> (AllInOne, String) {
    let shop = AllInOne::with(|config| {
        [config.presenter.presenter_token, config.lock_token] = TOKENS.map(|(_, token)| Secret::new(token));
    })
    .await;
    let url = format!("http://127.0.0.1:{}", shop.api.ports().front_door);
    (shop, url)
}

fn command(args: &[&str]) -> Command {
    let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_last-ticket"));
    command.arg0("last-ticket").arg("lab").args(args).envs(TOKENS);
    command
}

fn lab(args: &[&str]) -> Output {
    command(args).output().unwrap()
}

/// Runs a lab, and reruns it, as a learner would, if a machine stall spoiled the result. For example, a
/// payment gateway call may time out, so that its retry charges a third time.
fn run_retrying(lab: &mut Command) -> Output {
    const RUNS_MAX: u32 = 3;
    for _ in 1..RUNS_MAX {
        let watch = StallWatch::start();
        let run = lab.output().unwrap();
        let output = String::from_utf8_lossy(&run.stdout);
        let asks_for_another_run = output.contains("Run it again.") || output.contains("Repítelo.");
        if !asks_for_another_run || !watch.excuses("the lab has missed its effect") {
            return run;
        }
        eprintln!("{run:?}");
    }
    lab.output().unwrap()
}

/// Runs a lab that must succeed, and returns its output with whitespace collapsed.
#[track_caller]
fn shows_its_effect(args: &[&str]) -> String {
    shows_its_effect_with(args, &[])
}

#[track_caller]
fn shows_its_effect_with(args: &[&str], variables: &[(&str, &str)]) -> String {
    let run = run_retrying(command(args).arg("--no-pause").envs(variables.iter().copied()));
    let (printed, errors) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    eprintln!("{printed}\n{errors}");
    assert_eq!(run.status.code(), Some(0));
    answer_first::assert_answers_first(&printed);
    let has_advice = printed.contains("In your own service:") || printed.contains("En tu servicio:");
    assert_eq!(has_advice, args[0] == "7", "only lab 7 gives the closing advice");
    let lang = if args.contains(&"es") { Lang::Es } else { Lang::En };
    let next = Part::Lab(args[0].parse().unwrap()).what_follows("last-ticket", lang);
    assert!(
        printed.ends_with(&format!("--commands\n{next}\n")),
        "the lab ends with the next part of the plan"
    );
    printed.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a shop that waits between the read and the write of the stock, so that the race does not depend on
/// the machine. Only lab 1 is tested without that help.
async fn shop_with_a_race() -> (AllInOne, String) {
    let (shop, url) = shop_with_tokens().await;
    let rule = shop.api.request(Method::PUT, "/v1/faults/inventory.critical-section");
    send_retrying(rule.bearer_auth(TOKENS[0].1).json(&json!({ "effect": "delay=30ms" }))).await.is(200);
    (shop, url)
}

async fn shows_its_race(args: &'static [&'static str]) -> String {
    let (shop, url) = shop_with_a_race().await;
    let printed =
        tokio::task::spawn_blocking(move || shows_its_effect(&[args, &["--target", &url]].concat()));
    let printed = printed.await.unwrap();
    shop.stop().await;
    printed
}

/// Reads the page's event stream until it contains `text`, and returns everything read.
async fn page_receives(shop: &AllInOne, text: &str) -> String {
    let mut stream = shop.api.request(Method::GET, "/v1/stream").send().await.unwrap();
    let mut received = Vec::new();
    let reading = async {
        while !String::from_utf8_lossy(&received).contains(text) {
            received.extend(stream.chunk().await.unwrap().unwrap());
        }
    };
    tokio::time::timeout(DEADLINE, reading).await.expect(text);
    String::from_utf8_lossy(&received).into_owned()
}

#[thorough::only]
#[test]
fn lab_1_sells_seats_twice_without_a_lock() {
    let printed = shows_its_effect(&["1", "--guess", "1"]);
    let sold = printed.split("without a lock 10 ").nth(1).unwrap().split(' ').next().unwrap();
    let right = if sold.parse::<u32>().unwrap() > 20 { "C: more than 20" } else { "B: 11 to 20" };
    assert!(printed.contains(&format!("Your guess was wrong. The right answer is {right}.")));
    assert!(printed.contains("If 30 requests read"), "the lab explains how each buyer can get a ticket");
    assert!(printed.contains("4 of 6 orders sell the seat twice"));
    assert!(!printed.contains("distributed lock"), "lab 3 asks what that lock does: {printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_2_needs_more_than_a_mutex_with_two_instances() {
    let printed = shows_its_race(&["2", "--lang", "es", "--guess", "c"]).await;
    assert!(printed.contains("No acertaste. La respuesta correcta es la B: 10 con una, más de 10 con dos."));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_4_shows_the_log_on_the_page_and_loses_no_purchase_in_a_failover() {
    let (shop, url) = shop_with_tokens().await;
    let lab = move || shows_its_effect_with(&["4", "--target", &url], &[WITHOUT_REDIS]);
    let lab = tokio::task::spawn_blocking(lab);
    page_receives(&shop, r#""shows_log":true"#).await;
    let printed = lab.await.unwrap();
    assert!(printed.contains("The right answer is B: a short wait, and then a ticket."));
    assert!(
        printed.contains("time the last one before the cut ticket "),
        "the slow first purchase is left out"
    );
    assert!(printed.contains("Left out: the second half"), "{printed}");
    assert!(printed.contains("install redis-server"), "{printed}");
    page_receives(&shop, r#""shows_log":false"#).await;
    shop.stop().await;
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_5_needs_the_token_in_one_order_and_the_version_in_the_other() {
    let (shop, url) = shop_with_tokens().await;
    let printed = shows_its_effect(&["5", "--target", &url]);
    let received = page_receives(&shop, "event: audience").await;
    shop.stop().await;
    assert!(printed.contains("no check, Ana writes first ticket ticket The right answer"));
    assert!(received.contains(r#"["no check, Ana writes first","ticket","ticket","nothing"]"#));
    assert!(printed.contains("checked, Ben writes first sold out ticket the token"));
    assert!(printed.contains("checked, Ana writes first ticket sold out the version"));
    assert!(printed.contains("The right answer is C: both."));

    let mut tokens = Vec::new();
    for steps in printed.split("The steps that the shop reported").skip(1) {
        let number_after =
            |text| -> u64 { steps.split(text).nth(1).unwrap().split(' ').next().unwrap().parse().unwrap() };
        let (ana, ben) = (number_after(" 1 locks: token "), number_after(" 4 locks: token "));
        let version = number_after(" 2 reads: 1 free, version ");
        let (first, second, refusal) =
            if tokens.is_empty() { (ben, ana, "token") } else { (ana, ben, "version") };
        let end = format!(
            "3 (paused; her lock expires) 4 locks: token {ben} 5 reads: 1 free, version {version} \
             6 writes: token {first}, version {version} → accepted \
             7 writes: token {second}, version {version} → refused: old {refusal}"
        );
        assert!(ana < ben, "{end}");
        assert!(steps.contains(&end), "{end}");
        tokens.push([ana, ben]);
    }
    assert_eq!(tokens.len(), 2, "each sale has its own tokens: {tokens:?}");
    assert_ne!(tokens[0], tokens[1], "each sale has its own tokens: {tokens:?}");
    assert_scenes_of_lab_5(&received, &tokens);

    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../workshop/labs/en/lab-05.md");
    let page = std::fs::read_to_string(page).unwrap();
    let sql = page.split("```").find_map(|block| block.strip_prefix("sql")).unwrap();
    let sql = sql.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(sql.ends_with("and fencing_token <= $token and version = $version_read"));
    assert!(sql.contains("available = available - $quantity"), "{sql}");
    assert!(sql.contains("between 1 and available"), "{sql}");
    assert!(printed.contains(&format!("Ours ran the last two checks: {sql} Save")), "{sql}");
}

/// Checks that the page has received the four sales, and the last two with the tokens that the lab has
/// printed.
fn assert_scenes_of_lab_5(received: &str, tokens: &[[u64; 2]]) {
    let lab = received.split("event: lab\ndata: ").nth(1).unwrap().lines().next().unwrap();
    let lab: Value = serde_json::from_str(lab).unwrap();
    let sales = [(0, "written", 2), (1, "written", 2), (0, "refused_token", 1), (1, "refused_change", 1)];
    for (at, (last_buyer, write, sold)) in sales.into_iter().enumerate() {
        let (scene, is_checked) = (&lab["scenes"][at]["scene"], at >= 2);
        let last = &scene["columns"][last_buyer];
        assert_eq!(
            json!([last["numbers"][2], last["steps"][2]["step"], scene["result"]["sold"]]),
            json!([6, write, sold])
        );
        assert_eq!(last["sql"].as_str().unwrap().ends_with("$version_read"), is_checked, "{scene}");
        if is_checked {
            let shown = [0, 1].map(|buyer| scene["columns"][buyer]["steps"][0]["token"].as_u64().unwrap());
            assert_eq!(shown, tokens[at - 2]);
        }
    }
}

#[test]
fn the_worksheet_refers_to_the_your_service_guide_in_both_languages() {
    for (lang, title) in [("en", "# Worksheet"), ("es", "# Hoja de trabajo")] {
        let printed = String::from_utf8(lab(&["worksheet", "--lang", lang]).stdout).unwrap();
        assert!(printed.starts_with(title), "{printed}");
        assert!(printed.contains("`docs/your-service.md`"), "{printed}");
        assert!(!printed.contains("]("), "a link leads nowhere from the learner's folder: {printed}");
        assert!(!printed.contains("skip="), "{printed}");
    }
}

#[thorough::only]
#[test]
fn lab_6_charges_twice_without_a_stable_key() {
    assert!(
        shows_its_effect(&["6", "--guess", "2"]).contains("Your guess was right. The answer is B: 98 €.")
    );
}

#[thorough::only]
#[test]
fn lab_7_sells_without_a_lock_cluster_and_saves_paid_calls_with_a_lock() {
    let printed = shows_its_effect(&["7"]);
    assert!(printed.contains("no answer 1 the members reconnect 2 Ben tries again ticket 2"));
    assert!(printed.contains("The right answer is C: only the one with the condition."));
    assert!(printed.contains("paid calls lock and check, all at once 20 20 "), "{printed}");
    assert!(printed.contains("check only, one by one 20 20 "), "{printed}");
    let calls = printed.split("check only, all at once 20 ").nth(1).unwrap().split(' ').next().unwrap();
    let calls: u32 = calls.parse().unwrap();
    assert!(calls > 20);
    let right = if calls > 40 { "C: more than 40" } else { "B: 21 to 40" };
    assert!(printed.contains(&format!("one by one 20 20 The right answer is {right}.")));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_8_oversells_if_the_lock_is_released_before_the_write() {
    assert!(shows_its_race(&["8", "--guess", "1"]).await.contains("Your guess was wrong."));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_9_ends_a_deadlock_by_its_time_limit_in_a_shop_with_tokens() {
    let (shop, url) = shop_with_tokens().await;
    let refused = command(&["9", "--target", &url]).env_remove("LOCK_CLIENT_TOKEN").output().unwrap();
    assert_eq!(refused.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("LOCK_CLIENT_TOKEN"), "{refused:?}");
    assert!(shows_its_effect(&["9", "--target", &url]).contains("The right answer is C: neither"));
    shop.stop().await;
}

#[thorough::only]
#[test]
fn lab_10_finishes_the_purchase_of_a_dead_checkout() {
    assert!(shows_its_effect(&["10"]).contains("The right answer is C: another checkout instance."));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_11_waits_for_the_session_of_a_killed_program_in_a_shop_with_tokens() {
    let (shop, url) = shop_with_tokens().await;
    let printed = shows_its_effect(&["11", "--target", &url]);
    assert!(printed.contains("The right answer is B: until the session"));
    shop.stop().await;
}

#[thorough::only]
#[test]
fn lab_12_charges_a_double_click_twice_without_the_lock() {
    let printed = shows_its_effect(&["12"]);
    assert!(
        printed.contains("without a lock 2 × 49.00 EUR 2 with a lock on the purchase key 1 × 49.00 EUR 1")
    );
    assert!(printed.contains("The right answer is B: 98 €."));
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lab_that_misses_its_effect_says_why_in_the_terminal_and_on_the_page() {
    let (shop, url) = shop_with_tokens().await;
    // No purchase begins, so no card is charged.
    let rule = shop.api.request(Method::PUT, "/v1/faults/checkout.critical-section");
    send_retrying(rule.bearer_auth(TOKENS[0].1).json(&json!({ "effect": "error=503" }))).await.is(200);
    let run = lab(&["6", "--guess", "b", "--target", &url]);
    let printed = String::from_utf8_lossy(&run.stdout);
    let reason = "The first row should have two charges";
    assert_eq!(run.status.code(), Some(1), "{run:?}");
    assert!(printed.contains(&format!("did not show its effect this time.\n{reason}")), "{printed}");
    page_receives(&shop, reason).await;
    shop.stop().await;
}

#[test]
fn a_guess_that_the_lab_does_not_offer_is_rejected_before_anything_starts() {
    for guess in ["0", "4", "d"] {
        let run = lab(&["1", "--guess", guess]);
        assert_eq!(run.status.code(), Some(3));
        assert!(run.stdout.is_empty(), "{run:?}");
        assert!(String::from_utf8_lossy(&run.stderr).contains("a number from 1 to 3"));
    }
}

#[test]
fn a_spanish_locale_gives_spanish_labs() {
    let list = command(&[]).env("LANG", "es_MX").output().unwrap();
    assert!(String::from_utf8_lossy(&list.stdout).contains("Sin bloqueo"));
}

#[test]
fn under_cargo_run_the_next_command_also_uses_cargo() {
    let list = command(&[]).env("CARGO_PKG_NAME", "last-ticket").output().unwrap();
    assert!(String::from_utf8_lossy(&list.stdout).contains("Start with: cargo run "));
}

#[test]
fn a_lab_that_does_not_exist_is_rejected_before_anything_starts() {
    for number in ["0", &(plan::labs().end() + 1).to_string(), "race"] {
        let run = lab(&[number]);
        assert_eq!(run.status.code(), Some(3), "{number}");
        let printed = String::from_utf8_lossy(&run.stderr);
        assert!(
            printed.contains(&format!("there is no lab {number}. `last-ticket lab` lists all labs")),
            "{printed}"
        );
    }
    let list = lab(&[]);
    assert_eq!(list.status.code(), Some(0));
    let list = String::from_utf8_lossy(&list.stdout);
    assert!(plan::labs().all(|number| list.contains(&format!(" {number}  "))), "{list}");
}

#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_page_of_the_target_shows_the_result() {
    let shop = AllInOne::on_sqlite().await;
    let target = format!("127.0.0.1:{}", shop.api.ports().front_door);
    let link = format!("http://{target}/explore ");
    let from_browser = format!("{target}/explore?lang=en#money");
    let lab = move || shows_its_effect(&["6", "--guess", "1", "--target", &from_browser]);
    assert!(tokio::task::spawn_blocking(lab).await.unwrap().contains(&link));
    assert_eq!(shop.api.get("/v1/audience").await.body["poll"]["right"], 1);
    page_receives(&shop, r#"["the same payment key for each try","ticket","1 × 49.00 EUR"]"#).await;
    page_receives(&shop, r#""why":"The right answer is: 98 €."#).await;
    shop.stop().await;
}

#[test]
fn a_lab_reports_an_unreachable_target_without_its_password() {
    let port = testkit::free_ports(1)[0];
    let run = lab(&["1", "--no-pause", "--target", &format!("http://me:hunter2@127.0.0.1:{port}")]);
    assert_eq!(run.status.code(), Some(3));
    let printed = String::from_utf8_lossy(&run.stderr);
    assert!(printed.contains("no shop answers there"), "{printed}");
    assert!(!printed.contains("hunter2"), "{printed}");
    assert!(!String::from_utf8_lossy(&run.stdout).contains("hunter2"), "{printed}");
}
