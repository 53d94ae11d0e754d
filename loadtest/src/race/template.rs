//! [`Template`]: the purchase that curl's flags describe, with its placeholders.
//!
//! No error shows a header, a cookie or a body, because each may contain a secret.

use anyhow::{Context as _, ensure};
use indexmap::IndexMap;
use kit_text::file;
use kit_text::file::KIB;
use kit_text::input::{http_url, with_scheme};
use regex::regex;

use super::responses::one_line;
use crate::cli::{CURL, RaceArgs};

const DEFAULT_BODY: &str = r#"{"buyer": "{buyer}"}"#;
/// Each buyer has its own copy of the body.
const BODY_KIB_MAX: usize = 100;

/// Headers that are dropped, because in a pasted request they describe the browser's connection and body.
const DROPPED_HEADERS: [&str; 3] = ["connection", "content-length", "te"];

#[derive(Debug)]
pub(super) struct Template {
    /// One per instance of the shop.
    pub(super) urls: Vec<String>,
    pub(super) method: String,
    pub(super) body: String,
    /// The names are in lower case. As in curl, an empty value removes a header.
    pub(super) headers: IndexMap<String, String>,
}

impl Template {
    pub(super) fn from_args(args: &RaceArgs) -> anyhow::Result<Self> {
        let urls = urls(args)?;
        let method = args.method.to_uppercase();
        let is_method = !method.is_empty() && method.chars().all(|c| c.is_ascii_uppercase());
        ensure!(is_method, "-X must be an HTTP method, such as POST");
        let body = body(args)?;
        let headers = parse_headers(&header_lines(args, body.as_deref())?)?;
        Ok(Self { urls, method, body: body.unwrap_or_else(|| DEFAULT_BODY.to_owned()), headers })
    }

    /// Returns the URLs, the body and the headers' values.
    fn texts(&self) -> impl Iterator<Item = &String> {
        self.urls.iter().chain([&self.body]).chain(self.headers.values())
    }

    pub(super) fn has(&self, placeholder: &str) -> bool {
        self.texts().any(|text| text.contains(placeholder))
    }

    /// Returns the method and the path.
    pub(super) fn name(&self) -> String {
        let url = &self.urls[0];
        let path = url[origin(url).len()..].split('?').next().filter(|path| !path.is_empty());
        format!("{} {}", self.method, one_line(path.unwrap_or("/"), 40))
    }

    /// Whether the shop can tell the buyers apart. Their idempotency keys do not count.
    pub(super) fn identifies_buyers(&self) -> bool {
        let headers = self.headers.iter().filter(|(name, _)| !is_key_header(name)).map(|(_, value)| value);
        let mut texts = self.urls.iter().chain([&self.body]).chain(headers);
        texts.any(|text| text.contains("{buyer}") || text.contains("{key}"))
    }

    /// Whether `{buyer}` stands for the seat number, so that no two buyers want the same seat.
    pub(super) fn gives_each_buyer_a_seat(&self) -> bool {
        let seat_of_buyer = regex!(r#"(?i-u)seat(s|_?id|_?no|_?number)?["\s:=/\[]+[\w-]*\{buyer}"#);
        let headers = Vec::from_iter(self.headers.iter().map(|(name, value)| format!("{name}:{value}")));
        self.texts().chain(&headers).any(|text| text.contains("{buyer}") && seat_of_buyer.is_match(text))
    }
}

/// Returns the scheme, the host and the port of a URL.
pub(super) fn origin(url: &str) -> String {
    Vec::from_iter(url.split(['/', '?', '#']).take(3)).join("/")
}

pub(super) fn is_key_header(name: &str) -> bool {
    name.ends_with("idempotency-key")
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
    let urls: Vec<_> = words.iter().map(|word| normalize_url(&unescape(word))).collect::<Result<_, _>>()?;
    urls.iter().flat_map(|url| split_list(url)).map(from_address_bar).collect()
}

/// Splits an argument that lists several URLs, separated by commas.
fn split_list(text: &str) -> Vec<String> {
    regex!(",(https?:)").replace_all(text, " $1").split(' ').map(str::to_owned).collect()
}

/// Drops the fragment, and restores the placeholders that a browser has encoded.
fn from_address_bar(url: String) -> anyhow::Result<String> {
    ensure!(url.contains("://"), "expected a URL without spaces, such as http://127.0.0.1:3000/buy");
    let is_list = regex!(r"^[^?]*,(?-u:[\w.-]+:\d+/)").is_match(&url);
    ensure!(!is_list, "each URL in a list must start with http:// or https://");
    let url = url.split('#').next().unwrap_or_default();
    Ok(regex!("%7[Bb](buyer|seat|quantity|key)%7[Dd]").replace_all(url, "{$1}").into_owned())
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

/// Builds the request body. `None` selects the default.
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
fn header_lines(args: &RaceArgs, body: Option<&str>) -> anyhow::Result<Vec<String>> {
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

/// Joins the values of repeated names.
fn parse_headers(lines: &[String]) -> anyhow::Result<IndexMap<String, String>> {
    let mut headers = IndexMap::<String, String>::new();
    for line in lines.iter().flat_map(|text| text.lines()).filter(|line| !line.trim().is_empty()) {
        let header = line.split_once(':').map(|(name, value)| (name.trim().to_lowercase(), value.trim()));
        let header = header.filter(|(name, _)| reqwest::header::HeaderName::try_from(name).is_ok());
        let (name, value) = header.context("-H: write each header as \"Name: value\"")?;
        // A fixed key, as in a request that was copied from a browser, would make all purchases one.
        let value =
            if is_key_header(&name) && !value.is_empty() && !value.contains('{') { "{key}" } else { value };

        let separator = if name == "cookie" { "; " } else { ", " };
        let joined = headers.entry(name).or_default();
        if joined != value {
            joined.extend([if joined.is_empty() { "" } else { separator }, value]);
        }
    }
    Ok(headers)
}

/// Guesses from the first character, because a body with placeholders such as `{buyer}` is not valid JSON
/// yet.
pub(super) fn is_json(body: &str) -> bool {
    body.trim_start().starts_with(['{', '['])
}

pub(super) fn content_type(body: &str) -> &'static str {
    if is_json(body) { "application/json" } else { "application/x-www-form-urlencoded" }
}
