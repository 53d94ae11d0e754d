//! Parses `--public-url`, and rejects URLs at which the web page cannot work.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command};
use reqwest::Url;
use ticketing_types::shop_url;

/// The flag's value parser. Unlike clap's own, it never echoes an invalid value, which may contain a
/// password.
#[derive(Clone)]
pub(crate) struct Parser;

impl TypedValueParser for Parser {
    type Value = Option<String>;

    fn parse_ref(&self, _: &Command, _: Option<&Arg>, value: &OsStr) -> Result<Self::Value, clap::Error> {
        let text = value.to_string_lossy();
        if text.trim().is_empty() {
            return Ok(None);
        }

        origin(text.trim()).map(Some).map_err(|reason| {
            let message = format!(
                "--public-url (or the variable PUBLIC_URL) {reason}. Use the URL that your audience opens, \
                 such as https://talk.example\n"
            );
            clap::Error::raw(ErrorKind::ValueValidation, message)
        })
    }
}

/// Returns the URL's origin (scheme, host and port). An error completes the sentence "--public-url …".
fn origin(text: &str) -> Result<String, &'static str> {
    // The scheme is not guessed: with the wrong one, the QR code would look right and not work.
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("must be a URL that starts with https:// or http://")?;
    let host = url.host_str().unwrap_or_default();
    let origin = url.origin().ascii_serialization();

    if !url.username().is_empty() || url.password().is_some() {
        Err("contains credentials, which the QR code would expose")
    } else if host.contains(['*', ',']) || matches!(host, "0.0.0.0" | "[::]") {
        Err("must name a single host")
    } else if shop_url(text).as_ref() != Ok(&origin) {
        // `shop_url` strips the shop's own pages, such as `/buy`, so any remaining path is a prefix.
        Err("has a path, but the web page cannot run under a path prefix")
    } else {
        Ok(origin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_copied_from_a_browser_is_reduced_to_its_origin() {
        for page in ["/", "/#opening", "/buy", "/explore?lang=es#log"] {
            let parsed = origin(&format!("https://talk.example{page}"));
            assert_eq!(parsed.as_deref(), Ok("https://talk.example"), "{page}");
        }
    }
}
