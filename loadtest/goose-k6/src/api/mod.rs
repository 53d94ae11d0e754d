//! The modules and globals that a script uses.
//!
//! Most are written in Rust, because each virtual user must compile and store its own copy of any JavaScript.
//! An unsupported k6 function has a stub, which stops the test and reports the caller's file and line.
//!
//! `globals` uses `imports`, which loads files, CommonJS files (`commonjs`) and k6's modules (`modules`). All
//! of them use `call`.

mod batch;
mod body;
mod call;
mod collation;
mod commonjs;
mod cookies;
mod crypto;
mod data;
mod encoding;
mod execution;
mod globals;
mod hashes;
mod http;
mod imports;
mod k6;
mod metrics;
mod modules;
mod params;
mod response;
mod setup_data;
mod timers;

pub(crate) use self::call::{Call, bytes, stack_locations, to_json};
pub(crate) use self::commonjs::forget_modules;
pub(crate) use self::cookies::object as jar_object;
pub(crate) use self::globals::{install_globals, set_env};
pub(crate) use self::http::batch_item;
pub(crate) use self::imports::{Imports, run_main};
pub(crate) use self::params::defaults as default_params;
pub(crate) use self::response::{exchange_of, response};
pub(crate) use self::setup_data::SetupData;
