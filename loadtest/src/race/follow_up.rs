//! [`FollowUp`]: a request that confirms or cancels an order, from a flag or from a script.
//!
//! No error shows a request's query or body, because each may contain a secret.

use anyhow::{Context as _, ensure};
use indexmap::IndexMap;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use regex::regex;
use serde::Deserialize;

use super::client::Buyer;
use super::responses::{Json, one_line};
use super::template::{is_json, normalize_url, origin};

/// All but the characters that mean the same everywhere in a URL or a form.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct FollowUp {
    pub(super) method: String,
    /// A path, if it goes to the shop.
    pub(super) url: String,
    pub(super) body: String,
    pub(super) headers: IndexMap<String, String>,
    /// The method and the path, with their placeholders.
    #[serde(skip)]
    pub(super) name: String,
}

/// A request as a script's step returns it.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected 'METHOD URL [BODY]' or {method, url, body, headers}")]
pub(super) enum Scripted {
    Line(String),
    /// It is sent as it is, because its body may be signed.
    Exact(FollowUp),
}

impl FollowUp {
    /// Parses `METHOD URL [BODY]`.
    pub(super) fn parse(line: &str) -> anyhow::Result<Self> {
        let parts = regex!(r"(?s)^\s*(\S+)\s+(\S+)\s*(.*)$").captures(line);
        let (_, [method, url, body]) =
            parts.context("expected METHOD URL [BODY], such as 'POST /orders/{sale.id}'")?.extract();
        let is_known = |name| regex!(r"^\{(buyer|seat|quantity|key|sale\..+)}$").is_match(name);
        ensure!(
            regex!(r"\{[^{}]*}").find_iter(url).all(|found| is_known(found.as_str())),
            "the URL has an unknown placeholder. A field of the purchase's response looks like {{sale.id}}"
        );
        Self { method: method.to_owned(), url: url.to_owned(), body: body.to_owned(), ..Self::default() }
            .checked()
    }

    pub(super) fn checked(self) -> anyhow::Result<Self> {
        let method = self.method.to_uppercase();
        ensure!(
            regex!("^[A-Z]+$").is_match(&method),
            "the request must begin with an HTTP method, such as POST"
        );
        // A response must not choose the host, which would then get the user's headers.
        let is_url = |url: &String| !origin(url).contains('{');
        let url = if self.url.starts_with('/') {
            Some(self.url)
        } else {
            // A bare word, as in `orders/1`, is more likely a path than a host.
            normalize_url(&self.url).ok().filter(|url| is_url(url) && regex!("^[^/]*:").is_match(&self.url))
        };
        let url = url.context("the URL must begin with /, as in /webhook, or with http://")?;
        let path = if url.starts_with('/') { &url } else { &url[origin(&url).len()..] };
        let name = format!("{method} {}", one_line(path.split(['?', '#']).next().unwrap_or_default(), 60));
        Ok(Self { method, url, name, ..self })
    }

    /// Replaces the placeholders. `sale` is the body of the purchase's response.
    pub(super) fn fill(&self, buyer: &Buyer, sale: &str) -> anyhow::Result<Self> {
        let sale = Json::parse(sale);
        let for_url = |value: &str| utf8_percent_encode(value, ESCAPED).to_string();
        let for_json = |value: &str| {
            let quoted = serde_json::Value::from(value).to_string();
            quoted[1..quoted.len() - 1].to_owned()
        };
        let for_body: &dyn Fn(&str) -> String = if is_json(&self.body) { &for_json } else { &for_url };
        let url = fill_fields(&buyer.fill(&self.url), sale.as_ref(), &for_url)?;
        Ok(Self { url, body: fill_fields(&buyer.fill(&self.body), sale.as_ref(), for_body)?, ..self.clone() })
    }
}

fn fill_fields(text: &str, sale: Option<&Json>, escape: &dyn Fn(&str) -> String) -> anyhow::Result<String> {
    let mut missing = None;
    let filled = regex!(r#"\{sale\.([^{}"\s]+)}"#).replace_all(text, |found: &regex::Captures| {
        let field = found[1].split('.').fold(sale, |json, name| json?.get(name));
        field
            .and_then(Json::as_text)
            .map(escape)
            .unwrap_or_else(|| missing.insert(found[0].to_owned()).clone())
    });
    ensure!(
        missing.is_none(),
        "the purchase's response has no text or number for {}",
        missing.unwrap_or_default()
    );
    Ok(filled.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_escaped_for_its_place_and_stays_text() {
        let sale = r#"{"order": {"id": "a/b \"{buyer}\"&é"}, "seats": [90071992547409931]}"#;
        let encoded = "a%2Fb%20%22%7Bbuyer%7D%22%26%C3%A9";
        let cases = [
            ("get /o/{sale.order.id}?b={buyer}", format!("GET /o/{encoded}?b=7 ")),
            ("POST /o id={sale.order.id}", format!("POST /o id={encoded}")),
            (
                r#" POST  localhost:1/o  {"id": "{sale.order.id}", "n": {sale.seats.0}}"#,
                r#"POST http://localhost:1/o {"id": "a/b \"{buyer}\"&é", "n": 90071992547409931}"#.to_owned(),
            ),
        ];
        for (line, expected) in cases {
            let FollowUp { method, url, body, .. } =
                FollowUp::parse(line).unwrap().fill(&Buyer::new(7, 1, 1), sale).unwrap();
            assert_eq!(format!("{method} {url} {body}"), expected);
        }
        for field in ["order", "missing", "seats.1"] {
            let request = FollowUp::parse(&format!("GET /{{sale.{field}}}")).unwrap();
            assert!(request.fill(&Buyer::new(7, 1, 1), sale).unwrap_err().to_string().contains(field));
        }
    }

    #[test]
    fn a_request_needs_a_method_and_a_fixed_host() {
        for line in [
            "",
            "/cancel",
            "/cancel secret",
            "GET {sale.url}",
            "GET http://{sale.host}/secret",
            "GET ftp://a/secret",
            "GET orders/secret",
            "GET /{id}?secret",
        ] {
            assert!(!FollowUp::parse(line).unwrap_err().to_string().contains("secret"), "{line}");
        }
    }
}
