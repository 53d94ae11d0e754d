//! [`Outbox`]: the HTTP state of one virtual user (VU): its connections, and the requests that it has not yet
//! submitted to a meeting point. There, requests tagged `together` wait for those of the other VUs.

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
    pub(crate) bytes: Cell<ByteCounts>,
    last_url: RefCell<Option<Url>>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct ByteCounts {
    pub(crate) sent: usize,
    pub(crate) received: usize,
}

impl Outbox {
    pub(crate) fn new(vu_id: usize) -> Self {
        Self { vu_id, ..Self::default() }
    }

    /// Parses a URL. The last result is cached, because many scripts repeat one request.
    pub(crate) fn parse_url(&self, text: &str) -> Result<Url, String> {
        let mut last_url = self.last_url.borrow_mut();
        if let Some(url) = last_url.as_ref()
            && url.as_str() == text
        {
            return Ok(url.clone());
        }

        let url = Url::parse(text).map_err(|error| error.to_string())?;
        *last_url = Some(url.clone());
        Ok(url)
    }
}
