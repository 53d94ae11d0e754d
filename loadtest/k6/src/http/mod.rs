//! The requests of a script, without the JavaScript.
//!
//! A VU passes each single [`Request`] to its goose user ([`Users`]), which sends it and returns a [`Reply`].
//! `transfer` is the side of the VU, and `attack` the side of goose.

mod connections;
mod encoding;
mod last_byte_sync;
mod overlap;
mod reply;
mod request;
mod users;

pub(crate) use self::connections::{Connection, Connections};
pub(crate) use self::last_byte_sync::Departure;
pub(crate) use self::overlap::Evidence;
pub(crate) use self::reply::{NoResponse, Reading, Reply};
pub(crate) use self::request::{Expected, Jar, is_expected, size_of_headers};
pub use self::request::{Hook, Request};
pub(crate) use self::users::{Caller, Job, Message, Queue, Users};
