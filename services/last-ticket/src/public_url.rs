//! Reads the value of `--public-url`, and refuses an address at which the page cannot work.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command};
use reqwest::Url;

/// Unlike clap's own parsers, it does not repeat a wrong value, which may contain a password.
#[derive(Clone)]
pub(crate) struct Parser;

impl TypedValueParser for Parser {
    type Value = Option<String>;

    fn parse_ref(&self, _: &Command, _: Option<&Arg>, value: &OsStr) -> Result<Self::Value, clap::Error> {
        let text = value.to_string_lossy();
        if text.trim().is_empty() {
            return Ok(None);
        }
        origin(text.trim()).map(Some).map_err(|why| {
            let message = format!(
                "--public-url (or the variable PUBLIC_URL) {why}. Give the address that guests open, such as \
                 https://talk.example\n"
            );
            clap::Error::raw(ErrorKind::ValueValidation, message)
        })
    }
}

fn origin(text: &str) -> Result<String, &'static str> {
    // The scheme is not guessed: with the wrong one, the QR code would look right and not work.
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.ok_or("is not a URL that begins with https:// or http://")?;
    let host = url.host_str().unwrap_or_default();
    if !url.username().is_empty() || url.password().is_some() {
        Err("has a login, which the QR code would show to everyone")
    } else if host.contains(['*', ',']) || matches!(host, "0.0.0.0" | "[::]") {
        Err("does not name one host")
    } else if url.path() != "/" || url.query().is_some() || url.fragment().is_some() {
        Err("continues after the host and port, but the page cannot run under a path")
    } else {
        Ok(url.origin().ascii_serialization())
    }
}
