//! Converts between file paths, `sqlite://` URLs and SQLite's own `file:` URIs.
//!
//! A URL's path is taken literally, up to a `?`: `%41` is three characters. A path that cannot be written
//! like that is percent-encoded, and the query says so: `sqlite://what%3F/a.db?path=encoded`.

use std::{
    ffi::OsString,
    os::unix::ffi::{OsStrExt as _, OsStringExt as _},
    path::{Path, PathBuf},
};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

/// The query that marks the path of a URL as percent-encoded.
const ENCODED_MARKER: &str = "path=encoded";
const BYTES_TO_ENCODE: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// Returns the URL of the SQLite database in this file. The path can have any bytes.
pub fn sqlite_url(file: &Path) -> String {
    match file.to_str() {
        Some(text) if !text.contains('?') && text == text.trim() => format!("sqlite://{text}"),
        _ => format!(
            "sqlite://{}?{ENCODED_MARKER}",
            percent_encode(file.as_os_str().as_bytes(), BYTES_TO_ENCODE)
        ),
    }
}

/// Returns the path in a URL: `a/b.db` for `sqlite://a/b.db?mode=rwc`.
pub(super) fn path_of(url: &str) -> PathBuf {
    let rest = url.strip_prefix("sqlite:").unwrap_or(url);
    let rest = rest.strip_prefix("//").unwrap_or(rest);
    let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
    if query == ENCODED_MARKER {
        let bytes = percent_decode_str(path).collect();
        OsString::from_vec(bytes).into()
    } else {
        path.into()
    }
}

/// Whether the URL has query parameters that will be ignored. `mode=rwc` (read, write, create) does not
/// count, because a database is opened that way anyway.
pub(super) fn has_unused_query(url: &str) -> bool {
    url.split_once('?').is_some_and(|(_, query)| !["", "mode=rwc", ENCODED_MARKER].contains(&query))
}

/// Returns the `file:` URI to give SQLite. A plain path would be misread if it began with `file:`, and sqlx
/// accepts only UTF-8.
pub(super) fn uri_of(path: &Path) -> String {
    format!("file:{}", percent_encode(path.as_os_str().as_bytes(), NON_ALPHANUMERIC))
}

/// Returns the path of a file that belongs to a database, such as `a.db-wal`.
pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

#[cfg(test)]
mod tests {
    use super::path_of;

    #[test]
    fn a_url_names_a_relative_or_an_absolute_file() {
        assert_eq!(path_of("sqlite://data/a.db").to_str(), Some("data/a.db"));
        assert_eq!(path_of("sqlite:///var/a.db").to_str(), Some("/var/a.db"));
        assert_eq!(path_of("sqlite:a.db?mode=rwc").to_str(), Some("a.db"));
    }
}
