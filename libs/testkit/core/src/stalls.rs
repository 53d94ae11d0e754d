//! Notices that the whole test process has stood still, as it does on a shared or swapping machine.
//!
//! Some scenarios need a short lock session or transaction to stay alive. A stall ends it, so that the
//! scenario shows something else. A test may repeat such a scenario only with this evidence.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::{DEADLINE, eventually};

const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A longer time between two looks is a stall.
const GAP_MAX: Duration = Duration::from_secs(1);

/// Reads the clock in its own thread, which a busy runtime does not delay.
pub struct StallWatch {
    stop: Sender<()>,
    thread: JoinHandle<bool>,
}

impl StallWatch {
    /// Starts watching.
    pub fn start() -> Self {
        let (stop, stopped) = mpsc::channel();
        let mut looked_at = Instant::now();
        let thread = std::thread::spawn(move || {
            loop {
                let is_stopped = stopped.recv_timeout(LOOK_EVERY) != Err(RecvTimeoutError::Timeout);
                let now = Instant::now();
                let has_stalled = now - looked_at > GAP_MAX;
                if has_stalled || is_stopped {
                    return has_stalled;
                }
                looked_at = now;
            }
        });
        Self { stop, thread }
    }

    /// Stops watching. Returns whether there was a stall since the start.
    pub fn has_seen_a_stall(self) -> bool {
        drop(self.stop);
        self.thread.join().expect("it only reads the clock")
    }
}

/// Returns what `scenario` has observed in its first run without a stall. The caller then checks that result.
///
/// Only a measured stall causes another run. The result has no influence, and a panic fails the test.
pub async fn without_stall<T>(mut scenario: impl AsyncFnMut() -> T) -> T {
    eventually(DEADLINE, "a run without a stall of the machine", async || {
        let watch = StallWatch::start();
        let observed = scenario().await;
        if watch.has_seen_a_stall() { None } else { Some(observed) }
    })
    .await
}
