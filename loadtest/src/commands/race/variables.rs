//! Turns the flags of `loadtest race` into environment variables for its k6 script, `own-shop.js`, which
//! checks their values.
//!
//! No error shows a header, a cookie or a body, because each may contain a secret.

use anyhow::{Context as _, ensure};
use kit_text::input::{http_url, with_scheme};
use service_kit::file::{self, KIB};

use crate::cli::{CURL, RaceArgs};

/// The body is passed in an environment variable, which Linux limits to 128 KiB.
const BODY_KIB_MAX: usize = 100;

/// Headers that are dropped, because in a pasted request they describe the browser's connection and body.
const DROPPED_HEADERS: [&str; 3] = ["connection", "content-length", "te"];

/// Returns the name and the value of each variable.
pub(super) fn from_args(args: &RaceArgs) -> anyhow::Result<Vec<(&str, String)>> {
    let urls = urls(args)?;
    // Discard the parse error, because it would print the query string, which may contain a token.
    let count_url = |flag: &str, text: &Option<String>| {
        let advice = format!("--{flag} needs a URL, such as http://127.0.0.1:3000/{flag}");
        text.as_deref().map(|text| normalize_url(text).ok().context(advice)).transpose()
    };
    let body = body(args)?;
    let headers = headers(args, body.as_deref())?;

    let to_text = |flag: Option<u32>| flag.map(|number| number.to_string());
    let from_flags = [
        ("URL", Some(urls.join(" "))),
        ("METHOD", Some(args.method.clone())),
        ("BODY", body),
        ("HEADERS", Some(serde_json::to_string(&headers)?)),
        ("SEATS", to_text(args.seats)),
        ("BUYERS", to_text(args.buyers)),
        ("TWICE", to_text(args.twice)),
        ("SOLD_TEXT", args.sold_text.clone()),
        ("REFUSED_TEXT", args.refused_text.clone()),
        ("SEAT_FIELD", args.seat_field.clone()),
        ("COUNT_URL", count_url("count", &args.count)?),
        ("CHARGES_URL", count_url("charges", &args.charges)?),
        ("COUNT_WAIT", to_text(args.count_wait)),
        ("QUEUED", args.queued.then(|| "1".to_owned())),
    ];
    let mut variables: Vec<_> =
        from_flags.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();

    for pair in &args.env {
        // In curl, -e sets the referrer. Its URL may contain `=`, but is not a variable.
        let variable = pair.split_once('=').filter(|(name, _)| !name.contains("://"));
        let (name, value) = variable.context("-e needs NAME=VALUE; for curl's -e, use -H 'Referer: URL'")?;
        let is_already_set = variables.iter().any(|(existing, _)| *existing == name);
        let is_set_per_round = name == super::ROUND_VAR && super::has_rounds(args);
        ensure!(!is_already_set && !is_set_per_round, "-e {name}: a flag sets this variable; see --help");
        variables.push((name, value.to_owned()));
    }
    Ok(variables)
}

/// Returns each instance's URL. All of them receive the user's cookies, so a stray argument must not be
/// mistaken for a host.
fn urls(args: &RaceArgs) -> anyhow::Result<Vec<String>> {
    let words: Vec<_> = args.urls.iter().filter(|word| *word != CURL).chain(&args.url).collect();
    let first = words.first().context("the purchase URL is missing")?;

    let has_scheme_or_port = |word: &str| {
        let host = word.split('/').next().unwrap_or_default();
        word.contains("://") || host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    // The path follows the third slash of `scheme://host/path`.
    let path = |word: &str| with_scheme("http", word).splitn(4, '/').nth(3).map(str::to_owned);
    let all_look_like_urls = words.iter().all(|word| has_scheme_or_port(word));
    let all_share_a_path = words.iter().all(|word| path(word).is_some() && path(word) == path(first));
    ensure!(
        words.len() == 1 || all_look_like_urls || all_share_a_path,
        "an argument is neither a flag nor a URL: check the quoting, and start each URL with http(s)://"
    );

    // "Copy as cURL" escapes brackets with backslashes, because curl would read them as a range.
    let unescape = |word: &str| if is_pasted(args) { word.replace('\\', "") } else { word.to_owned() };
    words.iter().map(|word| normalize_url(&unescape(word))).collect()
}

/// Whether the arguments were pasted from a browser's "Copy as cURL".
fn is_pasted(args: &RaceArgs) -> bool {
    args.urls.iter().any(|word| word == CURL)
}

/// Validates a URL and adds a missing scheme. Avoids the parsed form, which would percent-encode `{buyer}`.
pub(super) fn normalize_url(text: &str) -> anyhow::Result<String> {
    ensure!(!text.starts_with('/'), "the URL needs a host, as in http://127.0.0.1:3000/buy");
    http_url(text).map_err(anyhow::Error::msg)?;
    Ok(with_scheme("http", text))
}

/// Builds the request body. `None` selects the script's default.
fn body(args: &RaceArgs) -> anyhow::Result<Option<String>> {
    let mut parts = args.data_raw.clone();
    for part in &args.data {
        parts.push(match part.strip_prefix('@') {
            // As in curl, only --data-binary keeps the line breaks of a file.
            Some(path) => read_body_file(path).context("-d")?.replace(['\r', '\n'], ""),
            None => part.clone(),
        });
    }
    if let Some(part) = &args.data_binary {
        parts.push(match part.strip_prefix('@') {
            Some(path) => read_body_file(path).context("--data-binary")?,
            None => part.clone(),
        });
    }

    let body = parts.join("&");
    ensure!(body.len() <= BODY_KIB_MAX * KIB, "-d: the body exceeds {BODY_KIB_MAX} KiB");
    ensure!(parts.len() < 2 || !is_json(&body), "-d: a JSON body cannot be split across several flags");

    let uses_default = parts.is_empty() && !is_pasted(args) && !args.method.eq_ignore_ascii_case("GET");
    if uses_default { Ok(None) } else { Ok(Some(body)) }
}

/// Reads a body file. As in curl, `-` means stdin.
fn read_body_file(path: &str) -> anyhow::Result<String> {
    file::read_text(if path == "-" { "/dev/stdin" } else { path }, BODY_KIB_MAX * KIB)
}

/// Returns the request's `Name: value` lines, including its cookies.
fn headers(args: &RaceArgs, body: Option<&str>) -> anyhow::Result<Vec<String>> {
    let mut headers = args.header.clone();
    headers.retain(|line| match line.split_once(':') {
        Some((name, _)) => !DROPPED_HEADERS.contains(&name.trim().to_lowercase().as_str()),
        // Drop empty headers too, which are `Name;` in curl's syntax.
        None => !line.ends_with(';'),
    });
    for cookie in &args.cookie {
        ensure!(cookie.contains('='), "-b needs NAME=VALUE: cookie files are not supported");
        headers.push(format!("Cookie: {cookie}"));
    }

    let has_content_type = headers.iter().any(|line| line.trim().to_lowercase().starts_with("content-type"));
    let is_form = match body {
        None => false,
        Some("") => !is_pasted(args),
        Some(body) => !is_json(body),
    };
    if is_form && !has_content_type {
        headers.push("Content-Type: application/x-www-form-urlencoded".to_owned());
    }
    Ok(headers)
}

/// Guesses from the first character, because a body with placeholders such as `{buyer}` is not valid JSON
/// yet.
fn is_json(body: &str) -> bool {
    body.trim_start().starts_with(['{', '['])
}
