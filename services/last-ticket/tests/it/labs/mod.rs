//! The labs of the workshop, as a learner runs them: each must show its effect.
//!
//! A lab asks the learner to guess an outcome, runs an experiment against a shop, and explains the result.
//! Its *effect* is what the experiment should demonstrate, such as oversold seats. This file has the shared
//! helpers, and the tests of labs that need no module of their own.
//!
//! Output is compared with its whitespace collapsed, so a table row reads like `without a lock 10 25`.

mod answer_first;
mod broken_lock;
mod by_hand;
mod distance;
mod failover;
mod isolation;
mod learner;
mod lecture;
mod small_terminal;
mod sql_shop;
mod stopped;
mod workshop;

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Output};

use exercises::Lang;
use exercises::plan::{self, Part};
use kit_text::Secret;
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{DEADLINE, StallWatch};

use crate::support::client::send_retrying;
use crate::support::{AllInOne, ApiClient};

/// The exit status of a lab that ran, but did not show its effect.
const EXIT_EFFECT_NOT_SEEN: i32 = 1;
/// The exit status of a lab or workshop that could not run. An interrupted lab also has it.
const EXIT_COULD_NOT_RUN: i32 = 3;

const PRESENTER_TOKEN: &str = "the-token-of-the-presenter";
const LOCK_CLIENT_TOKEN: &str = "the-token-of-the-lock-clients";
/// Environment variables with the tokens that [`shop_with_tokens`] requires.
const TOKENS: [(&str, &str); 2] =
    [("PRESENTER_TOKEN", PRESENTER_TOKEN), ("LOCK_CLIENT_TOKEN", LOCK_CLIENT_TOKEN)];

/// Hides `redis-server`, so that lab 4 skips its second half, which `failover.rs` tests.
const WITHOUT_REDIS: (&str, &str) = ("PATH", "/nonexistent");

/// Shadows an installed PostgreSQL with empty files in `bin_dir`, a folder on the lab's `PATH`.
fn hide_postgres(bin_dir: &Path) {
    for program in ["initdb", "pg_ctl", "postgres"] {
        std::fs::write(bin_dir.join(program), "").unwrap();
    }
}

/// Returns a shop that requires both tokens, and its URL.
async fn shop_with_tokens() -> (AllInOne, String) {
    let shop = AllInOne::with_config(|config| {
        config.presenter.presenter_token = Secret::new(PRESENTER_TOKEN);
        config.lock_token = Secret::new(LOCK_CLIENT_TOKEN);
    })
    .await;
    let url = format!("http://127.0.0.1:{}", shop.api.ports().box_office);
    (shop, url)
}

/// Builds the command `last-ticket lab ARGS`, with the [`TOKENS`] in its environment.
fn lab_command(args: &[&str]) -> Command {
    let mut command = testkit::blocking_command(env!("CARGO_BIN_EXE_last-ticket"));
    command.arg0("last-ticket").arg("lab").args(args).envs(TOKENS);
    command
}

fn run_lab(args: &[&str]) -> Output {
    lab_command(args).output().unwrap()
}

/// Runs a lab, and reruns it, as a learner would, if a machine stall spoiled the result. For example, a
/// payment gateway call may time out, so that its retry charges a third time.
fn run_retrying(lab: &mut Command) -> Output {
    const RUNS_MAX: u32 = 3;
    for _ in 1..RUNS_MAX {
        let watch = StallWatch::start();
        let output = lab.output().unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        let asks_for_another_run = stdout.contains("Run it again.") || stdout.contains("Repítelo.");
        if !asks_for_another_run || !watch.excuses("the lab has missed its effect") {
            return output;
        }
        eprintln!("{output:?}");
    }
    lab.output().unwrap()
}

/// Runs a lab that must succeed, checks what all labs print, and returns the output, whitespace collapsed.
#[track_caller]
fn run_to_success(args: &[&str]) -> String {
    run_to_success_with(args, &[])
}

#[track_caller]
fn run_to_success_with(args: &[&str], variables: &[(&str, &str)]) -> String {
    let output = run_retrying(lab_command(args).arg("--no-pause").envs(variables.iter().copied()));
    let printed = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    eprintln!("{printed}\n{stderr}");
    assert_eq!(output.status.code(), Some(0));
    answer_first::assert_answers_first(&printed);

    let has_advice = printed.contains("In your own service:") || printed.contains("En tu servicio:");
    assert_eq!(has_advice, args[0] == "7", "only lab 7 gives the closing advice");

    let lang = if args.contains(&"es") { Lang::Es } else { Lang::En };
    let next = Part::Lab(args[0].parse().unwrap()).what_follows("last-ticket", lang);
    assert!(
        printed.ends_with(&format!("--commands\n{next}\n")),
        "the lab ends with the next part of the plan"
    );
    collapse_whitespace(&printed)
}

/// Joins all words with single spaces, so that a check depends on neither line wrapping nor column widths.
fn collapse_whitespace(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Parses the word that follows the first `label` in `text`.
#[track_caller]
fn number_after(text: &str, label: &str) -> u64 {
    let (_, rest) = text.split_once(label).unwrap();
    rest.split(' ').next().unwrap().parse().unwrap()
}

/// Returns the host and port of the first link in a lab's output, which leads to the lab's shop.
fn shop_address(stdout: &str) -> &str {
    let (_, link) = stdout.split_once("http://").unwrap();
    link.split('/').next().unwrap()
}

/// Makes a shop wait between the read and the write of the stock, so that the race does not depend on the
/// machine.
async fn widen_race(api: &ApiClient, token: &str) {
    let request = api.request(Method::PUT, "/v1/faults/inventory.critical-section");
    send_retrying(request.bearer_auth(token).json(&json!({ "effect": "delay=30ms" }))).await.is(200);
}

/// Returns a [`shop_with_tokens`] whose race is certain.
async fn shop_with_a_race() -> (AllInOne, String) {
    let (shop, url) = shop_with_tokens().await;
    widen_race(&shop.api, PRESENTER_TOKEN).await;
    (shop, url)
}

/// Like [`run_to_success`], against a [`shop_with_a_race`].
async fn run_with_race(args: &'static [&'static str]) -> String {
    let (shop, url) = shop_with_a_race().await;
    let task = tokio::task::spawn_blocking(move || run_to_success(&[args, &["--target", &url]].concat()));
    let printed = task.await.unwrap();
    shop.stop().await;
    printed
}

/// Reads the page's event stream until it contains `text`, and returns everything read.
async fn read_stream_until(shop: &AllInOne, text: &str) -> String {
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

#[test]
#[ignore = "slow"]
fn lab_1_sells_seats_twice_without_a_lock() {
    let printed = run_to_success(&["1", "--guess", "1"]);
    let sold = number_after(&printed, "without a lock 10 ");
    let right_answer = if sold > 20 { "C: more than 20" } else { "B: 11 to 20" };
    assert!(printed.contains(&format!("Your guess was wrong. The right answer is {right_answer}.")));
    assert!(printed.contains("If 30 requests read"), "the lab explains how each buyer can get a ticket");
    assert!(printed.contains("4 of 6 orders sell the seat twice"));
    assert!(!printed.contains("distributed lock"), "lab 3 asks what that lock does: {printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lab_2_needs_more_than_a_mutex_with_two_instances() {
    let printed = run_with_race(&["2", "--lang", "es", "--guess", "c"]).await;
    assert!(printed.contains("No acertaste. La respuesta correcta es la B: 10 con una, más de 10 con dos."));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn lab_4_shows_the_log_on_the_page_and_loses_no_purchase_in_a_failover() {
    let (shop, url) = shop_with_tokens().await;
    let lab = move || run_to_success_with(&["4", "--target", &url], &[WITHOUT_REDIS]);
    let lab = tokio::task::spawn_blocking(lab);
    read_stream_until(&shop, r#""shows_log":true"#).await;
    let printed = lab.await.unwrap();

    assert!(printed.contains("The right answer is B: a short wait, and then a ticket."));
    assert!(
        printed.contains("time the last one before the cut ticket "),
        "the slow first purchase is left out"
    );
    assert!(printed.contains("Left out: the second half"), "{printed}");
    assert!(printed.contains("install redis-server"), "{printed}");
    read_stream_until(&shop, r#""shows_log":false"#).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn lab_5_needs_the_token_in_one_order_and_the_version_in_the_other() {
    let (shop, url) = shop_with_tokens().await;
    let printed = run_to_success(&["5", "--target", &url]);
    let received = read_stream_until(&shop, "event: audience").await;
    shop.stop().await;

    assert!(printed.contains("no check, Ana writes first ticket ticket The right answer"));
    assert!(received.contains(r#"["no check, Ana writes first","ticket","ticket","nothing"]"#));
    assert!(printed.contains("checked, Ben writes first sold out ticket the token"));
    assert!(printed.contains("checked, Ana writes first ticket sold out the version"));
    assert!(printed.contains("The right answer is C: both."));

    let tokens = assert_steps_of_lab_5(&printed);
    assert_scenes_of_lab_5(&received, &tokens);
    assert_sql_of_lab_5(&printed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn each_sale_of_a_lab_gets_a_record_with_its_name_and_verdict() {
    let (shop, url) = shop_with_tokens().await;
    for lab in ["5", "6", "12"] {
        run_to_success(&[lab, "--target", &url]);
    }
    let fields = ["name", "strategy", "charge_strategy", "payment_key", "verdict"];
    let describe = |record: &serde_json::Value| fields.map(|name| record[name].as_str().unwrap()).join(" ");
    // On a busy machine, one request may not have time for all audits.
    let read = async || Some(crate::stage::experiments::all(&shop.api).await).filter(|all| all.len() == 8);
    let records = testkit::eventually(testkit::DEADLINE, "a record for each sale", read).await;
    let mut records = Vec::from_iter(records.iter().map(describe));
    shop.stop().await;

    records.sort();
    assert_eq!(
        records,
        [
            "double-click raft none stable race reproduced",
            "double-click raft raft-unfenced stable pass",
            "lost-reply raft raft fresh race reproduced",
            "lost-reply raft raft stable pass",
            "paused-holder raft unique stable pass",
            "paused-holder raft unique stable pass",
            "paused-holder raft-unfenced unique stable race reproduced",
            "paused-holder raft-unfenced unique stable race reproduced",
        ]
    );
}

/// Checks the printed steps of the two sales with a write check. Returns Ana's and Ben's fencing token in
/// each.
fn assert_steps_of_lab_5(printed: &str) -> Vec<[u64; 2]> {
    let mut tokens = Vec::new();
    for steps in printed.split("The steps that the shop reported").skip(1) {
        let ana = number_after(steps, " 1 locks: token ");
        let ben = number_after(steps, " 4 locks: token ");
        let version = number_after(steps, " 2 reads: 1 free, version ");

        let ben_writes_first = tokens.is_empty();
        let (first, second, stale_field) =
            if ben_writes_first { (ben, ana, "token") } else { (ana, ben, "version") };
        let expected = format!(
            "3 (paused; her lock expires) 4 locks: token {ben} 5 reads: 1 free, version {version} \
             6 writes: token {first}, version {version} → accepted \
             7 writes: token {second}, version {version} → refused: old {stale_field}"
        );
        assert!(ana < ben, "{expected}");
        assert!(steps.contains(&expected), "{expected}");
        tokens.push([ana, ben]);
    }
    assert_eq!(tokens.len(), 2, "each sale has its own tokens: {tokens:?}");
    assert_ne!(tokens[0], tokens[1], "each sale has its own tokens: {tokens:?}");
    tokens
}

/// Checks that the SQL in the lab's text has all its conditions, and that the lab has printed it.
fn assert_sql_of_lab_5(printed: &str) {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../workshop/labs/en/lab-05.md");
    let page = std::fs::read_to_string(page).unwrap();
    let sql = page.split("```").find_map(|block| block.strip_prefix("sql")).unwrap();
    let sql = collapse_whitespace(sql);
    assert!(sql.ends_with("and fencing_token <= $token and version = $version_read"));
    assert!(sql.contains("available = available - $quantity"), "{sql}");
    assert!(sql.contains("between 1 and available"), "{sql}");
    assert!(printed.contains(&format!("Ours ran the last two checks: {sql} Copy")), "{sql}");
}

/// Checks that the page has received the four sales, and the last two with the tokens that the lab has
/// printed.
fn assert_scenes_of_lab_5(received: &str, tokens: &[[u64; 2]]) {
    let lab = received.split("event: lab\ndata: ").nth(1).unwrap().lines().next().unwrap();
    let lab: Value = serde_json::from_str(lab).unwrap();

    // A scene has a column per buyer, whose first steps are the lock, the read and the write.
    const ANA: usize = 0;
    const BEN: usize = 1;
    const LOCK_STEP: usize = 0;
    const WRITE_STEP: usize = 2;
    const UNCHECKED_SALES: usize = 2;
    // Who writes last, the result of that write, and the tickets sold.
    let sales =
        [(ANA, "written", 2), (BEN, "written", 2), (ANA, "refused_token", 1), (BEN, "refused_change", 1)];

    for (index, (last_buyer, write, sold)) in sales.into_iter().enumerate() {
        let scene = &lab["scenes"][index]["scene"];
        let last = &scene["columns"][last_buyer];
        assert_eq!(last["numbers"][WRITE_STEP], 8, "after all five steps of the other buyer: {scene}");
        assert_eq!(last["steps"][WRITE_STEP]["step"], write, "{scene}");
        assert_eq!(scene["result"]["sold"], sold, "{scene}");

        let is_checked = index >= UNCHECKED_SALES;
        assert_eq!(last["sql"].as_str().unwrap().ends_with("$version_read"), is_checked, "{scene}");
        if is_checked {
            let shown = [ANA, BEN]
                .map(|buyer| scene["columns"][buyer]["steps"][LOCK_STEP]["token"].as_u64().unwrap());
            assert_eq!(shown, tokens[index - UNCHECKED_SALES]);
        }
    }
}

#[test]
fn the_worksheet_refers_to_the_your_service_guide_in_both_languages() {
    for (lang, title) in [("en", "# Worksheet"), ("es", "# Hoja de trabajo")] {
        let printed = String::from_utf8(run_lab(&["worksheet", "--lang", lang]).stdout).unwrap();
        assert!(printed.starts_with(title), "{printed}");
        assert!(printed.contains("`docs/your-service.md`"), "{printed}");
        assert!(!printed.contains("]("), "a link leads nowhere from the learner's folder: {printed}");
        assert!(!printed.contains("skip="), "{printed}");
    }
}

#[test]
#[ignore = "slow"]
fn lab_6_charges_twice_without_a_stable_key() {
    let printed = run_to_success(&["6", "--guess", "2"]);
    assert!(printed.contains("Your guess was right. The answer is B: 98 €."));
}

#[test]
#[ignore = "slow"]
fn lab_7_sells_without_a_lock_cluster_and_saves_paid_calls_with_a_lock() {
    let printed = run_to_success(&["7"]);
    assert!(printed.contains("no response 1 the members reconnect 2 Ben tries again ticket 2"));
    assert!(printed.contains("The right answer is C: only the one with the condition."));
    assert!(printed.contains("paid calls lock and check, all at once 20 20 "), "{printed}");
    assert!(printed.contains("check only, one by one 20 20 "), "{printed}");

    let calls = number_after(&printed, "check only, all at once 20 ");
    assert!(calls > 20);
    let right_answer = if calls > 40 { "C: more than 40" } else { "B: 21 to 40" };
    assert!(printed.contains(&format!("one by one 20 20 The right answer is {right_answer}.")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn lab_8_oversells_if_the_lock_is_released_before_the_write() {
    assert!(run_with_race(&["8", "--guess", "1"]).await.contains("Your guess was wrong."));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn lab_9_ends_a_deadlock_by_its_time_limit_in_a_shop_with_tokens() {
    let (shop, url) = shop_with_tokens().await;
    let without_token =
        lab_command(&["9", "--target", &url]).env_remove("LOCK_CLIENT_TOKEN").output().unwrap();
    assert_eq!(without_token.status.code(), Some(EXIT_COULD_NOT_RUN));
    assert!(
        String::from_utf8_lossy(&without_token.stderr).contains("LOCK_CLIENT_TOKEN"),
        "{without_token:?}"
    );
    assert!(run_to_success(&["9", "--target", &url]).contains("The right answer is C: neither"));
    shop.stop().await;
}

#[test]
#[ignore = "slow"]
fn lab_10_finishes_the_purchase_of_a_dead_checkout() {
    assert!(run_to_success(&["10"]).contains("The right answer is C: another checkout instance."));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn lab_11_waits_for_the_session_of_a_killed_program_in_a_shop_with_tokens() {
    let (shop, url) = shop_with_tokens().await;
    let printed = run_to_success(&["11", "--target", &url]);
    assert!(printed.contains("The right answer is B: until the session"));
    shop.stop().await;
}

#[test]
#[ignore = "slow"]
fn lab_12_charges_a_double_click_twice_without_the_lock() {
    let printed = run_to_success(&["12"]);
    assert!(
        printed.contains("without a lock 2 × 49.00 EUR 2 with a lock on the purchase key 1 × 49.00 EUR 1")
    );
    assert!(printed.contains("The right answer is B: 98 €."));
    assert!(printed.contains("A unique constraint on the key does the same"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_lab_that_misses_its_effect_says_why_in_the_terminal_and_on_the_page() {
    let (shop, url) = shop_with_tokens().await;
    // No purchase begins, so no card is charged.
    let request = shop.api.request(Method::PUT, "/v1/faults/checkout.critical-section");
    send_retrying(request.bearer_auth(PRESENTER_TOKEN).json(&json!({ "effect": "error=503" }))).await.is(200);

    let output = run_lab(&["6", "--guess", "b", "--target", &url]);
    let printed = String::from_utf8_lossy(&output.stdout);
    let reason = "The first row should have two charges";
    assert_eq!(output.status.code(), Some(EXIT_EFFECT_NOT_SEEN), "{output:?}");
    assert!(printed.contains(&format!("did not show its effect this time.\n{reason}")), "{printed}");
    read_stream_until(&shop, reason).await;
    shop.stop().await;
}

#[test]
fn a_guess_that_the_lab_does_not_offer_is_rejected_before_anything_starts() {
    for guess in ["0", "4", "d"] {
        let output = run_lab(&["1", "--guess", guess]);
        assert_eq!(output.status.code(), Some(EXIT_COULD_NOT_RUN));
        assert!(output.stdout.is_empty(), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("a number from 1 to 3"));
    }
}

#[test]
fn a_spanish_locale_gives_spanish_labs() {
    let list = lab_command(&[]).env("LANG", "es_MX").output().unwrap();
    assert!(String::from_utf8_lossy(&list.stdout).contains("Sin bloqueo"));
}

#[test]
fn under_cargo_run_the_next_command_also_uses_cargo() {
    let list = lab_command(&[]).env("CARGO_PKG_NAME", "last-ticket").output().unwrap();
    assert!(String::from_utf8_lossy(&list.stdout).contains("Start with: cargo run "));
}

#[test]
fn a_lab_that_does_not_exist_is_rejected_before_anything_starts() {
    for number in ["0", &(plan::labs().end() + 1).to_string(), "race"] {
        let output = run_lab(&[number]);
        assert_eq!(output.status.code(), Some(EXIT_COULD_NOT_RUN), "{number}");
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            printed.contains(&format!("there is no lab {number}. `last-ticket lab` lists all labs")),
            "{printed}"
        );
    }

    let list = run_lab(&[]);
    assert_eq!(list.status.code(), Some(0));
    let list = String::from_utf8_lossy(&list.stdout);
    assert!(plan::labs().all(|number| list.contains(&format!(" {number}  "))), "{list}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn the_page_of_the_target_shows_the_result() {
    let shop = AllInOne::on_sqlite().await;
    let target = format!("127.0.0.1:{}", shop.api.ports().box_office);
    let link = format!("http://{target}/explore ");
    let from_browser = format!("{target}/explore?lang=en#money");
    let lab = move || run_to_success(&["6", "--guess", "1", "--target", &from_browser]);
    assert!(tokio::task::spawn_blocking(lab).await.unwrap().contains(&link));

    assert_eq!(shop.api.get("/v1/audience").await.body["poll"]["right"], 1);
    read_stream_until(&shop, r#"["the same payment key for each try","ticket","1 × 49.00 EUR"]"#).await;
    read_stream_until(&shop, r#""why":"The right answer is: 98 €."#).await;
    shop.stop().await;
}

#[test]
fn a_lab_reports_an_unreachable_target_without_its_password() {
    let port = testkit::free_ports(1)[0];
    let output = run_lab(&["1", "--no-pause", "--target", &format!("http://me:hunter2@127.0.0.1:{port}")]);
    assert_eq!(output.status.code(), Some(EXIT_COULD_NOT_RUN));
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(printed.contains("no shop responds there"), "{printed}");
    assert!(!printed.contains("hunter2"), "{printed}");
    assert!(output.stdout.is_empty(), "the lab must fail before its question: {output:?}");
}
