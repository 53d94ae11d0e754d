//! Tracks the open pages (browser tabs), so that a closed page's faults, scene and poll can be ended.
//!
//! A page chooses a random id, and sends it with its event stream and with each request that starts
//! something. The stream serves as the liveness signal, because it closes when the browser crashes but stays
//! open in a background tab.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Deserialize;
use utoipa::IntoParams;

/// How long a page may be without a stream. A browser reconnects after three seconds.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// The query of a request that starts something for a page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ForPage {
    /// A page's id. The request is undone once that page has had no open `GET /v1/stream` for 5 seconds.
    /// Empty for none.
    #[param(example = "")]
    page: Option<String>,
}

impl ForPage {
    /// Returns the page that the request names, if any.
    pub(crate) fn owner(self) -> Option<Owner> {
        let page = self.page.filter(|page| !page.is_empty())?;
        Some(Owner { page, seen_at: Instant::now() })
    }
}

/// The page that started a fault, scene or poll.
#[derive(Debug)]
pub(crate) struct Owner {
    page: String,
    /// When the page made its request, or was last seen with an open stream.
    seen_at: Instant,
}

impl Owner {
    pub(crate) fn is_same_page(&self, other: &Self) -> bool {
        self.page == other.page
    }
}

/// The open pages.
#[derive(Debug, Default)]
pub(crate) struct Pages {
    /// The page id of each stream. The stream holds the strong reference, and drops it when it ends.
    streams: Mutex<Vec<Weak<str>>>,
}

impl Pages {
    /// Counts a page as open until the result is dropped.
    pub(crate) fn open(&self, page: String) -> Arc<str> {
        let page = Arc::from(page);
        let mut streams = self.streams.lock();
        streams.retain(|stream| stream.strong_count() > 0);
        streams.push(Arc::downgrade(&page));
        page
    }

    /// Whether the owner has had no stream for longer than [`GRACE_PERIOD`]. Call it regularly, because it
    /// also records when the page was last seen.
    pub(crate) fn has_left(&self, owner: &mut Owner, now: Instant) -> bool {
        let has_stream =
            self.streams.lock().iter().filter_map(Weak::upgrade).any(|page| *page == *owner.page);
        if has_stream {
            owner.seen_at = now;
        }
        now.saturating_duration_since(owner.seen_at) > GRACE_PERIOD
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_left_when_its_stream_has_been_closed_for_longer_than_a_reload_takes() {
        let pages = Pages::default();
        let start = Instant::now();
        let mut owner = Owner { page: "stage".to_owned(), seen_at: start };
        let stream = pages.open("stage".to_owned());
        let _other_stream = pages.open("other".to_owned());
        assert!(!pages.has_left(&mut owner, start + 10 * GRACE_PERIOD));

        // The grace period counts from the check above, which last saw the stream.
        drop(stream);
        assert!(!pages.has_left(&mut owner, start + 11 * GRACE_PERIOD));
        assert!(pages.has_left(&mut owner, start + 12 * GRACE_PERIOD));
    }
}
