//! Turns the flags of `loadtest race` into the variables of `own-shop.js`, which checks their values.
//!
//! No error shows a header, a cookie or a body, because each may contain a secret.

use std::fs::File;
use std::io::Read as _;

use anyhow::{Context as _, ensure};
use kit_text::input::{http_url, with_scheme};

use crate::cli::RaceArgs;

/// The body is passed in a variable, for which Linux allows 128 KiB.
const BODY_KIB_MAX: usize = 100;

/// Returns the name and the value of each variable.
pub(super) fn of(args: &RaceArgs) -> anyhow::Result<Vec<(&str, String)>> {
    let urls: Vec<_> = args.urls.iter().map(|text| url(text)).collect::<anyhow::Result<_>>()?;
    let body = body(args)?;
    let headers = headers(args, body.as_deref())?;
    let number = |flag: Option<u32>| flag.map(|number| number.to_string());
    let of_flags = [
        ("URL", Some(urls.join(" "))),
        ("METHOD", Some(args.method.clone())),
        ("BODY", body),
        ("HEADERS", Some(serde_json::to_string(&headers)?)),
        ("SEATS", number(args.seats)),
        ("BUYERS", number(args.buyers)),
        ("TWICE", number(args.twice)),
        ("SOLD_TEXT", args.sold_text.clone()),
        ("REFUSED_TEXT", args.refused_text.clone()),
    ];
    let mut variables: Vec<_> =
        of_flags.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    for pair in &args.env {
        let (name, value) = pair.split_once('=').context("-e needs NAME=VALUE")?;
        ensure!(
            variables.iter().all(|set| set.0 != name),
            "-e {name}: a flag sets this variable; see --help"
        );
        variables.push((name, value.to_owned()));
    }
    Ok(variables)
}

/// Checks a URL, and keeps its text: the parser would encode `{buyer}`.
fn url(text: &str) -> anyhow::Result<String> {
    ensure!(!text.starts_with('/'), "the URL needs a host, as in http://127.0.0.1:3000/buy");
    http_url(text).map_err(anyhow::Error::msg)?;
    Ok(with_scheme("http", text))
}

/// Returns `None` for the default of the script.
fn body(args: &RaceArgs) -> anyhow::Result<Option<String>> {
    let mut parts = args.data_raw.clone();
    for part in &args.data {
        parts.push(match part.strip_prefix('@') {
            Some(path) => read(path).with_context(|| format!("-d: cannot read {path}"))?,
            None => part.clone(),
        });
    }
    let body = parts.join("&");
    ensure!(body.len() <= BODY_KIB_MAX * 1024, "-d: a body has at most {BODY_KIB_MAX} KiB");
    ensure!(parts.len() < 2 || !is_json(&body), "-d: a JSON body must be in one flag");
    Ok((!parts.is_empty() || args.method.eq_ignore_ascii_case("GET")).then_some(body))
}

/// As in curl, `-` is the standard input, and line breaks are left out.
fn read(path: &str) -> anyhow::Result<String> {
    let file = File::open(if path == "-" { "/dev/stdin" } else { path })?;
    let text = std::io::read_to_string(file.take(BODY_KIB_MAX as u64 * 1024 + 1))?;
    ensure!(text.len() <= BODY_KIB_MAX * 1024, "a body has at most {BODY_KIB_MAX} KiB");
    Ok(text.trim_start_matches('\u{feff}').replace(['\r', '\n'], ""))
}

fn headers(args: &RaceArgs, body: Option<&str>) -> anyhow::Result<Vec<String>> {
    let mut headers = args.header.clone();
    for cookie in &args.cookie {
        ensure!(cookie.contains('='), "-b needs NAME=VALUE: a file of cookies is not supported");
        headers.push(format!("Cookie: {cookie}"));
    }
    let has_type = headers.iter().any(|line| line.trim().to_lowercase().starts_with("content-type"));
    if !has_type && body.is_some_and(|body| !is_json(body)) {
        headers.push("Content-Type: application/x-www-form-urlencoded".to_owned());
    }
    Ok(headers)
}

/// The body cannot be parsed yet, because it may contain `{buyer}`.
fn is_json(body: &str) -> bool {
    body.trim_start().starts_with(['{', '['])
}
