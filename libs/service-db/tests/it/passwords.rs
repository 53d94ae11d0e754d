//! Tests that no message leaks any part of a password, however the URL is written.

use kit_text::input::without_password;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};
use service_db::{Db, per_service_url};

use crate::support::{MIGRATIONS, connect, open_error};

/// Fragments that have a special meaning in a URL.
const SPECIAL_FRAGMENTS: &[&str] = &[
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
const MARKERS: &[&str] = &["QZX", "wvq", "60606"];

/// Returns a password in which markers and special fragments alternate.
fn random_password(seed: u64) -> String {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut password = String::new();
    for _ in 0..rng.random_range(1..=5) {
        password.push_str(MARKERS.choose(&mut rng).unwrap());
        password.push_str(SPECIAL_FRAGMENTS.choose(&mut rng).unwrap());
    }
    password + MARKERS.choose(&mut rng).unwrap()
}

/// Returns URLs with this password. Each is invalid, mostly through its `sslmode`, so that no connection is
/// attempted even if a part of the password is parsed as a host.
fn urls_with(password: &str) -> Vec<String> {
    const BAD_QUERY: &str = "connect_timeout=2&sslmode=wrong";
    let encoded = utf8_percent_encode(password, NON_ALPHANUMERIC).to_string();
    let forms = [password, &encoded].map(|password| {
        [
            format!("postgres://me:{password}@127.0.0.1:1/shop?{BAD_QUERY}"),
            format!("postgresql://:{password}@[::1]:1,127.0.0.1:1?{BAD_QUERY}"),
            format!("me:{password}@127.0.0.1:1?{BAD_QUERY}"),
            format!("mysql://me:{password}@127.0.0.1:1"),
            format!("postgres://127.0.0.1:1/shop?{BAD_QUERY}&password={password}"),
            format!("postgres://me:{password}@127.0.0.1:1/shop?{BAD_QUERY}&pass%77ord={password}"),
            format!("postgres:///shop?{BAD_QUERY}&sslPassword={password}"),
            format!("user=me password = '{password}'"),
        ]
    });
    forms.concat()
}

/// Asserts that `message` contains no marker. `url` and `seed` only identify the case in a failure.
#[track_caller]
fn assert_hidden(message: &str, url: &str, seed: u64) {
    let is_leaked = |marker: &&str| message.to_lowercase().contains(&marker.to_lowercase());
    assert!(!MARKERS.iter().any(is_leaked), "seed {seed}, {url:?}: {message}");
}

#[test]
fn a_url_is_shown_without_its_password() {
    for seed in 0..2000 {
        for url in urls_with(&random_password(seed)) {
            assert_hidden(&without_password(&url), &url, seed);
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn no_refusal_of_a_url_shows_its_password() {
    for seed in 0..100 {
        for url in urls_with(&random_password(seed)) {
            for url in [per_service_url(&url, "billing"), url] {
                let check_error = Db::check(&url, MIGRATIONS).await.unwrap_err();
                let connect_error = Db::connect(&url, MIGRATIONS).await.unwrap_err();
                assert_hidden(&format!("{check_error:#} {connect_error:#}"), &url, seed);
            }
        }
    }
}

/// A shell truncates an unquoted URL at a space or at an `&`.
#[tokio::test]
async fn a_url_that_ends_in_its_password_is_not_shown() {
    let url = "postgres://me:QZX";
    assert_hidden(&open_error(url).await, url, 0);
}

#[tokio::test]
async fn an_open_database_does_not_show_its_password() {
    let Some(database) = testkit::postgres().await else { return };
    let url = format!("{}?password=QZX", database.url());
    assert_hidden(&format!("{:?}", connect(&url).await), &url, 0);
}
