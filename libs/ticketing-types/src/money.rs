//! Money: an amount in minor units and an ISO 4217 currency. Amounts are integers, because floats lose cents
//! in rounding.
//!
//! A currency decides what a minor unit is: 100 make a euro, 1 makes a yen, 1000 make a Kuwaiti dinar. This
//! matters only for display and user input.

use std::fmt;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::Invalid;

/// A three-letter ISO 4217 currency code.
#[derive(Debug, Clone, Copy, Display, PartialEq, Eq, Hash, Serialize, Deserialize, utoipa::ToSchema)]
#[display("{}", self.code())]
#[serde(try_from = "String", into = "String")]
#[schema(value_type = String, example = "EUR", pattern = "^[A-Za-z]{3}$")]
pub struct Currency(iso_currency::Currency);

impl Currency {
    /// Accepts the codes that ISO 4217 lists, such as `EUR` or `eur`.
    pub fn parse(code: &str) -> Result<Self, Invalid> {
        iso_currency::Currency::from_code(&code.trim().to_ascii_uppercase())
            .map(Self)
            .ok_or_else(|| Invalid::expected("a currency must be a three-letter ISO 4217 code, such as EUR"))
    }

    /// Returns the three letters.
    pub fn code(self) -> &'static str {
        self.0.code()
    }

    /// Returns the number of decimal places: 2 for the euro. A currency without a minor unit, such as gold,
    /// has 0.
    pub fn minor_digits(self) -> u32 {
        self.0.exponent().map_or(0, u32::from)
    }

    /// Returns all currencies that [`Currency::parse`] accepts, in the order of their codes.
    pub fn all() -> impl Iterator<Item = Self> {
        // Try every code from AAA to ZZZ.
        let letters = || 'A'..='Z';
        let codes =
            letters().flat_map(move |a| letters().flat_map(move |b| letters().map(move |c| [a, b, c])));
        codes.filter_map(|code| iso_currency::Currency::from_code(&String::from_iter(code)).map(Self))
    }
}

impl TryFrom<String> for Currency {
    type Error = Invalid;
    fn try_from(code: String) -> Result<Self, Invalid> {
        Self::parse(&code)
    }
}

impl From<Currency> for String {
    fn from(currency: Currency) -> String {
        currency.code().to_owned()
    }
}

/// A non-negative amount, in a currency's minor units.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, utoipa::ToSchema)]
#[cfg_attr(feature = "sqlx", derive(sqlx::FromRow))]
#[serde(try_from = "RawMoney")]
#[schema(example = json!(crate::examples::price()))]
pub struct Money {
    /// Minor units (cents for EUR), 0 or more.
    #[schema(minimum = 0)]
    amount_minor: i64,
    currency: Currency,
}

/// [`Money`] as it arrives in JSON, before the amount is validated.
#[derive(Deserialize)]
struct RawMoney {
    amount_minor: i64,
    currency: Currency,
}

impl TryFrom<RawMoney> for Money {
    type Error = Invalid;
    fn try_from(raw: RawMoney) -> Result<Self, Invalid> {
        Self::new(raw.amount_minor, raw.currency)
    }
}

impl Money {
    /// Creates an amount, or fails if it is negative.
    pub fn new(amount_minor: i64, currency: Currency) -> Result<Self, Invalid> {
        if amount_minor < 0 {
            return Err(Invalid::expected("amount_minor must be 0 or more"));
        }
        Ok(Self { amount_minor, currency })
    }

    /// Returns 0 in this currency.
    pub fn zero(currency: Currency) -> Self {
        Self { amount_minor: 0, currency }
    }

    /// Returns the minor units.
    pub fn amount_minor(self) -> i64 {
        self.amount_minor
    }

    /// Returns the currency.
    pub fn currency(self) -> Currency {
        self.currency
    }

    /// Multiplies the amount. Returns `None` on overflow.
    pub fn times(self, factor: u32) -> Option<Self> {
        let amount_minor = self.amount_minor.checked_mul(i64::from(factor))?;
        Some(Self { amount_minor, ..self })
    }

    /// Adds two amounts. Returns `None` if the currencies differ, or on overflow.
    pub fn plus(self, other: Self) -> Option<Self> {
        if self.currency != other.currency {
            return None;
        }
        let amount_minor = self.amount_minor.checked_add(other.amount_minor)?;
        Some(Self { amount_minor, ..self })
    }
}

/// Formats the amount with its currency's decimal places: `12.50 EUR`, `1250 JPY`, `1.250 KWD`.
impl fmt::Display for Money {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exponent = self.currency.minor_digits();
        let minor_per_major = 10_i64.pow(exponent);
        let major = self.amount_minor / minor_per_major;
        let minor = self.amount_minor % minor_per_major;

        if exponent == 0 {
            write!(f, "{major} {}", self.currency)
        } else {
            write!(f, "{major}.{minor:0width$} {}", self.currency, width = exponent as usize)
        }
    }
}

/// A database stores a currency as its code.
#[cfg(feature = "sqlx")]
mod sql {
    use sqlx::error::BoxDynError;
    use sqlx::{Database, Decode, Type};

    use super::Currency;

    impl<DB: Database> Type<DB> for Currency
    where
        String: Type<DB>,
    {
        fn type_info() -> DB::TypeInfo {
            String::type_info()
        }

        fn compatible(ty: &DB::TypeInfo) -> bool {
            String::compatible(ty)
        }
    }

    impl<'r, DB: Database> Decode<'r, DB> for Currency
    where
        String: Decode<'r, DB>,
    {
        fn decode(value: DB::ValueRef<'r>) -> Result<Self, BoxDynError> {
            Ok(Self::parse(&String::decode(value)?)?)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn money(amount_minor: i64, code: &str) -> Money {
        Money::new(amount_minor, Currency::parse(code).expect("a code")).expect("not negative")
    }

    #[test]
    fn every_currency_is_shown_with_its_own_exponent() {
        assert_eq!(money(1250, "EUR").to_string(), "12.50 EUR");
        assert_eq!(money(5, "USD").to_string(), "0.05 USD");
        assert_eq!(money(1250, "JPY").to_string(), "1250 JPY");
        assert_eq!(money(1250, "KWD").to_string(), "1.250 KWD");
    }

    #[test]
    fn arithmetic_refuses_to_overflow_or_to_mix_currencies() {
        assert_eq!(money(i64::MAX, "EUR").times(2), None);
        assert_eq!(money(1, "EUR").plus(money(1, "USD")), None);
        assert_eq!(money(i64::MAX, "EUR").plus(money(1, "EUR")), None);
        assert_eq!(money(2, "EUR").times(3), Some(money(6, "EUR")));
    }

    #[test]
    fn a_negative_amount_and_an_unknown_currency_are_refused() {
        assert!(serde_json::from_str::<Money>(r#"{"amount_minor":-1,"currency":"EUR"}"#).is_err());
        assert!(serde_json::from_str::<Money>(r#"{"amount_minor":1,"currency":"XYZW"}"#).is_err());
        assert!(serde_json::from_str::<Money>(r#"{"amount_minor":1.5,"currency":"EUR"}"#).is_err());
    }
}
