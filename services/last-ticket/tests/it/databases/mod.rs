//! The shop on PostgreSQL, and with databases that are misconfigured, read-only or replaced.
//!
//! | file | what it tests |
//! |---|---|
//! | [`postgres`] | the main races on PostgreSQL, default isolation levels and terminated sessions |
//! | [`cannot_write`] | a standby, a read-only database, a full disk |
//! | [`switchover`] | PostgreSQL's standby is promoted during a sale |
//! | [`database_urls`] | empty variables, and data folders with unusual names |

mod cannot_write;
mod database_urls;
mod postgres;
mod switchover;
