//! Default values for the command-line flags that several services have. Each is a string for clap to parse.
//!
//! Only the values are shared: moving the flags into a common struct would change the public fields of each
//! service's `Config`.
#![expect(missing_docs, reason = "the help of each flag explains it")]

pub const STRATEGY: &str = "raft";

pub const LOCK_WAIT_MS: &str = "30000";
pub const SESSION_TTL_MS: &str = "5000";
pub const HOLD_TTL_MS: &str = "60000";
pub const RECOVERY_STALE_MS: &str = "5000";
pub const SETTLE_AFTER_MS: &str = "5000";

pub const INVENTORY_URLS: &str = "http://127.0.0.1:8201,http://127.0.0.1:8202";
pub const BILLING_URLS: &str = "http://127.0.0.1:8301,http://127.0.0.1:8302";
pub const GATEWAY_URL: &str = "http://127.0.0.1:8401";
