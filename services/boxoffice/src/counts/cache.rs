//! [`Cache`]: limits the work that scrapes of `/metrics` can cause.
//!
//! Any client may scrape, and a count scans whole tables. So only one count runs at a time, followed by a
//! pause during which all scrapes get its cached result. A failed count has no result, but is also followed
//! by a pause.
//!
//! A slow count outlasts the scrape that started it, and its pause may end before the next scrape. So its
//! result is also served to a later scrape that times out waiting for the next count. A fast count's result
//! is not served stale: a shop that suddenly stops responding may be down.

use std::sync::Arc;
use std::time::Duration;

use service_kit::metrics::Sample;
use service_kit::peer::CallError;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

/// How long a scrape waits for a count. Under Docker Compose, Prometheus's scrape timeout is 5 seconds.
const SCRAPE_WAIT: Duration = Duration::from_secs(3);
pub(super) const COUNT_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum age of a stale result. It allows a scrape interval of five minutes, after which Prometheus
/// itself treats a value as absent.
const AGE_MAX: Duration = Duration::from_secs(6 * 60);
/// The pause is this many times as long as the count, within the next two limits.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The last result of one count. Clones share it.
#[derive(Clone)]
pub(super) struct Cache {
    /// Locked while the count runs.
    last: Arc<Mutex<Last>>,
    /// The last result, if it came too late for its scrape. It can be read while the next count runs.
    late: watch::Sender<Option<Counted>>,
    shutdown: CancellationToken,
}

struct Last {
    result: Option<Counted>,
    pause_ends: Instant,
}

#[derive(Clone)]
pub(super) struct Counted {
    pub(super) samples: Vec<Sample>,
    pub(super) began: Instant,
}

/// A future that runs one count. It is dropped unpolled on a cache hit.
pub(super) trait Count: Future<Output = Result<Vec<Sample>, CallError>> + Send + 'static {}
impl<F: Future<Output = Result<Vec<Sample>, CallError>> + Send + 'static> Count for F {}

impl Cache {
    pub(super) fn new(shutdown: CancellationToken) -> Self {
        let last = Last { result: None, pause_ends: Instant::now() };
        Self { last: Arc::new(Mutex::new(last)), late: watch::Sender::default(), shutdown }
    }

    /// Runs `count` if the pause is over, and returns the newest result. Returns `None` if the numbers are
    /// not known.
    pub(super) async fn get(&self, count: impl Count) -> Option<Counted> {
        let deadline = Instant::now() + SCRAPE_WAIT;
        match timeout_at(deadline, self.wait_for(count, deadline)).await {
            Ok(result) => result,
            Err(_) => self.late.borrow().clone().filter(|late| late.began.elapsed() <= AGE_MAX),
        }
    }

    async fn wait_for(&self, count: impl Count, deadline: Instant) -> Option<Counted> {
        let mut last = self.last.clone().lock_owned().await;
        if Instant::now() < last.pause_ends {
            return last.result.clone();
        }
        // The count has its own task. Otherwise a client that disconnects would end it, and no pause would
        // follow.
        let late = self.late.clone();
        let shutdown = self.shutdown.clone();
        let task = tokio::spawn(async move {
            *last = shutdown.run_until_cancelled(run(count)).await?;
            late.send_replace(last.result.clone().filter(|_| Instant::now() >= deadline));
            last.result.clone()
        });
        task.await.ok()?
    }
}

async fn run(count: impl Count) -> Last {
    let began = Instant::now();
    let mut result = None;
    match timeout(COUNT_TIMEOUT, count).await {
        Ok(Ok(samples)) => result = Some(Counted { samples, began }),
        Ok(Err(error)) => tracing::info!(%error, "some metrics are absent, because a count has failed"),
        Err(_) => {
            tracing::info!("some metrics are absent, because a count took longer than {COUNT_TIMEOUT:?}")
        }
    }
    let pause = (PAUSE_FACTOR * began.elapsed()).clamp(PAUSE_MIN, PAUSE_MAX);
    Last { result, pause_ends: Instant::now() + pause }
}

#[cfg(test)]
mod tests {
    use futures::future::{join_all, pending};
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Scrapes with a count that would return `value` after `takes`.
    async fn scrape(cache: &Cache, value: i64, takes: Duration) -> Option<i64> {
        let count = async move {
            sleep(takes).await;
            Ok(vec![Sample { name: "test", help: "", labels: Vec::new(), value }])
        };
        Some(cache.get(count).await?.samples[0].value)
    }

    #[tokio::test(start_paused = true)]
    async fn many_scrapes_share_one_count_until_its_pause_ends() {
        let cache = Cache::new(CancellationToken::new());
        assert_eq!(join_all((1..=20).map(|value| scrape(&cache, value, SECOND))).await, [Some(1); 20]);
        sleep(19 * SECOND).await;
        assert_eq!(scrape(&cache, 2, SECOND).await, Some(1));
        sleep(2 * SECOND).await;
        assert_eq!(scrape(&cache, 3, SECOND).await, Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_count_is_absent_and_continues_without_its_scrape() {
        let cache = Cache::new(CancellationToken::new());
        assert_eq!(scrape(&cache, 1, Duration::ZERO).await, Some(1));
        sleep(PAUSE_MIN).await;
        assert_eq!(scrape(&cache, 2, SCRAPE_WAIT + SECOND).await, None);
        assert_eq!(scrape(&cache, 3, Duration::ZERO).await, Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn infrequent_scrapes_get_the_result_of_the_previous_slow_count() {
        for (takes, every) in [(4, 60), (20, 60), (4, 300), (29, 300)] {
            let cache = Cache::new(CancellationToken::new());
            for (value, expected) in [(1, None), (2, Some(1)), (3, Some(2))] {
                assert_eq!(
                    scrape(&cache, value, takes * SECOND).await,
                    expected,
                    "{takes} s, every {every} s"
                );
                sleep(every * SECOND - SCRAPE_WAIT).await;
            }
            sleep(AGE_MAX - every * SECOND).await;
            assert_eq!(scrape(&cache, 4, takes * SECOND).await, None, "the result is too old");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_result_is_never_returned_after_a_count_has_failed() {
        for fails_after in [SECOND, 4 * SECOND, 2 * COUNT_TIMEOUT] {
            let cache = Cache::new(CancellationToken::new());
            scrape(&cache, 0, 4 * SECOND).await;
            sleep(60 * SECOND).await;
            let failing = async move {
                sleep(fails_after).await;
                Err(CallError::Unreachable { peer: "test", reason: String::new() })
            };
            assert_eq!(cache.get(failing).await.is_some(), fails_after > SCRAPE_WAIT);
            // One scrape during the pause, and one that starts a slow count.
            for wait in [fails_after.min(COUNT_TIMEOUT), PAUSE_MAX] {
                sleep(wait).await;
                assert_eq!(scrape(&cache, 1, 4 * SECOND).await, None, "{fails_after:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_count_that_never_ends_removes_the_old_result_and_is_followed_by_a_pause() {
        let cache = Cache::new(CancellationToken::new());
        assert_eq!(scrape(&cache, 1, Duration::ZERO).await, Some(1));
        sleep(PAUSE_MIN).await;
        assert!(cache.get(pending()).await.is_none());
        sleep(COUNT_TIMEOUT).await;
        assert_eq!(scrape(&cache, 2, Duration::ZERO).await, None);
        sleep(PAUSE_MAX).await;
        assert_eq!(scrape(&cache, 3, Duration::ZERO).await, Some(3));
    }
}
