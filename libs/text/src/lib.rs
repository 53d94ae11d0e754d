//! Parses user input and formats output for the command-line programs.
//!
//! | module | what it does |
//! |---|---|
//! | [`address`] | parses `HOST:PORT` |
//! | [`input`] | parses durations and URLs, and hides the passwords of URLs |
//! | [`postgres_url`] | reads a `postgres://` URL as psql does |
//! | [`secret`] | reads secrets from files or the environment |
//! | [`table()`] | the style of tables |
//!
//! This is a separate crate so that a command line tool can use it without an HTTP server or a database.

pub mod address;
pub mod input;
pub mod postgres_url;
pub mod secret;
mod table;

pub use secret::Secret;
pub use table::{table, table_of_numbers};
