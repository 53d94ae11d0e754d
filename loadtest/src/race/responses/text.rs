//! The text of a response: what a browser shows, what may be printed, and whether it has the user's texts.

use goose_k6::session::Exchange;
use percent_encoding::percent_decode_str;
use regex::{Captures, regex};
use unicode_normalization::UnicodeNormalization as _;

/// How many characters of a body or a JSON value are compared.
pub(super) const TEXT_MAX: usize = 20_000;
/// A longer string, such as a stack trace, would hide the fields behind it.
const SHOWN_STRING_MAX: usize = 200;
/// A longer value in a redirect's query may be a token.
const SHOWN_QUERY_VALUE_MAX: usize = 15;

/// Describes a response in one line of at most `most` characters, without the secrets of its request.
pub(in crate::race) fn describe(exchange: &Exchange, most: usize) -> String {
    if let Some(error) = &exchange.error {
        return format!("no response ({})", one_line(error, 140));
    }

    let text = format!("{} {}", redacted_target(exchange), content(exchange));
    let text = hide(&text, &secrets(exchange), "***");
    let mut parts = text.split('"');
    let start = parts.next().unwrap_or_default();
    let rest: String = parts.map(|part| format!("\"{}", shorten(part, SHOWN_STRING_MAX))).collect();
    one_line(&format!("{} {start}{rest}", exchange.status), most)
}

/// Shortens a text, and removes control characters, and the password and the query of a URL.
pub(in crate::race) fn one_line(text: &str, most: usize) -> String {
    let text = match text.contains("://") {
        true => regex!(r#"(https?://)(?:[^/ \n]*@)?([^ \n"?]*)[^ \n"]*"#).replace_all(text, "$1$2"),
        false => text.into(),
    };
    let words = text.split(|c| !matches!(c, '!'..='~' | '\u{a1}'..='\u{2027}' | '\u{2070}'..));
    shorten(&Vec::from_iter(words.filter(|word| !word.is_empty()).take(most)).join(" "), most)
}

fn shorten(text: &str, most: usize) -> String {
    let start = truncate(text, most);
    if start.len() < text.len() { format!("{start}…") } else { text.to_owned() }
}

pub(super) fn truncate(text: &str, most: usize) -> &str {
    text.char_indices().nth(most).map_or(text, |(end, _)| &text[..end])
}

/// Returns the body, or the visible text of a page.
pub(super) fn content(exchange: &Exchange) -> String {
    let mut text = String::from_utf8_lossy(&exchange.body);
    if text.contains('<') && !text.trim_start().starts_with(['{', '[']) {
        let markup =
            regex!(r"<(?i-u:script)(?s:.*?)</(?i-u:script)>|<(?i-u:style)(?s:.*?)</(?i-u:style)>|<[^<>]*>");
        text = markup.replace_all(&text, " ").into_owned().into();
    }
    truncate(&Vec::from_iter(text.split_whitespace().take(TEXT_MAX)).join(" "), TEXT_MAX).to_owned()
}

/// Returns the path and the query that a response points to, or has led to. It is empty without a redirect.
pub(super) fn target(exchange: &Exchange) -> String {
    let without_origin = |url: &str| match url.split_once("://") {
        Some((scheme, rest)) if scheme.chars().all(char::is_alphanumeric) => {
            format!("/{}", rest.split_once('/').unwrap_or_default().1)
        }
        _ => url.to_owned(),
    };
    let location = exchange.headers.get("location").map(|value| String::from_utf8_lossy(value.as_bytes()));
    let target = without_origin(location.as_deref().unwrap_or(&exchange.url));
    if target == without_origin(&exchange.request_url) { String::new() } else { target }
}

/// A shop may encode the request's query differently when it repeats it, so this hides those values by name.
fn redacted_target(exchange: &Exchange) -> String {
    let is_sent = |name| query(&exchange.request_url).any(|pair| pair.split('=').next() == Some(name));
    let target = target(exchange);
    let Some((path, pairs)) = target.split_once('?') else { return target };
    let pairs = pairs.split('&').map(|pair| match pair.split_once('=') {
        Some((name, _)) if is_sent(name) => format!("{name}=***"),
        Some((name, value)) if value.len() > SHOWN_QUERY_VALUE_MAX => format!("{name}=…"),
        _ => pair.to_owned(),
    });
    format!("{path}?{}", Vec::from_iter(pairs).join("&"))
}

fn query(url: &str) -> impl Iterator<Item = &str> {
    url.split(['?', '&']).skip(1)
}

/// Returns the values of the request's headers, cookies and query.
pub(super) fn secrets(exchange: &Exchange) -> Vec<String> {
    const HARMLESS: [&str; 6] = ["content-", "accept", "user-agent", "idempotency", "connection", "sec-"];
    let headers = exchange.request_headers.iter();
    let headers = headers.filter(|(name, _)| !HARMLESS.iter().any(|start| name.as_str().starts_with(start)));
    let values = Vec::from_iter(headers.map(|(_, value)| String::from_utf8_lossy(value.as_bytes())));

    // A part may begin with a name, as in `session=…` or `Bearer …`.
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c));
    let parts = values.iter().flat_map(|value| value.split(';')).chain(query(&exchange.request_url));
    let secrets = parts.map(|part| match part.trim_start().split_once([' ', '=']) {
        Some((name, value)) if is_name(name) && value.starts_with(|c| c != '=') => value,
        _ => part,
    });
    secrets.filter(|secret| secret.len() > 2).map(str::to_owned).collect()
}

pub(super) fn hide(text: &str, secrets: &[String], mask: &str) -> String {
    secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, mask))
}

/// Returns whether the response has the text for a sale, and that for a rejection: as it was sent, or as a
/// browser shows it.
pub(super) fn find_user_texts(exchange: &Exchange, sold: &str, refused: &str) -> (bool, bool) {
    if sold.is_empty() && refused.is_empty() {
        return (false, false);
    }

    let target = target(exchange);
    let as_sent = format!("{}\n{target}", String::from_utf8_lossy(&exchange.body));
    let decoded_target = percent_decode_str(&target.replace('+', " ")).decode_utf8_lossy().into_owned();
    let views = [as_sent, as_shown(exchange), decoded_target].map(|view| normalize(&view));
    let (sold, refused) = (&normalize(sold), &normalize(refused));
    let has_refused_text = !refused.is_empty() && views.iter().any(|view| view.contains(refused));

    // The last sale may also say "sold out". But "fully booked" does not say "booked", even if only one view
    // shows it.
    let has_sold_text = match has_refused_text && refused.contains(sold) {
        true => views.iter().any(|view| view.contains(refused) && view.replace(refused, " ").contains(sold)),
        false => views.iter().any(|view| view.contains(sold)),
    };
    (!sold.is_empty() && has_sold_text, has_refused_text)
}

/// Removes tags, and resolves HTML's entities and JSON's escapes.
fn as_shown(exchange: &Exchange) -> String {
    let unescape = |escapes: &Captures| {
        serde_json::from_str::<String>(&format!("\"{}\"", &escapes[0])).unwrap_or_default()
    };
    let body = exchange.decoded_body();
    let text = regex!("<[^<>]*>").replace_all(&body, "");
    regex!(r#"(?:\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt]))+"#).replace_all(&text, unescape).into_owned()
}

/// Line breaks and no-break spaces look like spaces, and "é" can be one character or two.
fn normalize(text: &str) -> String {
    regex!(r"\s+").replace_all(text, " ").nfc().collect()
}
