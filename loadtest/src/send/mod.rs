//! Drives [goose](https://book.goose.rs), the library that runs the virtual users and counts their requests.
//!
//! Start with `send_buyers`. It runs goose through `runner`, and sends each request through `purchases`.
//! `output_filter` and `transaction_time` correct what goose prints and what it times.

pub(crate) mod open_loop;
pub(crate) mod output_filter;
pub(crate) mod purchases;
pub(crate) mod runner;
pub(crate) mod send_buyers;
pub(crate) mod transaction_time;
