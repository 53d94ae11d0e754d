//! [`Timestamp`]: a point in time, in the formats that the shop stores and sends.
//!
//! | where | example |
//! |---|---|
//! | JSON | `2026-03-01T12:00:00.250Z` |
//! | SQLite | `2026-03-01T12:00:00.250+00:00` |
//! | text for people | `2026-03-01 12:00:00.250 UTC` |
//!
//! The fraction has 0, 3, 6 or 9 digits. SQLite compares times as text, so its format must never change: a
//! new row would differ from an old one with the same time. The types of the crate `time` have other formats.

#[cfg(feature = "sqlx")]
mod column;

use std::fmt;
use std::ops::{Add, Sub};
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, SignedDuration, UtcDateTime};

/// A point in time. Arithmetic saturates at the years -9999 and 9999.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(UtcDateTime);

impl Timestamp {
    /// The start of 1970.
    pub const UNIX_EPOCH: Self = Self(UtcDateTime::UNIX_EPOCH);

    /// Reads the wall clock.
    pub fn now() -> Self {
        Self(UtcDateTime::now())
    }

    /// Drops the fraction of the second.
    #[must_use]
    pub fn truncate_to_second(self) -> Self {
        Self(self.0.truncate_to_second())
    }

    /// Drops the digits after the milliseconds.
    #[must_use]
    pub fn truncate_to_millisecond(self) -> Self {
        Self(self.0.truncate_to_millisecond())
    }

    /// Drops the digits after the microseconds, which PostgreSQL does not store.
    #[must_use]
    pub fn truncate_to_microsecond(self) -> Self {
        Self(self.0.truncate_to_microsecond())
    }

    /// Returns the time that many microseconds after the start of 1970, if it is in range.
    pub fn from_unix_micros(micros: i64) -> Option<Self> {
        UtcDateTime::from_unix_timestamp_nanos(i128::from(micros) * 1000).ok().map(Self)
    }

    /// Returns the whole seconds since the start of 1970.
    pub fn unix_seconds(self) -> i64 {
        self.0.unix_timestamp()
    }

    /// Returns the whole milliseconds since the start of 1970.
    pub fn unix_millis(self) -> i64 {
        self.unix_seconds() * 1000 + i64::from(self.0.millisecond())
    }

    /// Returns the whole microseconds since the start of 1970.
    pub fn unix_micros(self) -> i64 {
        self.unix_seconds() * 1_000_000 + i64::from(self.0.microsecond())
    }

    /// Writes the date, `separator`, the time of day, and `zone`.
    fn format(self, separator: char, zone: &str) -> String {
        let (hour, minute, second, nanos) = self.0.as_hms_nano();
        let fraction = match nanos {
            0 => String::new(),
            _ if nanos.is_multiple_of(1_000_000) => format!(".{:03}", nanos / 1_000_000),
            _ if nanos.is_multiple_of(1000) => format!(".{:06}", nanos / 1000),
            _ => format!(".{nanos:09}"),
        };
        format!("{}{separator}{hour:02}:{minute:02}:{second:02}{fraction}{zone}", self.0.date())
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format(' ', " UTC"))
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format('T', "Z"))
    }
}

/// Parses RFC 3339, with any offset.
impl FromStr for Timestamp {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // `UtcDateTime::parse` panics if the offset moves the time out of range.
        OffsetDateTime::parse(text, &Rfc3339).map_err(|error| error.to_string())?.try_into()
    }
}

impl TryFrom<OffsetDateTime> for Timestamp {
    type Error = String;

    fn try_from(time: OffsetDateTime) -> Result<Self, String> {
        time.checked_to_utc().map(Self).ok_or_else(|| format!("the time {time} is out of range"))
    }
}

impl Serialize for Timestamp {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.format('T', "Z"))
    }
}

impl<'de> Deserialize<'de> for Timestamp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}

impl Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration.try_into().unwrap_or(SignedDuration::MAX)))
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(duration.try_into().unwrap_or(SignedDuration::MAX)))
    }
}

/// The difference is negative if the second time is later, as it can be with two machines' clocks.
impl Sub for Timestamp {
    type Output = SignedDuration;

    fn sub(self, other: Self) -> SignedDuration {
        self.0 - other.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_and_text_have_a_fraction_of_0_3_6_or_9_digits() {
        for fraction in ["", ".100", ".001", ".000010", ".123400", ".000000001", ".123456780"] {
            let json = format!("\"2026-03-01T02:03:04{fraction}Z\"");
            let time: Timestamp = serde_json::from_str(&json).unwrap();
            assert_eq!(serde_json::to_string(&time).unwrap(), json);
            assert_eq!(time.to_string(), format!("2026-03-01 02:03:04{fraction} UTC"));
        }
    }

    #[test]
    fn any_offset_is_read_and_a_missing_one_is_an_error() {
        for text in ["1970-01-01T00:00:01.5Z", "1970-01-01 00:00:01.500+00:00", "1969-12-31T19:00:01.5-05:00"]
        {
            assert_eq!(text.parse().ok(), Timestamp::from_unix_micros(1_500_000), "{text}");
        }
        for text in ["", "1970-01-01", "1970-01-01T00:00:01", "9999-12-31T23:59:59-01:00"] {
            assert!(text.parse::<Timestamp>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_huge_duration_does_not_panic() {
        let now = Timestamp::now();
        assert!(now - Duration::MAX < now && now < now + Duration::MAX);
    }
}
