//! [`Outbox`]: what the requests of one VU share: its connections, and the requests that have yet to go to a meeting point.

use std::cell::RefCell;

use crate::http::{Connections, Job};

#[derive(Default)]
pub(crate) struct Outbox {
    pub(crate) vu_id: usize,
    pub(crate) connections: RefCell<Connections>,
    /// Each with the value of its tag `together`. They stay here until the VU waits, so that all requests of a batch or of
    /// `Promise.all` arrive at the meeting point at once.
    pub(crate) held: RefCell<Vec<(String, Job)>>,
}
