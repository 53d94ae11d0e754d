//! The limits of a test. `docs/reference/k6.md` names the main ones, and [`crate::RunArgs`] has those that a
//! user can change.

use std::time::Duration;

pub(crate) const MIB: usize = 1024 * 1024;

/// Each VU is a thread with four memory mappings, of the 65,530 that Linux allows by default.
pub(crate) const VUS: usize = 10_000;
pub(crate) const SCENARIOS: usize = 200;
/// Stages of all scenarios together.
pub(crate) const STAGES: usize = 1000;
pub(crate) const ARRIVALS_PER_S: f64 = 1e6;
pub(crate) const DURATION: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// The time for the init code of one VU.
pub(crate) const INIT_TIME: Duration = Duration::from_secs(120);

pub(crate) const SCRIPT_BYTES: usize = 4 * MIB;
/// A file of `open`, or the body of a response.
pub(crate) const DATA_BYTES: usize = 64 * MIB;
pub(crate) const VU_HEAP_BYTES: usize = 512 * MIB;
pub(crate) const JS_STACK_BYTES: usize = 3 * MIB;
/// More than the engine may use, so that endless recursion is an exception and does not end the process.
pub(crate) const THREAD_STACK_BYTES: usize = JS_STACK_BYTES + MIB;
/// Timers and asynchronous requests of one VU.
pub(crate) const PENDING_EVENTS: usize = 10_000;
/// The time for which a group of requests waits for a connection to open. Linux repeats a lost attempt after
/// 1 and 3 seconds.
pub(crate) const MEETING_CONNECT: Duration = Duration::from_secs(5);
/// The time for which it then waits for a request to begin. One whose connection did not open may take
/// longer.
pub(crate) const MEETING_BEGIN: Duration = Duration::from_millis(250);
/// The text of an output is written in pieces of this size, and so many of them can wait.
pub(crate) const OUTPUT_PIECE_BYTES: usize = 64 * 1024;
pub(crate) const OUTPUT_PIECES: usize = 48;
/// An output that accepts nothing for this long fails the test.
pub(crate) const OUTPUT_STALL: Duration = Duration::from_secs(30);
/// Request names in a report, and meeting points in the summary.
pub(crate) const REPORT_NAMES: usize = 100;
/// Combinations of a request name and an answer, beyond which a report keeps no new text of an error.
pub(crate) const REPORT_GROUPS: usize = 1000;
/// Servers that a report names.
pub(crate) const REPORT_HOSTS: usize = 10;
