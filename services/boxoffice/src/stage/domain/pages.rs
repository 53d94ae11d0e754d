//! Tracks the open pages (browser tabs), so that a closed page's faults, scene and poll can be ended.
//!
//! A page chooses a random id, and sends it with its event stream and with each request that starts
//! something. The stream is the only liveness signal that both ends if the browser crashes and continues in a
//! background tab.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use serde::Deserialize;
use utoipa::IntoParams;

/// How long a page may be without a stream. A browser reconnects after three seconds.
const GRACE: Duration = Duration::from_secs(5);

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
    pub(crate) fn owner(self) -> Option<Owner> {
        self.page.filter(|page| !page.is_empty()).map(|page| Owner { page, seen_at: Instant::now() })
    }
}

/// The page that started a fault, scene or poll.
#[derive(Debug)]
pub(crate) struct Owner {
    page: String,
    seen_at: Instant,
}

impl Owner {
    pub(crate) fn is_same_page(&self, other: &Self) -> bool {
        self.page == other.page
    }
}

/// The page id of each open stream.
#[derive(Debug, Default)]
pub(crate) struct Pages(Mutex<Vec<Weak<str>>>);

impl Pages {
    /// Counts a page as open until the result is dropped.
    pub(crate) fn open(&self, page: String) -> Arc<str> {
        let page = Arc::from(page);
        let mut streams = self.streams();
        streams.retain(|name| name.strong_count() > 0);
        streams.push(Arc::downgrade(&page));
        page
    }

    /// Whether the owner has had no stream for longer than [`GRACE`]. Call it regularly, because it also
    /// records when the page was last seen.
    pub(crate) fn has_left(&self, owner: &mut Owner, now: Instant) -> bool {
        if self.streams().iter().filter_map(Weak::upgrade).any(|page| *page == *owner.page) {
            owner.seen_at = now;
        }
        now.saturating_duration_since(owner.seen_at) > GRACE
    }

    fn streams(&self) -> MutexGuard<'_, Vec<Weak<str>>> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_left_when_its_stream_has_been_closed_for_longer_than_a_reload_takes() {
        let (pages, start) = (Pages::default(), Instant::now());
        let mut owner = Owner { page: "stage".to_owned(), seen_at: start };
        let (stage, _other) = (pages.open("stage".to_owned()), pages.open("other".to_owned()));
        assert!(!pages.has_left(&mut owner, start + 10 * GRACE));
        drop(stage);
        assert!(!pages.has_left(&mut owner, start + 11 * GRACE));
        assert!(pages.has_left(&mut owner, start + 12 * GRACE));
    }
}
