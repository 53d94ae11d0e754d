//! With `--count` or `--count-command`, `loadtest race` reads the number of tickets from the shop's own
//! records. These tests cover parsing, rejection of ambiguous output, and hiding of secrets.

use super::shop::{CORRECT, Keys, Shop, ShopSpec, Stock};
use crate::{command, exit, for_each_concurrent, run};

const ONE_SEAT: ShopSpec = ShopSpec { seats: 1, ..CORRECT };

/// Runs `loadtest race` in a new folder, where a count command can keep its state.
async fn race(shop: &Shop, flags: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = command(&format!("race {}", shop.flags()), folder.path());
    run(command.env("LOADTEST_RACE_COUNT_WAIT", "0").args(flags)).await
}

/// Returns a shell command that prints 7 at its first call, and `after` from then on, using `printf`.
fn count_command(format: &str, after: &str) -> String {
    format!("if [ -e called ]; then printf '{format}' {after}; else touch called; printf '{format}' 7; fi")
}

#[tokio::test]
#[ignore = "slow"]
async fn the_output_of_the_count_command_decides_the_verdict() {
    // (`printf` format, count after the run, exit status, message)
    let cases = [
        (r" count \n-------\n %5d\n(1 row)\n\n", "9", exit::VIOLATION, "sold 2 tickets for 1 seat"),
        (r"%d.0\r\n", "8", exit::OK, "7 before the run, and 8 after it"),
        (r"| count(1) |\n+---+\n| %d |\n", "7", exit::UNKNOWN, "rose by only 0"),
        (r#"[{"count":%d}]"#, "6", exit::UNKNOWN, "went down"),
        // This command prints the right count, but then fails.
        ("%d", "8; exit 1", exit::UNKNOWN, "the command failed"),
    ];

    for_each_concurrent(cases, async |(format, after, expected_status, message)| {
        let stock = if after == "9" { Stock::OneTooMany } else { Stock::Correct };
        let shop = Shop::start(ShopSpec { stock, ..ONE_SEAT }).await;
        let (status, output) = race(&shop, &["--count-command", &count_command(format, after)]).await;
        assert_eq!(status, Some(expected_status), "{output}");
        assert!(output.contains(message), "{output}");
        assert!(!output.contains("counted responses"), "{output}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn an_unclear_count_is_refused_before_the_first_purchase_and_shows_no_password() {
    let shop = Shop::start(ONE_SEAT).await;
    let origin = shop.origin.replace("//", "//me:secret@");
    let cases = [
        ("--count-command", "echo secret; echo secret >&2; exit 2", "exit status: 2"),
        ("--count-command", "echo 1; echo 2; echo secret", "has 2 numbers"),
        ("--count-command", "echo 1,234", "a single integer"),
        ("--count-command", "echo", "use coalesce"),
        ("--count-command", "yes secret", "output is too long"),
        ("--count", &format!("{origin}/stock?token=secret"), "#seats or #sold"),
        ("--count", &format!("{origin}/missing?token=secret"), "returned 404"),
    ];

    for_each_concurrent(cases, async |(flag, value, message)| {
        let (status, output) = race(&shop, &[flag, value]).await;
        assert_eq!(status, Some(exit::ERROR), "{output}");
        assert!(output.contains(message), "{output}");
        assert!(!output.contains("secret"), "{output}");
    })
    .await;
    assert!(shop.requests.lock().unwrap().is_empty());
}

#[tokio::test]
#[ignore = "slow"]
async fn only_the_origin_of_the_purchase_gets_the_cookie() {
    for_each_concurrent([true, false], async |is_same_origin| {
        let shop = Shop::start(ONE_SEAT).await;
        let counter = if is_same_origin { shop.clone() } else { Shop::start(ONE_SEAT).await };
        let url = format!("{}/stock#sold", counter.origin);
        let (status, _) = race(&shop, &["--count", &url, "-b", "a=1", "-H", "Authorization: b"]).await;

        // The other shop sells nothing, so its count contradicts the responses.
        assert_eq!(status, Some(if is_same_origin { exit::OK } else { exit::UNKNOWN }));

        let headers = counter.stock_request_headers.lock().unwrap();
        assert_eq!(headers.contains_key("cookie"), is_same_origin);
        assert_eq!(headers.contains_key("authorization"), is_same_origin);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_count_is_read_until_it_is_stable() {
    let shop = Shop::start(ShopSpec { stock: Stock::Race, ..ONE_SEAT }).await;
    // This command prints 0, 1, 2, 3, and then always 4.
    let one_more_each_time = "touch rows; wc -l <rows; [ $(wc -l <rows) -eq 4 ] || echo >>rows";
    let (status, output) = race(&shop, &["--count-command", one_more_each_time]).await;
    assert_eq!(status, Some(exit::VIOLATION), "{output}");
    assert!(output.contains("sold 4 tickets"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn duplicates_stop_after_one_extra_ticket_with_or_without_a_count() {
    for_each_concurrent([true, false], async |has_count| {
        let shop = Shop::start(ShopSpec { seats: 10, keys: Keys::Ignores, ..CORRECT }).await;
        let flags = ["--count", &format!("{}/count", shop.origin)];
        let (status, _) = race(&shop, if has_count { &flags } else { &[] }).await;
        assert_eq!(status, Some(exit::VIOLATION));
        assert_eq!(shop.second_tickets(), 1);
    })
    .await;
}
