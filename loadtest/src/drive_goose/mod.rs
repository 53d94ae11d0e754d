//! Drives [goose](https://book.goose.rs), the library that runs the virtual users and counts their requests.
//!
//! Start with `send_buyers`. The other two modules correct what goose prints and what it times.

pub(crate) mod output_filter;
pub(crate) mod send_buyers;
pub(crate) mod transaction_time;
