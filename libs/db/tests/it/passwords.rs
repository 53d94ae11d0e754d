//! Tests that no message leaks any part of a password, however the URL is written.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use service_db::{Db, per_service_url};
use service_kit::input::without_password;

use crate::support::{MIGRATIONS, connect};

/// Fragments that have a special meaning in a URL.
const SIGNS: &[&str] = &[
    "pass=",
    "password=",
    "?password=",
    "&user=",
    "?dbname=",
    "&port=",
    "@",
    "/",
    "#",
    "?",
    "&",
    ":",
    "=",
    ",",
    "[",
    "]",
    "%",
    "%40",
    "%00",
    "%FF",
    "://",
    " ",
    "\n",
    "+",
    "\\",
    "'",
    "é",
    "",
];
/// Markers to put between those fragments. A message contains one only if it leaks the password.
const PARTS: &[&str] = &["QZX", "wvq", "60606"];

fn password(seed: u64) -> String {
    let mut random = StdRng::seed_from_u64(seed);
    let mut password = String::new();
    for _ in 0..random.random_range(1..=5) {
        password.extend([PARTS, SIGNS].map(|pieces| *pieces.choose(&mut random).unwrap()));
    }
    password + PARTS.choose(&mut random).unwrap()
}

/// Returns URLs with this password. Their `sslmode` is wrong, so that no part of a password is used as a
/// host.
fn urls(password: &str) -> Vec<String> {
    const WRONG: &str = "connect_timeout=2&sslmode=wrong";
    let encoded = utf8_percent_encode(password, NON_ALPHANUMERIC).to_string();
    let forms = [password, &encoded].map(|password| {
        [
            format!("postgres://me:{password}@127.0.0.1:1/shop?{WRONG}"),
            format!("postgresql://:{password}@[::1]:1,127.0.0.1:1?{WRONG}"),
            format!("me:{password}@127.0.0.1:1?{WRONG}"),
            format!("mysql://me:{password}@127.0.0.1:1"),
            format!("postgres://127.0.0.1:1/shop?{WRONG}&password={password}"),
            format!("postgres://me:{password}@127.0.0.1:1/shop?{WRONG}&pass%77ord={password}"),
            format!("postgres:///shop?{WRONG}&sslPassword={password}"),
            format!("user=me password = '{password}'"),
        ]
    });
    forms.concat()
}

#[track_caller]
fn assert_hidden(message: &str, url: &str, seed: u64) {
    let shows = |part: &&str| message.to_lowercase().contains(&part.to_lowercase());
    assert!(!PARTS.iter().any(shows), "seed {seed}, {url:?}: {message}");
}

#[test]
fn a_url_is_shown_without_its_password() {
    for seed in 0..2000 {
        for url in urls(&password(seed)) {
            assert_hidden(&without_password(&url), &url, seed);
        }
    }
}

#[thorough::only]
#[tokio::test]
async fn no_refusal_of_a_url_shows_its_password() {
    for seed in 0..100 {
        for url in urls(&password(seed)) {
            for url in [per_service_url(&url, "billing"), url] {
                let errors = (
                    Db::check(&url, MIGRATIONS).await.unwrap_err(),
                    Db::connect(&url, MIGRATIONS).await.unwrap_err(),
                );
                assert_hidden(&format!("{:#} {:#}", errors.0, errors.1), &url, seed);
            }
        }
    }
}

/// A shell truncates an unquoted URL at a space or at an `&`.
#[tokio::test]
async fn a_url_that_ends_in_its_password_is_not_shown() {
    let url = "postgres://me:QZX";
    assert_hidden(&crate::support::open_error(url).await, url, 0);
}

#[tokio::test]
async fn an_open_database_does_not_show_its_password() {
    let Some(database) = testkit::postgres().await else { return };
    let url = format!("{}?password=QZX", database.url());
    assert_hidden(&format!("{:?}", connect(&url).await), &url, 0);
}
