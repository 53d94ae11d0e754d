//! `--count` and `--count-command`: parsing, rejection of ambiguous output, and hiding of secrets.

use super::shop::{CORRECT, Keys, Shop, ShopSpec, Stock};
use crate::{command, for_each_at_once, run};

const ONE_SEAT: ShopSpec = ShopSpec { seats: 1, ..CORRECT };

async fn race(shop: &Shop, flags: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = command(&format!("race {}", shop.flags()), folder.path());
    run(command.env("LOADTEST_RACE_COUNT_WAIT", "0").args(flags)).await
}

/// A command that prints 7 at its first call, and `after` from then on.
fn printing(format: &str, after: &str) -> String {
    format!("if [ -e called ]; then printf '{format}' {after}; else touch called; printf '{format}' 7; fi")
}

#[thorough::only]
#[tokio::test]
async fn the_output_of_the_count_command_decides_the_verdict() {
    let cases = [
        (r" count \n-------\n %5d\n(1 row)\n\n", "9", 1, "sold 2 tickets for 1 seat"),
        (r"%d.0\r\n", "8", 0, "7 before the run, and 8 after it"),
        (r"| count(1) |\n+---+\n| %d |\n", "7", 2, "rose by only 0"),
        (r#"[{"count":%d}]"#, "6", 2, "went down"),
        ("%d", "8; exit 1", 2, "the command failed"),
    ];
    for_each_at_once(cases, async |(format, after, status, words)| {
        let stock = if after == "9" { Stock::OneTooMany } else { Stock::Correct };
        let shop = Shop::start(ShopSpec { stock, ..ONE_SEAT }).await;
        let (exit, text) = race(&shop, &["--count-command", &printing(format, after)]).await;
        assert_eq!(exit, Some(status), "{text}");
        assert!(text.contains(words), "{text}");
        assert!(!text.contains("counted responses"), "{text}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn an_unclear_count_is_refused_before_the_first_purchase_and_shows_no_password() {
    let shop = Shop::start(ONE_SEAT).await;
    let origin = shop.origin.replace("//", "//me:secret@");
    let cases = [
        ("--count-command", "echo secret; echo secret >&2; exit 2", "exit status: 2"),
        ("--count-command", "echo 1; echo 2; echo secret", "has 2 numbers"),
        ("--count-command", "echo 1,234", "a single integer"),
        ("--count-command", "yes secret", "output is too long"),
        ("--count", &format!("{origin}/stock?token=secret"), "#seats or #sold"),
        ("--count", &format!("{origin}/missing?token=secret"), "returned 404"),
    ];
    for_each_at_once(cases, async |(flag, value, words)| {
        let (exit, text) = race(&shop, &[flag, value]).await;
        assert_eq!(exit, Some(3), "{text}");
        assert!(text.contains(words), "{text}");
        assert!(!text.contains("secret"), "{text}");
    })
    .await;
    assert!(shop.requests.lock().unwrap().is_empty());
}

#[thorough::only]
#[tokio::test]
async fn only_the_origin_of_the_purchase_gets_the_cookie() {
    for_each_at_once([true, false], async |is_same_origin| {
        let shop = Shop::start(ONE_SEAT).await;
        let counter = if is_same_origin { shop.clone() } else { Shop::start(ONE_SEAT).await };
        let url = format!("{}/stock#sold", counter.origin);
        let (exit, _) = race(&shop, &["--count", &url, "-b", "a=1", "-H", "Authorization: b"]).await;
        assert_eq!(exit, Some(if is_same_origin { 0 } else { 2 }));
        let headers = counter.headers_of_count.lock().unwrap();
        assert_eq!(["cookie", "authorization"].map(|name| headers.contains_key(name)), [is_same_origin; 2]);
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn the_count_is_read_until_it_is_stable() {
    let shop = Shop::start(ShopSpec { stock: Stock::Race, ..ONE_SEAT }).await;
    let one_more_each_time = "touch rows; wc -l <rows; [ $(wc -l <rows) -eq 4 ] || echo >>rows";
    let (exit, text) = race(&shop, &["--count-command", one_more_each_time]).await;
    assert_eq!(exit, Some(1), "{text}");
    assert!(text.contains("sold 4 tickets"), "{text}");
}

#[thorough::only]
#[tokio::test]
async fn duplicates_stop_after_one_extra_ticket_with_or_without_a_count() {
    for_each_at_once([true, false], async |has_count| {
        let shop = Shop::start(ShopSpec { seats: 10, keys: Keys::Ignores, ..CORRECT }).await;
        let flags = ["--count", &format!("{}/count", shop.origin)];
        let (exit, _) = race(&shop, if has_count { &flags } else { &[] }).await;
        assert_eq!(exit, Some(1));
        assert_eq!(shop.second_tickets(), 1);
    })
    .await;
}
