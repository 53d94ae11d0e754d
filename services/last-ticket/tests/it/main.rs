//! End-to-end tests. A typical test starts the real shop on free ports, buys tickets over HTTP, stops or
//! kills parts of it, and then reads the audit, which cross-checks the services' databases.
//!
//! | folder | what it tests |
//! |---|---|
//! | [`races`] | oversold seats and double charges, with correct and incorrect strategies |
//! | [`crashes`] | killed processes, distant members, and failing servers and payments |
//! | [`failed_instance`] | buyers get tickets while one instance after the other is frozen, killed or restarted |
//! | [`endings`] | every purchase reaches a terminal state, despite faults and restarts |
//! | [`databases`] | PostgreSQL, standbys, full disks and database URLs |
//! | [`overload`] | admission queues, lock wait timeouts and greedy buyers |
//! | [`audit`] | the audit after each edit of the databases, and during a sale |
//! | [`requests`] | invalid requests, keys, carts, limits, and the examples of the API |
//! | [`access`] | guests, the presenter, tunnels, tokens and TLS |
//! | [`starts`] | startup, shutdown, separate processes, DNS and pods |
//! | [`releases`] | the data of earlier releases, and the last one's routes and flags |
//! | [`observability`] | logs, metrics and traces |
//! | [`command_line`] | help texts, tab completion, and outputs that fail |
//! | [`stage`] | step-by-step purchases and the Raft logs, as the page gets them |
//! | [`labs`] | the labs of the workshop |
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "the test harness captures it")]
#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod access;
mod audit;
mod command_line;
mod crashes;
mod databases;
mod endings;
mod failed_instance;
mod labs;
mod observability;
mod overload;
mod races;
mod releases;
mod requests;
mod stage;
mod starts;
mod support;
