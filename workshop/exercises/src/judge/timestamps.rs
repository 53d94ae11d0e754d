//! Recognises timestamps in the idempotency keys of a learner's program that reads the real clock.
//!
//! Two purchases can read the clock in the same millisecond, but the judge cannot make two processes do so.
//! It looks for the current Unix time in their keys instead.

use std::time::Duration;

/// How far from now a number may be to count as a time. A random id is almost never so close.
const DISTANCE_SECONDS_MAX: u64 = 60;
/// The fractional digits of a Unix time in an `f64`. More digits mean that the program appended something.
const FRACTION_DIGITS_MAX: usize = 7;

/// Common periods, in seconds, to which programs round the time.
const PERIODS_SECONDS: [u64; 14] = [1, 2, 3, 5, 10, 15, 20, 30, 60, 300, 600, 900, 1_800, 3_600];
const DAY_SECONDS: u64 = 86_400;
/// Like [`DISTANCE_SECONDS_MAX`], for a time that may have been rounded to as much as a day.
const ROUNDED_DISTANCE_SECONDS_MAX: u64 = 2 * DAY_SECONDS;

/// Returns whether a name contains roughly the current Unix time, counted in seconds or in another common
/// period, as in `pay-{now / 60}`.
pub(super) fn contains_timestamp(name: &str, now: Duration) -> bool {
    let is_now = |number: u64| {
        let is_near =
            |period| number.saturating_mul(period).abs_diff(now.as_secs()) <= ROUNDED_DISTANCE_SECONDS_MAX;
        PERIODS_SECONDS.into_iter().chain([DAY_SECONDS]).any(is_near)
    };
    name.split(|c: char| !c.is_ascii_digit()).flat_map(str::parse).any(is_now)
}

/// Returns whether two keys would be equal if they were made at the same moment. `now` is the Unix time.
pub(super) fn differ_only_in_time(first: &str, second: &str, now: Duration) -> bool {
    let Some(first_parts) = split_at_timestamp(first, now) else { return false };
    split_at_timestamp(second, now) == Some(first_parts)
}

/// Returns the text before and after the first timestamp in a key.
fn split_at_timestamp(key: &str, now: Duration) -> Option<(&str, &str)> {
    let is_now = |seconds: u64| seconds.abs_diff(now.as_secs()) <= DISTANCE_SECONDS_MAX;
    let mut numbers = key.split(|c: char| !c.is_ascii_digit() && c != '.');
    let time = numbers.find(|number| match number.split_once('.') {
        Some((seconds, fraction)) => {
            fraction.len() <= FRACTION_DIGITS_MAX && seconds.parse().is_ok_and(is_now)
        }
        // An integer may count seconds or milliseconds.
        None => number.parse().is_ok_and(|integer: u64| is_now(integer) || is_now(integer / 1_000)),
    })?;
    key.split_once(time)
}
