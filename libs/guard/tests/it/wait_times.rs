//! Tests the histogram `lock_wait_seconds`, which has one series per offered strategy that takes a lock.

use std::time::Duration;

use futures::FutureExt as _;
use guard::{ClientConfig, Guards};
use service_kit::metrics::Metrics;
use ticketing_types::Strategy;

#[tokio::test]
async fn each_wait_for_a_lock_is_counted_however_it_ends() {
    let guards = Guards::new(ClientConfig::default());
    let metrics = Metrics::new("test", "test-1");
    guards.register(&metrics);
    let metric_values = |name: &str| -> Vec<f64> {
        let text = metrics.encode();
        let lines = text.lines().filter(|line| line.starts_with(name));
        lines.filter_map(|line| line.rsplit(' ').next()?.parse().ok()).collect()
    };
    assert_eq!(metric_values("lock_wait_seconds_count"), [0.0], "only `process` can lock here");

    let names = ["event/1".to_owned()];
    let wait = Duration::from_millis(50);

    // A strategy without a lock is not counted.
    let _without_lock = guards.enter(Strategy::None, &names, wait).await.expect("free");

    // Three waits: the first gets the lock, the second times out, and the third is cancelled.
    let _held = guards.enter(Strategy::Process, &names, wait).await.expect("free");
    assert!(guards.enter(Strategy::Process, &names, wait).await.is_err());
    assert!(guards.enter(Strategy::Process, &names, Duration::from_secs(60)).now_or_never().is_none());

    assert_eq!(metric_values("lock_wait_seconds_count"), [3.0]);
    assert!(metric_values("lock_wait_seconds_sum")[0] >= wait.as_secs_f64());
}
