//! [`Place`]: limits the purchases that an instance has begun.
//!
//! A purchase that waits for a slow card costs nothing, so an instance needs room for hundreds. But if
//! hundreds compete for a weak processor, their calls time out, and the retries leave no time for a sale.
//!
//! So each purchase first takes several places, and sets short timers. Once they are on time, the processor
//! is keeping up, and the purchase keeps only one place. A slow card or lock cannot delay a timer.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// The places of an instance.
pub(super) const PLACES: usize = 256;
/// The places that a purchase takes at first. The turns of one event must not fill all places.
pub(super) const TAKEN_AT_FIRST: u32 = 7;
/// So many timers of a millisecond run one after the other. A single one may be on time by luck.
const TIMERS: u32 = 4;
/// For all timers together.
const LATE_AFTER: Duration = Duration::from_millis(60);
const CHECK_AGAIN_AFTER: Duration = Duration::from_secs(2);

/// Dropping this frees all places of a purchase.
#[derive(Debug)]
pub(super) struct Place {
    _own: OwnedSemaphorePermit,
    _further: AbortOnDropHandle<()>,
}

impl Place {
    pub(super) async fn take(places: Arc<Semaphore>) -> Self {
        let mut further = places.acquire_many_owned(TAKEN_AT_FIRST).await.expect("it is never closed");
        let own = further.split(1).expect("there are several");
        let release_further = tokio::spawn(async move {
            while are_timers_late().await {
                sleep(CHECK_AGAIN_AFTER).await;
            }
            drop(further);
        });
        Self { _own: own, _further: AbortOnDropHandle::new(release_further) }
    }
}

async fn are_timers_late() -> bool {
    let began = Instant::now();
    for _ in 0..TIMERS {
        sleep(Duration::from_millis(1)).await;
    }
    began.elapsed() > LATE_AFTER
}
