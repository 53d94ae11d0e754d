//! Which pages are open, so that the faults, the scene and the poll of a closed page can be ended.
//!
//! A page chooses a random name. It sends the name with its stream, and with each request that starts
//! something. The stream is the only sign of life that also ends if the browser crashes, and that continues
//! in a background tab.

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

/// The page that has started something.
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

/// The names of the open streams.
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

    /// Whether the owner has been closed for a while. Call it regularly: it notes when the page was last
    /// seen.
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
