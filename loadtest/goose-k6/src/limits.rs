//! The limits of a test. `docs/reference/k6.md` names the main ones, and [`crate::RunArgs`] has those that a
//! user can change.

use std::time::Duration;

pub(crate) use kit_text::file::MIB;

/// Virtual users (VUs). Each is a thread with four memory mappings, of the 65,530 that Linux allows by
/// default.
pub(crate) const VUS: usize = 10_000;
pub(crate) const SCENARIOS: usize = 200;
/// Stages of all scenarios together.
pub(crate) const STAGES: usize = 1000;
/// The highest iteration rate of an arrival-rate scenario.
pub(crate) const ARRIVALS_PER_S: f64 = 1e6;
/// The longest duration in an option, a timer or a `sleep`.
pub(crate) const DURATION: Duration = Duration::from_hours(30 * 24);
/// The timeout for one VU's init code.
pub(crate) const INIT_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum size of a JavaScript or configuration file.
pub(crate) const SCRIPT_BYTES: usize = 4 * MIB;
/// The maximum size of a file passed to `open`, or of a response body.
pub(crate) const DATA_BYTES: usize = 64 * MIB;
pub(crate) const VU_HEAP_BYTES: usize = 512 * MIB;
pub(crate) const JS_STACK_BYTES: usize = 3 * MIB;
/// Exceeds the engine's stack limit, so that infinite recursion throws instead of crashing the process.
pub(crate) const THREAD_STACK_BYTES: usize = JS_STACK_BYTES + MIB;
/// Timers and asynchronous requests of one VU.
pub(crate) const PENDING_EVENTS: usize = 10_000;

/// How long a group of requests tagged `together` waits for a connection to open. Linux retransmits a lost
/// SYN after 1 and 3 seconds.
pub(crate) const MEETING_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the group then waits for its requests to start sending. One that failed to connect may take
/// longer.
pub(crate) const MEETING_SEND_TIMEOUT: Duration = Duration::from_millis(250);

/// How much text an `--out` file buffers before it queues a chunk for its writer thread.
pub(crate) const OUTPUT_CHUNK_BYTES: usize = 64 * 1024;
/// The capacity of that queue.
pub(crate) const OUTPUT_CHUNKS: usize = 48;
/// An output that accepts nothing for this long fails the test.
pub(crate) const OUTPUT_STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Request names in a report, and meeting points in the summary.
pub(crate) const REPORT_NAMES: usize = 100;
/// Distinct combinations of request and result in a report. Beyond this, new error messages become `(other)`.
pub(crate) const REPORT_GROUPS: usize = 1000;
/// Servers that a report names.
pub(crate) const REPORT_HOSTS: usize = 10;
