//! Parses durations and URLs as people type them, and redacts the passwords in URLs.
//!
//! The programs share these parsers, so that their flags accept the same forms.

use std::time::Duration;

use url::Url;

/// Parses a duration with its unit: `500ms`, `1.5s`, `1m30s`.
///
/// # Errors
/// The text is not such a duration. The message shows the accepted forms.
pub fn duration(text: &str) -> Result<Duration, String> {
    sum_of_spans(&text.trim().to_lowercase())
        .ok_or_else(|| "a duration is a number with a unit, such as 500ms, 1.5s or 1m30s".to_owned())
}

/// Parses a duration like [`duration`], or a bare number in `default_unit`, such as `"s"`.
///
/// # Errors
/// The same as [`duration`].
pub fn duration_or_number(text: &str, default_unit: &str) -> Result<Duration, String> {
    let unit = if text.trim().parse::<f64>().is_ok() { default_unit } else { "" };
    duration(&format!("{text}{unit}"))
}

/// Adds up spans such as `1m` and `30s`.
fn sum_of_spans(mut text: &str) -> Option<Duration> {
    let mut sum = Duration::ZERO;
    loop {
        // Zero needs no unit.
        if text == "0" {
            return Some(sum);
        }
        let (number, rest) = text.split_at(text.find(char::is_alphabetic)?);
        let (unit, rest) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
        sum =
            sum.checked_add(span(&number.replace(char::is_whitespace, ""), length_of(unit.trim_end())?)?)?;
        if rest.is_empty() {
            return Some(sum);
        }
        text = rest;
    }
}

/// Multiplies a unit by a decimal number. The result must be a whole number of nanoseconds.
fn span(number: &str, unit: Duration) -> Option<Duration> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if !is_digits(whole) || !is_digits(fraction) {
        return None;
    }
    let scale = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    let scaled = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(unit.as_nanos())?;
    let nanos = scaled / scale;
    (scaled.is_multiple_of(scale) && nanos <= Duration::MAX.as_nanos())
        .then(|| Duration::from_nanos_u128(nanos))
}

fn length_of(unit: &str) -> Option<Duration> {
    Some(match unit {
        "ns" | "nsec" | "nanos" => Duration::from_nanos(1),
        "us" | "µs" | "usec" => Duration::from_micros(1),
        "ms" | "msec" | "millis" => Duration::from_millis(1),
        "s" | "sec" | "secs" | "second" | "seconds" => Duration::from_secs(1),
        "m" | "min" | "mins" | "minute" | "minutes" => Duration::from_mins(1),
        "h" | "hr" | "hrs" | "hour" | "hours" => Duration::from_hours(1),
        "d" | "day" | "days" => Duration::from_hours(24),
        "w" | "wk" | "wks" | "week" | "weeks" => Duration::from_hours(7 * 24),
        // Averages: 30.44 days, and 365.25 days.
        "month" | "months" => Duration::from_secs(2_630_016),
        "y" | "yr" | "yrs" | "year" | "years" => Duration::from_hours(8766),
        _ => return None,
    })
}

/// Parses the base URL of an HTTP server. Adds `http://` if there is no scheme, and removes a trailing slash.
///
/// # Errors
/// The text is not an HTTP or HTTPS URL. The message quotes it, with any password redacted.
pub fn http_url(text: &str) -> Result<String, String> {
    let url = Url::parse(&with_scheme("http", text)).ok();
    match url.filter(|url| matches!(url.scheme(), "http" | "https")) {
        Some(url) => Ok(url.as_str().trim_end_matches('/').to_owned()),
        None => Err(format!("{:?} is not a URL such as http://HOST:PORT", without_truncated_password(text))),
    }
}

/// Parses a URL that may have been copied from a browser's address bar. Removes the query, the fragment and
/// `/index.html`.
///
/// # Errors
/// The same as [`http_url`].
pub fn browser_url(text: &str) -> Result<String, String> {
    let mut url = Url::parse(&http_url(text)?).map_err(|error| error.to_string())?;
    let path = url.path().trim_end_matches("/index.html").to_owned();
    url.set_path(&path);
    url.set_query(None);
    url.set_fragment(None);
    Ok(url.as_str().trim_end_matches('/').to_owned())
}

/// Returns the URL without spaces around it, and with `scheme` if it has none.
pub fn with_scheme(scheme: &str, url: &str) -> String {
    let url = url.trim();
    if url.contains("://") { url.to_owned() } else { format!("{scheme}://{url}") }
}

/// Like [`without_password`], but also redacts a password whose `@host` is missing. Lists are split at
/// commas, so the first part of `http://me:se,cret@host` arrives as `http://me:se`.
fn without_truncated_password(text: &str) -> String {
    if text.contains('@') {
        return without_password(text);
    }

    let mut colons = text.match_indices(':').map(|(index, _)| index);
    match colons.find(|&index| !text[index..].starts_with("://")) {
        Some(colon) => without_password(&format!("{}:***", &text[..colon])),
        None => without_password(text),
    }
}

/// Redacts the passwords in a URL, for use in messages.
///
/// It does not parse the URL, because errors also show invalid ones, and a password can contain any
/// character. So it redacts everything that could be one: from the first `:` to the last `@`, and from a
/// parameter such as `password=` to the end.
pub fn without_password(url: &str) -> String {
    let is_scheme = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "+-. ".contains(c));
    let scheme = url.split_once("://").map(|(name, _)| name).filter(|name| is_scheme(name));
    let scheme_len = scheme.map_or(0, |name| name.len() + "://".len());

    // The positions of the `:` and the `@` in `user:password@`.
    let first_colon = url[scheme_len..].find(':').map(|offset| scheme_len + offset);
    let login = first_colon.zip(url.rfind('@')).filter(|(colon, at_sign)| colon < at_sign);

    // The position of the `=` in `password=`.
    let mut equals_signs = url.match_indices('=').map(|(index, _)| index);
    let parameter = equals_signs.find(|&index| ends_with_secret_name(&url[..index]));

    match (login, parameter) {
        (Some((colon, at_sign)), Some(equals)) if at_sign < equals => {
            format!("{}:***{}=***", &url[..colon], &url[at_sign..equals])
        }
        // The two candidates overlap, so everything after the earlier one is redacted.
        (Some((colon, _)), Some(equals)) => format!("{}***", &url[..=colon.min(equals)]),
        (Some((colon, at_sign)), None) => format!("{}:***{}", &url[..colon], &url[at_sign..]),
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
        for (text, ms) in
            [("500ms", 500), ("1.5s", 1_500), ("1m30s", 90_000), (" 2 S ", 2_000), ("1m 2s 3ms", 62_003)]
        {
            assert_eq!(duration(text), Ok(Duration::from_millis(ms)), "{text}");
        }
        for (text, seconds) in
            [("0", 0), ("0.5 min", 30), ("1.5d", 129_600), ("2 weeks", 1_209_600), ("1y", 31_557_600)]
        {
            assert_eq!(duration(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["+1s", ".5s", "1.s", "1.2.3s", "0.5ns", "1 s s", "99999999999999999999y"] {
            assert!(duration(text).is_err(), "{text}");
        }
        for text in ["", "5", "-1s", "1,5s", "soon", "1m30", "1m-1s", "18446744073709551615s1000ms"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_a_bare_number_gets_the_default_unit() {
        for (text, ms) in [("2", 2_000), (" 1.5 ", 1_500), ("0", 0), ("20ms", 20)] {
            assert_eq!(duration_or_number(text, "s"), Ok(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "-1", "inf", "1m30"] {
            assert!(duration_or_number(text, "s").is_err(), "{text}");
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
    fn a_password_is_never_shown() {
        // Each row has a URL and its redacted form.
        let cases = [
            ("postgres://me:p@ss@db:5432/x", "postgres://me:***@db:5432/x"),
            ("postgres://db:5432/x?user=me&password=p", "postgres://db:5432/x?user=me&password=***"),
            ("postgres://db/x?user=me&password=p:a@ss", "postgres://db/x?user=me&password=***"),
            ("postgres://me:p@db/x?password=p", "postgres://me:***@db/x?password=***"),
            ("postgres://me:mypass=word@db/x", "postgres://me:***"),
            // This could also be the user `db` with a password that ends at the `@`.
            ("postgres://db:5432/x?user=me&password=p@ss", "postgres://db:***"),
            ("redis://:pass@cache", "redis://:***@cache"),
            ("me:pass@etcd:2379", "me:***@etcd:2379"),
            ("postgres://me@db/x", "postgres://me@db/x"),
            ("sqlite://a/b.db", "sqlite://a/b.db"),
        ];
        for (url, expected) in cases {
            assert_eq!(without_password(url), expected);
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
