//! Recognises timestamps in the keys of a program that reads the real clock.
//!
//! Two purchases can read the clock in the same millisecond, but the judge cannot make two processes do so.
//! It looks for the current Unix time in their keys instead.

use std::time::Duration;

/// How far from now a number may be to count as a time. A random id is almost never so close.
const DISTANCE_SECONDS_MAX: u64 = 60;
/// The maximum number of fractional digits in a floating-point timestamp. Further digits have another source.
const FRACTION_DIGITS_MAX: usize = 7;

/// Common periods, in seconds, to which programs round the time.
const PERIODS: [u64; 14] = [1, 2, 3, 5, 10, 15, 20, 30, 60, 300, 600, 900, 1_800, 3_600];
const DAY_SECONDS: u64 = 86_400;

/// Returns whether a name contains roughly the current Unix time, in seconds, or divided by or rounded to a
/// common period.
pub(super) fn contains_timestamp(name: &str, now: Duration) -> bool {
    let is_now = |number: u64| {
        let is_near = |period| number.saturating_mul(period).abs_diff(now.as_secs()) <= 2 * DAY_SECONDS;
        PERIODS.into_iter().chain([DAY_SECONDS]).any(is_near)
    };
    name.split(|letter: char| !letter.is_ascii_digit()).flat_map(str::parse).any(is_now)
}

/// Returns whether two keys would be equal if they were made at the same moment. `now` is the Unix time.
pub(super) fn differ_only_in_time(first: &str, second: &str, now: Duration) -> bool {
    around_time(first, now).is_some_and(|rest| around_time(second, now) == Some(rest))
}

/// Returns the text before and after the first timestamp in a key.
fn around_time(key: &str, now: Duration) -> Option<(&str, &str)> {
    let is_now = |seconds: u64| seconds.abs_diff(now.as_secs()) <= DISTANCE_SECONDS_MAX;
    let mut numbers = key.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let time = numbers.find(|number| match number.split_once('.') {
        Some((seconds, fraction)) => {
            fraction.len() <= FRACTION_DIGITS_MAX && seconds.parse().is_ok_and(is_now)
        }
        None => number.parse().is_ok_and(|whole: u64| is_now(whole) || is_now(whole / 1_000)),
    })?;
    key.split_once(time)
}
