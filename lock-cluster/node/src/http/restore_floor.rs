//! Chooses the token floor of a restore that names none (decision 0017).
//!
//! The floor is the Unix time in microseconds. A cluster grants far less than one token per microsecond, so
//! its tokens stay behind the clock, and each restore starts above all tokens that followed an earlier one.
//!
//! This is a member's only use of the wall clock. Sessions do not depend on it.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use lock_api::{Problem, Reason};

/// From 2025, because an earlier clock was never set, up to the integers that JavaScript reads exactly, which
/// last until 2255.
const FLOORS: Range<u64> = 1_735_689_600_000_000..1 << 53;

/// Returns the default floor. `highest_token` is the backup's last token, or the cluster's if that is higher.
pub(super) fn default_floor(highest_token: u64) -> Result<u64, Problem> {
    floor_at(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(), highest_token)
}

fn floor_at(unix_time: Duration, highest_token: u64) -> Result<u64, Problem> {
    let floor = u64::try_from(unix_time.as_micros()).unwrap_or(u64::MAX);
    let cause = if !FLOORS.contains(&floor) {
        "is wrong".to_owned()
    } else if floor <= highest_token {
        format!("is not above the token {highest_token}, which was already issued")
    } else {
        return Ok(floor);
    };
    let detail = format!(
        "nothing was restored: fencing tokens continue from the leader's clock, but its Unix time in \
         microseconds ({floor}) {cause}. Correct the clock, or pass --token-floor (token_floor in the API) \
         with a value above all tokens ever issued, including those since the backup and since any earlier \
         restore"
    );
    Err(Problem::new(Reason::InvalidRequest, detail))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_floor_is_the_time_unless_the_clock_is_wrong_or_behind_the_tokens() {
        const NOW: u64 = 1_800_000_000_000_000;
        let floor = |now, highest_token| floor_at(Duration::from_micros(now), highest_token);
        for (now, highest_token) in [(NOW, 0), (NOW, NOW - 1), ((1 << 53) - 1, NOW)] {
            assert_eq!(floor(now, highest_token).unwrap(), now);
        }
        for (now, highest_token) in [(NOW, NOW), (NOW, 1 << 61), (60_000_000, 0), (1 << 53, 0)] {
            assert!(floor(now, highest_token).unwrap_err().detail.contains("--token-floor"));
        }
    }
}
