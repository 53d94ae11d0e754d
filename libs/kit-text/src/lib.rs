//! Parses user input and formats output for the command-line programs.
//!
//! | module | what it does |
//! |---|---|
//! | [`address`] | parses `HOST:PORT` |
//! | [`mod@file`] | reads and decodes the files that users name |
//! | [`input`] | parses durations and URLs, and hides the passwords of URLs |
//! | [`postgres_url`] | reads a `postgres://` URL as psql does |
//! | [`secret`] | reads secrets from files or the environment |
//! | [`shell_word`] | quotes a word of a suggested command |
//! | [`table()`] | the style of tables |
//!
//! This is a separate crate so that a command line tool can use it without an HTTP server or a database.

pub mod address;
pub mod file;
pub mod input;
pub mod postgres_url;
pub mod secret;
mod table;

pub use secret::Secret;
pub use table::{table, table_of_numbers};

/// Writes a duration as [`input::duration`] reads it, such as `1m30s`.
pub fn duration_text(duration: std::time::Duration) -> String {
    time::SignedDuration::try_from(duration).unwrap_or(time::SignedDuration::MAX).to_string()
}

/// Quotes `word` for a POSIX shell, if necessary.
pub fn shell_word(word: &str) -> String {
    // Only a NUL cannot be quoted, and no path or argument contains one.
    shlex::try_quote(word).unwrap_or_default().into_owned()
}
