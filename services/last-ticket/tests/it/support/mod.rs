//! Helpers of the tests.
//!
//! | file | what it has |
//! |---|---|
//! | [`all_in_one`] | the shop in the process of the test |
//! | [`shared`] | one shop for the tests that only send requests |
//! | [`program`] | the program `last-ticket` |
//! | [`console`] | that program's start message and warnings |
//! | [`deployment`] | every service as a separate program, to kill them one by one |
//! | [`client`] | requests to the front door, and the records behind it |
//! | [`crowd`] | buyers who buy at the same time |

pub(crate) mod all_in_one;
pub(crate) mod crowd;
pub(crate) mod client;
pub(crate) mod program;
pub(crate) mod deployment;
pub(crate) mod shared;
pub(crate) mod console;

pub(crate) use all_in_one::AllInOne;
pub(crate) use crowd::{Crowd, Manner, order};
pub(crate) use client::{Door, Reply};
pub(crate) use shared::SharedShop;

use last_ticket::Ports;
use tracing_subscriber::{filter::Targets, prelude::*};

/// Free ports for a whole shop, which no other test gets.
pub(crate) fn free_ports() -> Ports {
    Ports::deal(testkit::free_ports(Ports::COUNT))
}

/// Chooses what the shops of the tests log, in the form of `RUST_LOG`.
const LOG_VARIABLE: &str = "LAST_TICKET_TEST_LOG";

fn log_filter() -> String {
    std::env::var(LOG_VARIABLE).unwrap_or("warn,openraft=error".to_owned())
}

/// Lets the services in this process log. A burst logs too much to read, so they do that only on request.
pub(crate) fn log_if_asked() {
    if let Ok(filter) = std::env::var(LOG_VARIABLE) {
        let filter: Targets = filter.parse().expect("a filter such as `info,openraft=warn`");
        let _ = tracing_subscriber::registry().with(filter).with(tracing_subscriber::fmt::layer()).try_init();
    }
}
