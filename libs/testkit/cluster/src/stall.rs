//! Repeats a scenario during which the whole process stood still, as it does on a machine that swaps.
//!
//! Some rules depend on real time. For example, a client opens a second connection if the first one is silent
//! for a second. A test that counts connections therefore needs a run without such a pause.

use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use testkit_core::{DEADLINE, eventually};

const CHECK_EVERY: Duration = Duration::from_millis(100);
/// A thread that gets no turn for this long has stood still.
const STALL: Duration = Duration::from_secs(1);

/// Returns what `scenario` has observed in its first run without a stall. The caller then checks that result.
///
/// Only a measured stall causes another run. The result has no influence, and a panic fails the test.
pub async fn without_stall<T>(mut scenario: impl AsyncFnMut() -> T) -> T {
    eventually(DEADLINE, "a run without a stall of the machine", async || {
        let (running, ended) = channel();
        let began = Instant::now();
        let watcher = std::thread::spawn(move || longest_pause(began, &ended));
        let observed = scenario().await;
        drop(running);
        (watcher.join().expect("it only reads the clock") < STALL).then_some(observed)
    })
    .await
}

/// Reads the clock until the sender of `ended` is dropped. Returns the longest time between two readings.
fn longest_pause(mut last: Instant, ended: &Receiver<()>) -> Duration {
    let mut longest = Duration::ZERO;
    loop {
        let waited = ended.recv_timeout(CHECK_EVERY);
        let now = Instant::now();
        longest = longest.max(now - last);
        last = now;
        if waited == Err(RecvTimeoutError::Disconnected) {
            return longest;
        }
    }
}
