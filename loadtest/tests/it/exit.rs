//! The exit statuses of `loadtest`. Users' scripts depend on these numbers, so the tests state them here
//! instead of importing them. `loadtest run` exits as k6 does: with [`OK`], or with a `K6_` status.

/// Nothing failed. The run may still have tested nothing, or have caused damage that was expected.
pub(crate) const OK: i32 = 0;
/// The shop violated an invariant, for example by overselling.
pub(crate) const VIOLATION: i32 = 1;
/// The evidence for a verdict is missing.
pub(crate) const UNKNOWN: i32 = 2;
/// The run did not finish, because of a usage error, an environment error or an interruption.
pub(crate) const ERROR: i32 = 3;
/// A sale or a comparison missed a threshold.
pub(crate) const THRESHOLD_MISSED: i32 = 4;

/// The script missed a threshold.
pub(crate) const K6_THRESHOLDS: i32 = 99;
/// `setup` took too long.
pub(crate) const K6_SETUP_TIMEOUT: i32 = 100;
/// `teardown` took too long.
pub(crate) const K6_TEARDOWN_TIMEOUT: i32 = 101;
/// An option is wrong or not supported.
pub(crate) const K6_OPTIONS: i32 = 104;
/// The process received a signal.
pub(crate) const K6_INTERRUPTED: i32 = 105;
/// The script threw an exception outside an iteration, exceeded a limit, or used an unsupported feature.
pub(crate) const K6_SCRIPT: i32 = 107;
/// The script called `test.abort`.
pub(crate) const K6_ABORTED: i32 = 108;
/// The script called `test.fail`.
pub(crate) const K6_MARKED_FAILED: i32 = 110;
/// Any other error, such as a wrong flag or a missing file.
pub(crate) const K6_OTHER: i32 = 255;
