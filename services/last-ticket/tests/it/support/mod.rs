//! Shared test helpers.
//!
//! | file | contents |
//! |---|---|
//! | [`all_in_one`] | the whole shop inside the test process |
//! | [`shared`] | one shop for the tests that only send requests |
//! | [`program`] | the whole shop as a child process |
//! | [`console`] | that process's startup message and log |
//! | [`deployment`] | one process per instance, so that each can be killed |
//! | [`client`] | the HTTP client for the box office and the services' records |
//! | [`crowd`] | concurrent buyers |

pub(crate) mod all_in_one;
pub(crate) mod client;
pub(crate) mod console;
pub(crate) mod crowd;
pub(crate) mod deployment;
pub(crate) mod freeze;
pub(crate) mod program;
pub(crate) mod shared;

pub(crate) use all_in_one::AllInOne;
pub(crate) use client::{ApiClient, Reply};
pub(crate) use crowd::{Crowd, RetryPolicy, order};
pub(crate) use shared::SharedShop;

use last_ticket::Ports;
use tracing_subscriber::{filter::Targets, prelude::*};

/// Returns free ports for a whole shop, which no other test gets.
pub(crate) fn free_ports() -> Ports {
    Ports::deal(testkit::free_ports(Ports::COUNT))
}

/// Sets the log filter for shops under test, in `RUST_LOG` syntax.
const LOG_VARIABLE: &str = "LAST_TICKET_TEST_LOG";

/// Returns the `RUST_LOG` value for child processes.
fn log_filter() -> String {
    std::env::var(LOG_VARIABLE).unwrap_or("warn,openraft=error".to_owned())
}

/// Enables logging for in-process services if [`LOG_VARIABLE`] is set. It is opt-in, because a burst logs too
/// much to read.
pub(crate) fn init_logging() {
    if let Ok(filter) = std::env::var(LOG_VARIABLE) {
        let filter: Targets = filter.parse().expect("a filter such as `info,openraft=warn`");

        // This fails harmlessly if another test has already installed the subscriber.
        let _ = tracing_subscriber::registry().with(filter).with(tracing_subscriber::fmt::layer()).try_init();
    }
}
