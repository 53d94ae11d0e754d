//! Measures whether the machine has stalled, as a shared, swapping or overloaded one does.
//!
//! After a stall, a correct shop may hold an election, or return 503. A shop that hangs looks the same, so a
//! test needs evidence that does not come from the shop.
//!
//! A watchdog thread repeats a *probe*, which waits for a timer, CPU time and a disk write. A lock cluster
//! member needs the same three to respond to its leader, so a late probe indicates a stall.

use std::fs::File;
use std::io::Write as _;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::skip::announce;

/// How long the watchdog sleeps at the start of each probe.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// How many times a probe yields the CPU. The scheduler favours a thread that has slept, so the first time
/// slice comes quickly even while the shop's threads starve.
const YIELDS_PER_PROBE: u32 = 10;
/// A longer gap between two probes is a stall. It is half the election timeout, because a response to the
/// leader can wait for two writes.
const PROBE_GAP_MAX: Duration = Duration::from_millis(500);
/// How long the shop may need to recover from a stall: two elections, and then a health check.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The watchdog's results, shared by all tests in this process. The first access starts the watchdog.
static PROBES: LazyLock<Arc<Mutex<Probes>>> = LazyLock::new(spawn_watchdog);

/// Detects whether a machine stall may have affected the test since [`StallWatch::start`].
pub struct StallWatch {
    since: Instant,
    /// The process's total stall time at `since`.
    stall_time_at_start: Duration,
    probes: Arc<Mutex<Probes>>,
}

impl StallWatch {
    /// Starts watching.
    pub fn start() -> Self {
        Self::from_probes(Arc::clone(&PROBES))
    }

    fn from_probes(probes: Arc<Mutex<Probes>>) -> Self {
        let since = Instant::now();
        let stall_time_at_start = probes.lock().stall_time_until(since);
        Self { since, stall_time_at_start, probes }
    }

    /// Returns the total stall time since the start, so that a test can check whether stalls account for a
    /// long wait.
    pub fn stalled_for(&self) -> Duration {
        let stall_time = self.probes.lock().stall_time_until(Instant::now());
        stall_time.saturating_sub(self.stall_time_at_start)
    }

    /// Whether there was a stall since the start, or so shortly before it that the shop had not recovered.
    pub fn has_seen_a_stall(&self) -> bool {
        self.last_stall().is_some()
    }

    /// Like [`Self::has_seen_a_stall`], for deciding on a retry. Prints the `failure` and the decision.
    pub fn excuses(&self, failure: &str) -> bool {
        let stall = self.last_stall();
        match stall {
            // This crate's own tests only simulate stalls, so they must not report them.
            Some(_) if cfg!(test) => {}
            Some(length) => announce("REPEATED", &format!("after a stall of {length:.1?}: {failure}")),
            None => eprintln!("not repeated, because the machine has not stalled: {failure}"),
        }
        stall.is_some()
    }

    fn last_stall(&self) -> Option<Duration> {
        self.probes.lock().stall_between(self.since, Instant::now())
    }

    /// Moves the start of the watched period to now.
    pub(crate) fn restart(&mut self) {
        *self = Self::from_probes(Arc::clone(&self.probes));
    }
}

/// Starts the watchdog, so that the first [`StallWatch`] also knows of a stall just before its start.
pub(crate) fn start_watchdog() {
    LazyLock::force(&PROBES);
}

/// What the probes have found so far.
struct Probes {
    last_probe_end: Instant,
    last_stall: Option<Stall>,
    total_stall_time: Duration,
}

/// A gap of more than [`PROBE_GAP_MAX`] between the ends of two probes.
#[derive(Clone, Copy)]
struct Stall {
    ended: Instant,
    length: Duration,
}

impl Probes {
    fn new(start: Instant) -> Self {
        Self { last_probe_end: start, last_stall: None, total_stall_time: Duration::ZERO }
    }

    /// Records the end of a probe, and a stall if the probe was late.
    fn record(&mut self, ended: Instant) {
        if let Some(stall) = self.ongoing_stall(ended) {
            self.last_stall = Some(stall);
            self.total_stall_time += stall.length;
        }
        self.last_probe_end = ended;
    }

    /// Returns the stall up to `now`, if the current probe is overdue. It counts before the probe has ended,
    /// because after a stall the test may wake up before the watchdog does.
    fn ongoing_stall(&self, now: Instant) -> Option<Stall> {
        let gap = now.saturating_duration_since(self.last_probe_end);
        (gap > PROBE_GAP_MAX).then_some(Stall { ended: now, length: gap })
    }

    /// Returns the total length of all stalls, including an ongoing one.
    fn stall_time_until(&self, now: Instant) -> Duration {
        self.total_stall_time + self.ongoing_stall(now).map_or(Duration::ZERO, |stall| stall.length)
    }

    /// Returns the length of the latest stall, unless the shop had time to recover from it before `since`.
    fn stall_between(&self, since: Instant, now: Instant) -> Option<Duration> {
        let stall = self.ongoing_stall(now).or(self.last_stall)?;
        let recovered_at = stall.ended + RECOVERY_TIME;
        (recovered_at >= since).then_some(stall.length)
    }
}

/// Spawns the watchdog, which runs until the process ends. It is a thread so that a busy runtime cannot delay
/// it.
fn spawn_watchdog() -> Arc<Mutex<Probes>> {
    let probes = Arc::new(Mutex::new(Probes::new(Instant::now())));
    let watchdog_probes = Arc::clone(&probes);
    // The file is in the temporary folder, like the tests' data, so the probe measures the same disk.
    let mut file = tempfile::tempfile().expect("a temporary file");
    std::thread::spawn(move || {
        loop {
            probe(&mut file);
            watchdog_probes.lock().record(Instant::now());
        }
    });
    probes
}

/// Waits for a timer, then for the CPU, then for the disk.
fn probe(file: &mut File) {
    std::thread::sleep(PROBE_INTERVAL);
    for _ in 0..YIELDS_PER_PROBE {
        std::thread::yield_now();
    }
    // An error must not end the thread, because missing probes would look like an endless stall.
    _ = file.write_all(b".");
    _ = file.sync_data();
}

#[cfg(test)]
impl StallWatch {
    /// A watch that always finds a stall of this length, or never finds one, whatever the machine does.
    pub(crate) fn simulated(length: Option<Duration>) -> Self {
        // With these times far in the future, no probe is ever overdue and the stall is never too old.
        let ended = Instant::now() + Duration::from_secs(3600);
        let last_stall = length.map(|length| Stall { ended, length });
        let probes = Probes { last_stall, ..Probes::new(ended) };
        Self::from_probes(Arc::new(Mutex::new(probes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the length of the stall that a watch started at `since` finds at `now`. All times are in
    /// milliseconds since the first probe began.
    fn stall_ms(probe_ends: impl IntoIterator<Item = u64>, since: u64, now: u64) -> Option<u128> {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut probes = Probes::new(start);
        for ended in probe_ends {
            probes.record(at(ended));
        }
        probes.stall_between(at(since), at(now)).map(|length| length.as_millis())
    }

    #[test]
    fn a_long_wait_is_not_a_stall_if_the_probes_are_on_time() {
        // From `PROBE_INTERVAL` up to `PROBE_GAP_MAX`.
        for gap in 100..=500 {
            assert_eq!(stall_ms((0..=30_000).step_by(gap), 0, 30_000), None, "{gap}");
        }
    }

    #[test]
    fn a_late_probe_is_a_stall_even_before_it_has_ended() {
        for gap in 501..3_000 {
            // The late probe has ended, and the next one was on time.
            assert_eq!(stall_ms([gap, gap + 100], 0, gap + 150), Some(gap.into()));
            // The late probe is still running.
            assert_eq!(stall_ms([], 0, gap), Some(gap.into()));
        }
    }

    #[test]
    fn an_earlier_stall_counts_only_until_the_shop_has_recovered() {
        // Only the first probe is late. It ends at 2 s, so the 5 s of recovery end at 7 s.
        let probes = || (2_000..=9_000).step_by(100);
        assert_eq!(stall_ms(probes(), 7_000, 9_000), Some(2_000));
        assert_eq!(stall_ms(probes(), 7_001, 9_000), None);
    }

    #[test]
    fn only_late_probes_add_to_the_sum_of_the_stalls() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut probes = Probes::new(start);
        for ended in [400, 1_000, 1_100, 3_100] {
            probes.record(at(ended));
        }

        // The gaps are 400, 600, 100 and 2,000 ms, of which the second and the last are stalls.
        assert_eq!(probes.stall_time_until(at(3_200)).as_millis(), 2_600);
        // An overdue probe adds its 1,000 ms.
        assert_eq!(probes.stall_time_until(at(4_100)).as_millis(), 3_600);
    }

    #[tokio::test]
    async fn the_probes_continue() {
        for _ in 0..2 {
            let before = PROBES.lock().last_probe_end;
            let has_continued = async || (PROBES.lock().last_probe_end > before).then_some(());
            crate::eventually(crate::DEADLINE, "another probe", has_continued).await;
        }
    }
}
