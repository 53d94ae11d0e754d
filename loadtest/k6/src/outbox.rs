//! [`Outbox`]: one VU's HTTP state: its connections, and the requests not yet submitted to a meeting point.

use std::cell::{Cell, RefCell};

use reqwest::Url;

use crate::http::{Connections, Job};

#[derive(Default)]
pub(crate) struct Outbox {
    pub(crate) vu_id: usize,
    pub(crate) connections: RefCell<Connections>,
    /// Pairs of `together` tag and request. They stay here until the VU waits, so that all requests of a
    /// batch or of `Promise.all` arrive at the meeting point at once.
    pub(crate) held: RefCell<Vec<(String, Job)>>,
    /// Bytes sent and received since they were last recorded.
    pub(crate) bytes: Cell<[usize; 2]>,
    last_url: RefCell<Option<Url>>,
}

impl Outbox {
    pub(crate) fn new(vu_id: usize) -> Self {
        Self { vu_id, ..Self::default() }
    }

    /// Parses a URL. The last result is cached, because many scripts repeat one request.
    pub(crate) fn parse_url(&self, text: &str) -> Result<Url, String> {
        let mut last = self.last_url.borrow_mut();
        match last.as_ref().filter(|url| url.as_str() == text) {
            Some(url) => Ok(url.clone()),
            None => Ok(last.insert(Url::parse(text).map_err(|error| error.to_string())?).clone()),
        }
    }
}
