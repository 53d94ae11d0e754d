//! [`Cache`]: limits the work that scrapes of `/metrics` can cause.
//!
//! Any client may scrape, and a *count*, the query behind a group of metrics, scans whole tables. So a cache
//! runs one count at a time, followed by a cooldown during which all scrapes get the cached result. A failed
//! count has no result, but is also followed by a cooldown.
//!
//! A slow count outlasts the scrape that started it, and its cooldown may end before the next scrape. So its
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
const STALE_AGE_MAX: Duration = Duration::from_mins(6);
/// The cooldown is this many times as long as the count, clamped to the limits below.
const COOLDOWN_FACTOR: u32 = 20;
const COOLDOWN_MIN: Duration = Duration::from_secs(1);
const COOLDOWN_MAX: Duration = Duration::from_secs(30);

/// The last result of one count. Clones share it.
#[derive(Clone)]
pub(super) struct Cache {
    /// Locked while the count runs.
    last_run: Arc<Mutex<LastRun>>,
    /// The last result, if it came too late for its scrape. It can be read while the next count runs.
    late_result: watch::Sender<Option<CountResult>>,
    shutdown: CancellationToken,
}

struct LastRun {
    /// `None` before the first count, and after a failed one.
    result: Option<CountResult>,
    cooldown_ends_at: Instant,
}

/// The metrics from one successful count.
#[derive(Clone)]
pub(super) struct CountResult {
    pub(super) samples: Vec<Sample>,
    pub(super) started_at: Instant,
}

/// A future that runs one count. It is dropped unpolled on a cache hit.
pub(super) trait Count: Future<Output = Result<Vec<Sample>, CallError>> + Send + 'static {}
impl<F: Future<Output = Result<Vec<Sample>, CallError>> + Send + 'static> Count for F {}

impl Cache {
    pub(super) fn new(shutdown: CancellationToken) -> Self {
        let last_run = LastRun { result: None, cooldown_ends_at: Instant::now() };
        Self { last_run: Arc::new(Mutex::new(last_run)), late_result: watch::Sender::default(), shutdown }
    }

    /// Runs `count` if the cooldown is over, and returns the newest result. Returns `None` if the numbers are
    /// not known.
    pub(super) async fn get(&self, count: impl Count) -> Option<CountResult> {
        let deadline = Instant::now() + SCRAPE_WAIT;
        match timeout_at(deadline, self.get_or_refresh(count, deadline)).await {
            Ok(result) => result,
            Err(_) => self
                .late_result
                .borrow()
                .clone()
                .filter(|result| result.started_at.elapsed() <= STALE_AGE_MAX),
        }
    }

    /// Waits for any running count, and starts `count` unless a cooldown is in effect. `deadline` is when the
    /// calling scrape gives up.
    async fn get_or_refresh(&self, count: impl Count, deadline: Instant) -> Option<CountResult> {
        let mut last_run = self.last_run.clone().lock_owned().await;
        if Instant::now() < last_run.cooldown_ends_at {
            return last_run.result.clone();
        }

        // The count has its own task. Otherwise a client that disconnects would end it, and no cooldown
        // would follow.
        let late_result = self.late_result.clone();
        let shutdown = self.shutdown.clone();
        let task = tokio::spawn(async move {
            *last_run = shutdown.run_until_cancelled(run_count(count)).await?;
            let is_late = Instant::now() >= deadline;
            late_result.send_replace(if is_late { last_run.result.clone() } else { None });
            last_run.result.clone()
        });
        task.await.ok()?
    }
}

/// Runs a count, and derives the cooldown from its duration.
async fn run_count(count: impl Count) -> LastRun {
    let started_at = Instant::now();
    let mut result = None;
    match timeout(COUNT_TIMEOUT, count).await {
        Ok(Ok(samples)) => result = Some(CountResult { samples, started_at }),
        Ok(Err(error)) => tracing::info!(%error, "some metrics are absent, because a count has failed"),
        Err(_) => {
            tracing::info!("some metrics are absent, because a count took longer than {COUNT_TIMEOUT:?}")
        }
    }

    let cooldown = (COOLDOWN_FACTOR * started_at.elapsed()).clamp(COOLDOWN_MIN, COOLDOWN_MAX);
    LastRun { result, cooldown_ends_at: Instant::now() + cooldown }
}

#[cfg(test)]
mod tests {
    use futures::future::{join_all, pending};
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    /// The duration of a count that outlasts [`SCRAPE_WAIT`].
    const SLOW: Duration = Duration::from_secs(4);

    /// Scrapes with a count that would return `value` after `duration`. Returns the value that was served.
    async fn scrape(cache: &Cache, value: i64, duration: Duration) -> Option<i64> {
        let count = async move {
            sleep(duration).await;
            Ok(vec![Sample { name: "test", help: "", labels: Vec::new(), value }])
        };
        Some(cache.get(count).await?.samples[0].value)
    }

    #[tokio::test(start_paused = true)]
    async fn many_scrapes_share_one_count_until_its_cooldown_ends() {
        let cache = Cache::new(CancellationToken::new());
        let scrapes = (1..=20).map(|value| scrape(&cache, value, SECOND));
        assert_eq!(join_all(scrapes).await, [Some(1); 20]);

        // The count took 1 second, so its cooldown lasts 20.
        sleep(19 * SECOND).await;
        assert_eq!(scrape(&cache, 2, SECOND).await, Some(1));

        sleep(2 * SECOND).await;
        assert_eq!(scrape(&cache, 3, SECOND).await, Some(3));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_count_is_absent_and_continues_without_its_scrape() {
        let cache = Cache::new(CancellationToken::new());
        assert_eq!(scrape(&cache, 1, Duration::ZERO).await, Some(1));
        sleep(COOLDOWN_MIN).await;

        // The first scrape gives up. The second waits for the same count, instead of starting its own.
        assert_eq!(scrape(&cache, 2, SCRAPE_WAIT + SECOND).await, None);
        assert_eq!(scrape(&cache, 3, Duration::ZERO).await, Some(2));
    }

    #[tokio::test(start_paused = true)]
    async fn infrequent_scrapes_get_the_result_of_the_previous_slow_count() {
        for (count_s, interval_s) in [(4, 60), (20, 60), (4, 300), (29, 300)] {
            let cache = Cache::new(CancellationToken::new());
            for (value, expected) in [(1, None), (2, Some(1)), (3, Some(2))] {
                assert_eq!(
                    scrape(&cache, value, count_s * SECOND).await,
                    expected,
                    "{count_s} s, every {interval_s} s"
                );
                sleep(interval_s * SECOND - SCRAPE_WAIT).await;
            }

            sleep(STALE_AGE_MAX - interval_s * SECOND).await;
            assert_eq!(scrape(&cache, 4, count_s * SECOND).await, None, "the result is too old");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_result_is_never_returned_after_a_count_has_failed() {
        for fails_after in [SECOND, SLOW, 2 * COUNT_TIMEOUT] {
            let cache = Cache::new(CancellationToken::new());
            scrape(&cache, 0, SLOW).await;
            sleep(60 * SECOND).await;

            // A scrape that times out before the count fails still gets the previous result.
            let failing = async move {
                sleep(fails_after).await;
                Err(CallError::Unreachable { peer: "test", reason: String::new() })
            };
            assert_eq!(cache.get(failing).await.is_some(), fails_after > SCRAPE_WAIT);

            // One scrape during the cooldown, and one that starts a slow count.
            for wait in [fails_after.min(COUNT_TIMEOUT), COOLDOWN_MAX] {
                sleep(wait).await;
                assert_eq!(scrape(&cache, 1, SLOW).await, None, "{fails_after:?}");
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_count_that_never_ends_removes_the_old_result_and_is_followed_by_a_cooldown() {
        let cache = Cache::new(CancellationToken::new());
        assert_eq!(scrape(&cache, 1, Duration::ZERO).await, Some(1));
        sleep(COOLDOWN_MIN).await;

        assert!(cache.get(pending()).await.is_none());

        // The count times out, and no other starts during its cooldown.
        sleep(COUNT_TIMEOUT).await;
        assert_eq!(scrape(&cache, 2, Duration::ZERO).await, None);

        sleep(COOLDOWN_MAX).await;
        assert_eq!(scrape(&cache, 3, Duration::ZERO).await, Some(3));
    }
}
