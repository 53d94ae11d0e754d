//! Durations and URLs as people type them. All programs use these parsers, so a form that works in one flag
//! works in all.

use std::time::Duration;

use url::Url;

/// Parses a duration with its unit: `500ms`, `1.5s`, `1m30s`.
///
/// # Errors
/// Says which forms are accepted.
pub fn duration(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(&text.trim().to_lowercase())
        .map_err(|_| "a duration is a number with a unit, such as 500ms, 1.5s or 1m30s".to_owned())
}

/// Parses the base URL of an HTTP server. Adds `http://` if there is no scheme, and removes a trailing slash.
///
/// # Errors
/// Says which forms are accepted. The text contains no password.
pub fn http_url(text: &str) -> Result<String, String> {
    let url = Url::parse(&with_scheme("http", text)).ok();
    match url.filter(|url| matches!(url.scheme(), "http" | "https")) {
        Some(url) => Ok(url.as_str().trim_end_matches('/').to_owned()),
        None => Err(format!("{:?} is not a URL such as http://HOST:PORT", without_truncated_password(text))),
    }
}

/// Parses the shop's base URL, which may have been copied from a browser's address bar. Removes the query,
/// the fragment and the path of one of the shop's pages. Any other path is kept as a reverse proxy's prefix.
///
/// # Errors
/// The same as [`http_url`].
pub fn shop_url(text: &str) -> Result<String, String> {
    const PAGES: [&str; 6] = ["/explore", "/notes", "/buy", "/workbench", "/docs", "/docs/services"];
    let mut url = Url::parse(&http_url(text)?).map_err(|error| error.to_string())?;
    let path = url.path().trim_end_matches("/index.html").trim_end_matches('/').to_owned();
    url.set_path(PAGES.iter().find_map(|page| path.strip_suffix(page)).unwrap_or(&path));
    url.set_query(None);
    url.set_fragment(None);
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

/// Returns the URL without spaces around it, and with `scheme` if it has none.
pub fn with_scheme(scheme: &str, url: &str) -> String {
    let url = url.trim();
    if url.contains("://") { url.to_owned() } else { format!("{scheme}://{url}") }
}

/// Also redacts what follows the first `:` of a URL without `@`. Lists are split at commas, so
/// `http://me:se,cret@host` arrives in two parts.
fn without_truncated_password(text: &str) -> String {
    let colon = text
        .match_indices(':')
        .map(|(at, _)| at)
        .find(|&at| !text.contains('@') && !text[at..].starts_with("://"));
    without_password(&colon.map_or(text.to_owned(), |at| format!("{}:***", &text[..at])))
}

/// Redacts the passwords in a URL, for use in messages.
///
/// It does not parse the URL, because errors also show invalid ones, and a password can contain any
/// character. So it redacts everything that could be one: from the first `:` to the last `@`, and from a
/// parameter such as `password=` to the end.
pub fn without_password(url: &str) -> String {
    let is_scheme = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "+-. ".contains(c));
    let scheme = url.split_once("://").map(|(name, _)| name).filter(|name| is_scheme(name));
    let start = scheme.map_or(0, |name| name.len() + "://".len());
    let colon = url[start..].find(':').map(|at| start + at);
    let login = colon.zip(url.rfind('@')).filter(|(colon, at)| colon < at);
    let parameter = url.match_indices('=').map(|(at, _)| at).find(|&at| ends_with_secret_name(&url[..at]));
    match (login, parameter) {
        (Some((colon, at)), Some(equals)) if at < equals => {
            format!("{}:***{}=***", &url[..colon], &url[at..equals])
        }
        (Some((colon, _)), Some(equals)) => format!("{}***", &url[..=colon.min(equals)]),
        (Some((colon, at)), None) => format!("{}:***{}", &url[..colon], &url[at..]),
        (None, Some(equals)) => format!("{}=***", &url[..equals]),
        (None, None) => url.to_owned(),
    }
}

/// Whether the last parameter name may denote a password. A percent-encoded name could be anything, so it
/// counts.
fn ends_with_secret_name(text: &str) -> bool {
    let name = text.rsplit(['?', '&']).next().unwrap_or_default().trim_end().to_lowercase();
    name.contains('%') || ["password", "pass", "pwd"].iter().any(|secret| name.ends_with(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_may_have_a_fraction_or_several_units() {
        for (text, ms) in [("500ms", 500), ("1.5s", 1_500), ("1m30s", 90_000), (" 2 S ", 2_000)] {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "5", "-1s", "1,5s", "soon"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_url_needs_no_scheme() {
        for text in ["localhost:8080", " http://localhost:8080/ ", "HTTP://LocalHost:8080"] {
            assert_eq!(http_url(text).as_deref(), Ok("http://localhost:8080"), "{text}");
        }
        for text in ["", "ftp://localhost", "me:secret@localhost:port"] {
            assert!(!http_url(text).expect_err(text).contains("secret"));
        }
    }

    #[test]
    fn the_shops_address_can_be_copied_from_a_browser() {
        for base in ["http://127.0.0.1:8080", "https://me:p%23w@proxy/tickets", "http://docs"] {
            for page in ["", "/#opening", "?lang=es", "/explore#locks", "/buy?event=a/b", "/docs/#/events"] {
                assert_eq!(shop_url(&format!("{base}{page}")).as_deref(), Ok(base), "{page}");
            }
        }
    }

    #[test]
    fn a_password_is_never_shown() {
        for (url, shown) in [
            ("postgres://me:p@ss@db:5432/x", "postgres://me:***@db:5432/x"),
            ("postgres://db:5432/x?user=me&password=p", "postgres://db:5432/x?user=me&password=***"),
            ("postgres://db/x?user=me&password=p:a@ss", "postgres://db/x?user=me&password=***"),
            ("postgres://me:p@db/x?password=p", "postgres://me:***@db/x?password=***"),
            ("postgres://me:mypass=word@db/x", "postgres://me:***"),
            // `db` could be a user.
            ("postgres://db:5432/x?user=me&password=p@ss", "postgres://db:***"),
            ("redis://:pass@cache", "redis://:***@cache"),
            ("me:pass@etcd:2379", "me:***@etcd:2379"),
            ("postgres://me@db/x", "postgres://me@db/x"),
            ("sqlite://a/b.db", "sqlite://a/b.db"),
        ] {
            assert_eq!(without_password(url), shown);
        }
    }

    #[test]
    fn a_password_that_a_comma_has_cut_is_not_shown() {
        assert_eq!(
            http_url("http://me:secret").unwrap_err(),
            r#""http://me:***" is not a URL such as http://HOST:PORT"#
        );
    }
}
