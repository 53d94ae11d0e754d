//! Range-checked integers for request fields.
//!
//! A client may send `1.5`, `"1"`, `null`, `-1` or `10³⁰` where a quantity is expected. These types are
//! parsed from any JSON value, so that each such mistake gets an error that names the valid range.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Invalid;

/// Defines a `u32` newtype that holds only values in `$min..=$max`, where `$min` must be at least 1.
/// `$subject` names the value in the error message.
macro_rules! bounded {
    ($(#[$doc:meta])* $name:ident: $min:tt ..= $max:tt, $subject:literal) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, utoipa::ToSchema)]
        #[serde(try_from = "Value")]
        #[schema(value_type = u32, minimum = $min, maximum = $max)]
        pub struct $name(u32);

        impl $name {
            /// The largest value.
            pub const MAX: u32 = $max;

            /// Returns the number.
            pub fn get(self) -> u32 {
                self.0
            }
        }

        impl TryFrom<u64> for $name {
            type Error = Invalid;
            fn try_from(number: u64) -> Result<Self, Invalid> {
                const MESSAGE: &str = concat!($subject, " must be a whole number from ", $min, " to ", $max);
                match u32::try_from(number) {
                    Ok(number) if ($min..=$max).contains(&number) => Ok(Self(number)),
                    _ => Err(Invalid::expected(MESSAGE)),
                }
            }
        }

        impl TryFrom<Value> for $name {
            type Error = Invalid;
            fn try_from(value: Value) -> Result<Self, Invalid> {
                // Map anything that is not a `u64` to 0, which every range rejects with its usual message.
                Self::try_from(value.as_u64().unwrap_or(0)).map_err(|error| explain_notation(error, &value))
            }
        }
    };
}

/// Adds the cause if `value` can look like a valid number, as `"2"` and `2.0` do.
fn explain_notation(error: Invalid, value: &Value) -> Invalid {
    let is_plausible = |number: f64| (1.0..=u32::MAX.into()).contains(&number);
    let cause = match value {
        Value::String(text) if text.trim().parse().is_ok_and(is_plausible) => {
            "not a string: send it without quotes"
        }
        Value::String(_) => "not a string",
        _ if value.is_f64() && value.as_f64().is_some_and(is_plausible) => {
            "without a decimal point or exponent"
        }
        _ => return error,
    };
    Invalid::expected(format!("{error}, {cause}"))
}

bounded!(
    /// The number of tickets in one cart item.
    Quantity: 1..=10, "a quantity"
);
bounded!(
    /// The number of seats at an event.
    Capacity: 1..=1_000_000, "a capacity"
);
bounded!(
    /// The most tickets that one buyer may have for an event, including held seats.
    MaxPerBuyer: 1..=1_000_000, "max_per_buyer"
);
bounded!(
    /// The duration of a hold in milliseconds: up to ten minutes.
    HoldTtlMs: 1..=600_000, "ttl_ms"
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_in_the_wrong_notation_gets_that_as_its_cause() {
        for (json, ending) in [
            ("\"2\"", "without quotes"),
            ("2.0", "or exponent"),
            ("\"two\"", "not a string"),
            ("11", "from 1 to 10"),
            ("-0", "from 1 to 10"),
        ] {
            let value: Value = json.parse().expect(json);
            let error = Quantity::try_from(value).expect_err(json).to_string();
            assert!(error.ends_with(ending), "{json}: {error}");
        }
    }

    #[test]
    fn a_quantity_is_a_whole_number_from_1_to_10() {
        for good in ["1", "10"] {
            assert!(serde_json::from_str::<Quantity>(good).is_ok(), "{good}");
        }

        let two_to_the_63 = (1_u64 << 63).to_string();
        let ten_to_the_30 = format!("1{}", "0".repeat(30));
        for bad in ["0", "-1", "11", "1.5", "\"1\"", "null", "2147483648", &two_to_the_63, &ten_to_the_30] {
            let error = serde_json::from_str::<Quantity>(bad).expect_err(bad).to_string();
            assert!(error.contains("from 1 to 10"), "{bad}: {error}");
        }
    }
}
