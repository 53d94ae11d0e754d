//! Writes measured milliseconds into JSON, for `#[serde(serialize_with = …)]`.
//!
//! They are rounded to microseconds. Otherwise a reader gets times such as `27.729398999999997`.

use serde::Serializer;

const MICROS_PER_MS: f64 = 1000.0;

/// Serializes milliseconds with at most three decimals.
pub fn rounded<S: Serializer>(ms: &f64, serializer: S) -> Result<S::Ok, S::Error> {
    let micros = (ms * MICROS_PER_MS).round();
    serializer.serialize_f64(micros / MICROS_PER_MS)
}

/// Like [`rounded`], for an optional field.
pub fn rounded_or_null<S: Serializer>(ms: &Option<f64>, serializer: S) -> Result<S::Ok, S::Error> {
    match ms {
        Some(ms) => rounded(ms, serializer),
        None => serializer.serialize_none(),
    }
}

#[cfg(test)]
mod tests {
    use crate::checkout::PurchaseTimings;

    #[test]
    fn the_times_of_a_purchase_have_at_most_three_decimals() {
        let timings = PurchaseTimings {
            total_ms: 40.0,
            lock_wait_ms: 27.729398999999997,
            section_ms: 0.0005001,
            payment_ms: 0.1 + 0.2,
            ..PurchaseTimings::default()
        };

        assert_eq!(
            serde_json::to_string(&timings).unwrap(),
            r#"{"total_ms":40.0,"lock_wait_ms":27.729,"section_ms":0.001,"payment_ms":0.3}"#
        );
    }
}
