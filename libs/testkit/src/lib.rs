//! Helpers for the tests of all crates, in layers.
//!
//! Cargo compiles a test again when any of its dependencies changes. So a crate depends only on the layer
//! that its tests need, and its `Cargo.toml` gives that layer the name `testkit`:
//!
//! | package | has | depends on |
//! |---|---|---|
//! | `testkit-core` | waiting, requests, breakpoints, ports, programs | `service-kit` |
//! | `testkit-db` | the core, and SQLite and PostgreSQL for a test | also `sqlx` |
//! | `testkit-cluster` | the core, and a lock cluster inside a test | also `lock-node` |
//! | `testkit` | all three | |

pub use testkit_cluster::{LockCluster, lock_members};
pub use testkit_db::*;
