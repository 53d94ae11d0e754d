//! The HTTP layer, independent of JavaScript.
//!
//! A virtual user (VU) passes each [`Request`] to its goose user ([`Users`]), which sends it and returns a
//! [`Reply`]. `transfer` is the VU's side, and `attack` is goose's side.

mod connections;
pub(crate) mod cookies;
mod encoding;
mod exchange;
mod last_byte_sync;
mod overlap;
mod reply;
mod request;
mod users;

pub(crate) use self::connections::{Connection, Connections};
pub(crate) use self::cookies::Jar;
pub use self::exchange::Exchange;
pub(crate) use self::last_byte_sync::SyncHandle;
pub(crate) use self::overlap::OverlapStats;
pub(crate) use self::reply::{BodyPolicy, Reply, RequestError};
pub(crate) use self::request::{ExpectedStatuses, is_expected, size_of_headers};
pub use self::request::{Hook, Request};
pub(crate) use self::users::{Caller, Job, Message, Queue, Users};
