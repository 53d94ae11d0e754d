//! The modules and globals that a script uses.
//!
//! They are written in Rust, because each VU would compile and store its own copy of JavaScript. A function of k6 that is
//! not implemented exists too, and stops the test with its file and line.
//!
//! `globals` uses `modules`, which lists the modules of k6. All of them use `call`.

mod body;
mod call;
mod cookies;
mod crypto;
mod data;
mod execution;
mod globals;
mod hashes;
mod http;
mod k6;
mod metrics;
mod modules;
mod params;
mod response;
mod timers;

pub(crate) use self::call::{Call, bytes, places, to_json};
pub(crate) use self::globals::{install_globals, set_env};
pub(crate) use self::modules::{declare_module, is_built_in};
pub(crate) use self::response::response;
