//! Measures whether the machine has stalled, as a shared, swapping or overloaded one does.
//!
//! After a stall, a correct shop may hold an election, or return 503. A shop that hangs looks the same, so a
//! test needs evidence that does not come from the shop.
//!
//! A watchdog thread repeats a *probe*, which needs what a lock cluster member needs to respond to its
//! leader: a timer, CPU time and a disk write. A late probe indicates a stall.

use std::fs::File;
use std::io::Write as _;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::skip::announce;

const PROBE_EVERY: Duration = Duration::from_millis(100);
/// How many times a probe yields the CPU. The scheduler favours a thread that has slept, so the first time
/// slice comes quickly even while the shop's threads starve.
const YIELDS: u32 = 10;
/// A longer gap between two probes is a stall. It is half the election timeout, because a response to the
/// leader can wait for two writes.
const GAP_MAX: Duration = Duration::from_millis(500);
/// How long the shop may need to recover from a stall: two elections, and then a health check.
const RECOVERY: Duration = Duration::from_secs(5);

static PROBES: LazyLock<Arc<Mutex<Probes>>> = LazyLock::new(start_probing);

/// Detects whether a machine stall may have affected the test since [`StallWatch::start`].
pub struct StallWatch {
    since: Instant,
    stalled_before: Duration,
    probes: Arc<Mutex<Probes>>,
}

impl StallWatch {
    /// Starts watching.
    pub fn start() -> Self {
        Self::reading(Arc::clone(&PROBES))
    }

    fn reading(probes: Arc<Mutex<Probes>>) -> Self {
        let since = Instant::now();
        let stalled_before = probes.lock().stalled_until(since);
        Self { since, stalled_before, probes }
    }

    /// Returns the sum of all stalls since the start. A short stall does not explain a long wait.
    pub fn stalled_for(&self) -> Duration {
        self.probes.lock().stalled_until(Instant::now()).saturating_sub(self.stalled_before)
    }

    /// Whether there was a stall since the start, or so shortly before it that the shop had not recovered.
    pub fn has_seen_a_stall(&self) -> bool {
        self.last_stall().is_some()
    }

    /// Like [`Self::has_seen_a_stall`], for deciding on a retry. Prints the `failure` and the decision.
    pub fn excuses(&self, failure: &str) -> bool {
        let stall = self.last_stall();
        match stall {
            // This crate's own tests only simulate stalls.
            Some(_) if cfg!(test) => {}
            Some(length) => announce("REPEATED", &format!("after a stall of {length:.1?}: {failure}")),
            None => eprintln!("not repeated, because the machine has not stalled: {failure}"),
        }
        stall.is_some()
    }

    fn last_stall(&self) -> Option<Duration> {
        self.probes.lock().stall_between(self.since, Instant::now())
    }

    pub(crate) fn restart(&mut self) {
        *self = Self::reading(Arc::clone(&self.probes));
    }
}

/// Returns what `scenario` has observed in its first run without a stall.
#[deprecated(since = "0.9.0", note = "use `repeat_until`, which keeps a good result despite a stall")]
pub async fn without_stall<T>(mut scenario: impl AsyncFnMut() -> T) -> T {
    crate::eventually(crate::DEADLINE, "a run without a stall of the machine", async || {
        let watch = StallWatch::start();
        let observed = scenario().await;
        if watch.excuses("the result may be disturbed") { None } else { Some(observed) }
    })
    .await
}

/// Starts the watchdog, so that the first [`StallWatch`] also knows of a stall just before its start.
pub(crate) fn measure() {
    LazyLock::force(&PROBES);
}

/// What the probes have found so far.
struct Probes {
    last_ended: Instant,
    last_stall: Option<Stall>,
    stalled_in_all: Duration,
}

#[derive(Clone, Copy)]
struct Stall {
    ended: Instant,
    length: Duration,
}

impl Probes {
    fn new(began: Instant) -> Self {
        Self { last_ended: began, last_stall: None, stalled_in_all: Duration::ZERO }
    }

    fn record(&mut self, ended: Instant) {
        if let Some(stall) = self.overdue(ended) {
            self.last_stall = Some(stall);
            self.stalled_in_all += stall.length;
        }
        self.last_ended = ended;
    }

    /// An overdue probe counts at once: after a stall, the test may wake up before the probe does.
    fn overdue(&self, now: Instant) -> Option<Stall> {
        let gap = now.saturating_duration_since(self.last_ended);
        (gap > GAP_MAX).then_some(Stall { ended: now, length: gap })
    }

    fn stalled_until(&self, now: Instant) -> Duration {
        self.stalled_in_all + self.overdue(now).map_or(Duration::ZERO, |stall| stall.length)
    }

    fn stall_between(&self, since: Instant, now: Instant) -> Option<Duration> {
        let stall = self.overdue(now).or(self.last_stall)?;
        (stall.ended + RECOVERY >= since).then_some(stall.length)
    }
}

/// Spawns the watchdog, which runs until the process ends. It is a thread so that a busy runtime cannot delay
/// it.
fn start_probing() -> Arc<Mutex<Probes>> {
    let probes = Arc::new(Mutex::new(Probes::new(Instant::now())));
    let results = Arc::clone(&probes);
    // The tests keep their data in the same temporary folder.
    let mut file = tempfile::tempfile().expect("a temporary file");
    std::thread::spawn(move || {
        loop {
            probe(&mut file);
            results.lock().record(Instant::now());
        }
    });
    probes
}

fn probe(file: &mut File) {
    std::thread::sleep(PROBE_EVERY);
    for _ in 0..YIELDS {
        std::thread::yield_now();
    }
    // An error must not end the thread, because missing probes would look like an endless stall.
    _ = file.write_all(b".");
    _ = file.sync_data();
}

#[cfg(test)]
impl StallWatch {
    /// A watch that always finds a stall of this length, or never finds one, whatever the machine does.
    pub(crate) fn finding(length: Option<Duration>) -> Self {
        let ended = Instant::now() + Duration::from_secs(3600);
        let probes =
            Probes { last_stall: length.map(|length| Stall { ended, length }), ..Probes::new(ended) };
        Self::reading(Arc::new(Mutex::new(probes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the stall that a watch finds. All times are in milliseconds since the first probe began.
    fn stall_ms(probes_ended: impl IntoIterator<Item = u64>, since: u64, now: u64) -> Option<u128> {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let mut probes = Probes::new(began);
        for ended in probes_ended {
            probes.record(at(ended));
        }
        probes.stall_between(at(since), at(now)).map(|length| length.as_millis())
    }

    #[test]
    fn a_long_wait_is_not_a_stall_if_the_probes_are_on_time() {
        for gap in 100..=500 {
            assert_eq!(stall_ms((0..=30_000).step_by(gap), 0, 30_000), None, "{gap}");
        }
    }

    #[test]
    fn a_late_probe_is_a_stall_even_before_it_has_ended() {
        for gap in 501..3_000 {
            assert_eq!(stall_ms([gap, gap + 100], 0, gap + 150), Some(gap.into()));
            assert_eq!(stall_ms([], 0, gap), Some(gap.into()));
        }
    }

    #[test]
    fn an_earlier_stall_counts_only_until_the_shop_has_recovered() {
        let probes = || (2_000..=9_000).step_by(100);
        assert_eq!(stall_ms(probes(), 7_000, 9_000), Some(2_000));
        assert_eq!(stall_ms(probes(), 7_001, 9_000), None);
    }

    #[test]
    fn only_late_probes_add_to_the_sum_of_the_stalls() {
        let began = Instant::now();
        let at = |ms| began + Duration::from_millis(ms);
        let mut probes = Probes::new(began);
        for ended in [400, 1_000, 1_100, 3_100] {
            probes.record(at(ended));
        }
        assert_eq!(probes.stalled_until(at(3_200)).as_millis(), 2_600);
        assert_eq!(probes.stalled_until(at(4_100)).as_millis(), 3_600);
    }

    #[tokio::test]
    async fn the_probes_continue() {
        for _ in 0..2 {
            let before = PROBES.lock().last_ended;
            let has_continued = async || (PROBES.lock().last_ended > before).then_some(());
            crate::eventually(crate::DEADLINE, "another probe", has_continued).await;
        }
    }
}
