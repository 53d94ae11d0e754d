//! The one setting from which a member derives its deadlines: the longest round trip to expect.
//!
//! A deadline that depends on latency is a constant chosen for the default, which [`Timing::scale`] raises in
//! proportion to the setting. These deadlines decide only how soon a failure is noticed. No safety guarantee
//! depends on them, so members with different settings are safe together.

use std::str::FromStr;
use std::time::Duration;

/// The default setting, which is enough for members on two continents.
const ROUND_TRIP_DEFAULT: Duration = Duration::from_millis(300);
/// The highest setting. With more, an election would take longer than clients wait.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(2);
/// The default plus a margin for processing time.
const ROUND_TRIP_SLOW: Duration = Duration::from_millis(350);
/// Enough for a round trip and two disk writes: one already in progress, and the request's own.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// How messages refer to the setting.
pub(crate) const ROUND_TRIP_FLAG: &str = "--max-round-trip (LOCK_NODE_MAX_ROUND_TRIP)";

/// The network and disk latency that a member tolerates.
///
/// The default allows 300 ms for a round trip between two members, and as much for a write to a
/// disk. With twice that value, it takes twice as long to replace a leader that has failed.
///
/// ```
/// use std::time::Duration;
///
/// let timing: lock_node::Timing = "600ms".parse()?;
/// assert_eq!(timing.max_round_trip(), Duration::from_millis(600));
/// # Ok::<(), anyhow::Error>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    max_round_trip: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self { max_round_trip: ROUND_TRIP_DEFAULT }
    }
}

impl Timing {
    /// Allows round trips and writes up to this time. Less than the default counts as the default,
    /// because a busy machine needs that time on any network.
    ///
    /// # Errors
    /// The time is longer than two seconds.
    pub fn new(max_round_trip: Duration) -> anyhow::Result<Self> {
        anyhow::ensure!(
            max_round_trip <= ROUND_TRIP_MAX,
            "the lock cluster supports round trips of at most {ROUND_TRIP_MAX:?}"
        );
        Ok(Self { max_round_trip: max_round_trip.max(ROUND_TRIP_DEFAULT) })
    }

    /// Returns the longest round trip to expect.
    pub fn max_round_trip(self) -> Duration {
        self.max_round_trip
    }

    /// Scales a deadline that was chosen for the default setting.
    pub(crate) fn scale(self, deadline: Duration) -> Duration {
        let factor = self.max_round_trip.div_duration_f64(ROUND_TRIP_DEFAULT);
        deadline.mul_f64(factor)
    }

    /// Returns the round trip above which a member is reported as slow, and is not made a voter.
    pub(crate) fn slow_round_trip(self) -> Duration {
        self.scale(ROUND_TRIP_SLOW)
    }

    /// Returns how long a member waits for a silent leader, and for a vote.
    pub(crate) fn election_timeout(self) -> Duration {
        self.scale(ELECTION_TIMEOUT)
    }
}

/// Returns advice for an operator whose round trips or writes take this long.
pub(crate) fn advice(latency: Duration) -> String {
    if latency > ROUND_TRIP_MAX {
        format!("Reduce the latency: {ROUND_TRIP_FLAG} allows at most {ROUND_TRIP_MAX:?}")
    } else {
        format!("If this is usual, raise {ROUND_TRIP_FLAG} on all members")
    }
}

impl FromStr for Timing {
    type Err = anyhow::Error;

    /// Parses the longest round trip, such as `600ms`. An empty string means the default: Compose passes that
    /// for a variable that is not set.
    fn from_str(text: &str) -> anyhow::Result<Self> {
        let text = text.trim();
        if text.is_empty() {
            return Ok(Self::default());
        }
        let max_round_trip = kit_text::input::duration(text).map_err(anyhow::Error::msg)?;
        Self::new(max_round_trip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_grow_with_the_setting_and_never_shrink() {
        // (setting, election timeout in ms)
        let cases = [("", 1_000), ("5ms", 1_000), ("300ms", 1_000), (" 600 ms", 2_000), ("1.5s", 5_000)];
        for (text, expected_ms) in cases {
            let timing: Timing = text.parse().unwrap();
            assert_eq!(timing.election_timeout().as_millis(), expected_ms, "{text:?}");
        }
    }

    #[test]
    fn a_time_without_a_unit_or_above_the_limit_is_refused() {
        for text in ["600", "far", "-1s", "2001ms", "300m"] {
            assert!(text.parse::<Timing>().is_err(), "{text:?}");
        }
    }
}
