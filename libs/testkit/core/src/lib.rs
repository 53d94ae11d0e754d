//! The lowest layer of `testkit`: the helpers that need neither a database nor a lock cluster. They panic to
//! fail a test.
//!
//! * [`eventually()`] waits for a condition instead of sleeping, up to the [`DEADLINE`] of all tests.
//! * [`send`] sends a request once, and returns its [`Reply`].
//! * [`StallWatch`] detects that an overloaded machine has stalled. Three helpers retry only after such a
//!   stall: [`send_retrying`] for a request, [`repeat_until`] for a scenario, and [`Retries`] for the rest.
//! * [`retry_provoked`] repeats a request after a response that the test itself has provoked.
//! * [`Breakpoint`] holds requests, so that a test chooses their order.
//! * [`free_ports`] finds ports for programs.
//! * [`check_documented`] compares the errors in an OpenAPI document with the real ones.
//! * [`check_flags`] checks that every flag has an environment variable and a help text.
//! * [`cut_after`] cancels a future at one of its await points.
//! * [`LockServer`] starts Redis, etcd or Consul.
//! * [`Relay`] is a proxy that closes or silently drops its connections.
//! * [`oversized_server`] sends responses that are too large.
//! * [`command()`] and [`parse_flags`] keep the shell's environment variables out of programs and flags.
//! * [`Program`] runs a child process, and can pause, stop or kill it.
//! * [`Tool`] finds a program such as k6 or Node, if its version is suitable.
//! * [`closed_pipe`], [`full_pipe`] and [`full_disk`] are outputs that fail.
//! * [`sample()`] picks a fixed subset of a test's cases, to keep `cargo test` quick, and [`is_thorough`]
//!   says whether to try them all.
//! * [`WallClock`] shifts a program's system clock.
//! * [`skip()`] reports that a test cannot run because a program is not installed.
#![allow(clippy::print_stderr, reason = "the test harness captures it")]

mod breakpoint;
mod cancellation;
mod command;
mod documented;
mod eventually;
mod flags;
mod lock_server;
mod outputs;
mod oversized;
mod program;
mod relay;
mod reply;
mod retry;
mod sample;
mod signals;
mod skip;
mod stalls;
mod thorough;
mod tools;
mod wall_clock;

pub use breakpoint::Breakpoint;
pub use cancellation::cut_after;
pub use command::{binary, blocking_command, command, inherited};
pub use documented::check_documented;
pub use eventually::{DEADLINE, eventually, found_within, wait_ready};
pub use flags::{check_flags, parse_flags, try_parse_flags};
pub use lock_server::LockServer;
pub use outputs::{closed_pipe, end_of, full_disk, full_pipe};
pub use oversized::oversized_server;
pub use program::{Program, free_ports};
pub use relay::{Cut, Relay};
pub use reply::{Reply, http_client, send, try_send};
pub use retry::{RETRY_AFTER, Retries, repeat_until, retry_provoked, send_retrying, send_with_retries};
pub use sample::sample;
pub use signals::{has_ended, signal};
pub use skip::{shell_lacks, skip, skip_on_this_system};
pub use stalls::StallWatch;
pub use thorough::is_thorough;
pub use tools::{Tool, python};
pub use wall_clock::WallClock;

/// Raises the open file limit for tests that use a database or a port. A macOS shell allows only 256, shared
/// by all concurrent tests.
pub fn allow_many_files() {
    static RAISED: std::sync::Once = std::sync::Once::new();
    RAISED.call_once(service_kit::limits::raise_nofile);
}
