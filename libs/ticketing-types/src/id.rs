//! Validated string types: ids, buyers and event names.
//!
//! Ids are generated from UUIDs, or chosen by the caller. A purchase has the same id as its hold and its
//! payment, so each service can recognize a retry.

use derive_more::Display;
use serde::{Deserialize, Serialize};
use unicode_normalization::UnicodeNormalization as _;

use crate::Invalid;

const ID_LEN_MAX: usize = 64;
/// How many characters of a UUID [`shorten_uuids`] keeps.
const UUID_SUFFIX_LEN: usize = 6;

/// Defines a string newtype that holds only values accepted by `$is_valid`. Other values are rejected with
/// the message `$expected`.
macro_rules! validated_string {
    ($(#[$meta:meta])* $name:ident, $is_valid:expr, $expected:expr) => {
        #[derive(Debug, Clone, Display, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize, utoipa::ToSchema)]
        #[cfg_attr(feature = "sqlx", derive(sqlx::Type), sqlx(transparent))]
        $(#[$meta])*
        #[serde(try_from = "String")]
        pub struct $name(String);

        impl $name {
            /// Validates the text.
            pub fn parse(text: impl Into<String>) -> Result<Self, Invalid> {
                let text: String = text.into();
                let is_valid: fn(&str) -> bool = $is_valid;
                if is_valid(&text) { Ok(Self(text)) } else { Err(Invalid::expected($expected)) }
            }

            /// Returns the text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl TryFrom<String> for $name {
            type Error = Invalid;
            fn try_from(text: String) -> Result<Self, Invalid> {
                Self::parse(text)
            }
        }
    };
}

/// Defines an id type. All ids have the same format, but distinct types keep them from being mixed up.
macro_rules! id {
    ($(#[$doc:meta])* $name:ident) => {
        validated_string!(
            $(#[$doc])*
            #[schema(value_type = String, min_length = 1, max_length = 64, pattern = "^[a-z0-9-]{1,64}$")]
            $name,
            is_valid_id,
            "an id must be 1 to 64 characters from a-z, 0-9 and -"
        );
    };
}

id!(
    /// The id of an event, such as a concert.
    EventId
);
id!(
    /// The id of a hold: a temporary seat reservation.
    HoldId
);
id!(
    /// The id of a ticket.
    TicketId
);
id!(
    /// The id of a payment: an authorization with its capture, void or refunds.
    PaymentId
);
id!(
    /// The client-chosen id of a refund.
    RefundId
);
id!(
    /// The id of a purchase. Keep it secret: anyone who knows it can read and cancel the purchase.
    PurchaseId
);
validated_string!(
    /// The buyer's name, email address or id.
    #[schema(value_type = String, min_length = 1, max_length = 128, example = "alice")]
    Buyer,
    |text| is_single_line(text, 128),
    "a buyer must be 1 to 128 bytes without control characters"
);
validated_string!(
    /// The name of an event.
    #[schema(value_type = String, min_length = 1, max_length = 200)]
    EventName,
    |text| is_single_line(text, 200) && !text.trim().is_empty(),
    "a name must be 1 to 200 bytes without control characters, and not blank"
);

fn is_valid_id(text: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-');
    (1..=ID_LEN_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Whether the text has 1 to `len_max` bytes and no control characters.
fn is_single_line(text: &str, len_max: usize) -> bool {
    (1..=len_max).contains(&text.len()) && !text.chars().any(char::is_control)
}

impl Buyer {
    /// Returns the name without spaces around it and with composed accents (NFC), so that spellings that
    /// differ only in these respects count as one buyer.
    ///
    /// Parsing does not do this: a stored purchase must keep matching the name that it was sent with.
    pub fn normalized(&self) -> Result<Self, Invalid> {
        match self.0.trim() {
            "" => Err(Invalid::expected("a buyer must not be blank")),
            name => Self::parse(name.nfc().collect::<String>()),
        }
    }
}

impl EventId {
    /// Generates a new, unique id.
    pub fn random() -> Self {
        Self(uuid::Uuid::now_v7().to_string())
    }
}

impl PurchaseId {
    /// Returns the id of the purchase's hold: the same text.
    pub fn hold(&self) -> HoldId {
        HoldId(self.0.clone())
    }

    /// Returns the id of the purchase's payment: the same text.
    pub fn payment(&self) -> PaymentId {
        PaymentId(self.0.clone())
    }
}

/// Redacts each UUID in a message down to its last six characters, which are random. That is enough to find
/// the id in a log, but not to read or cancel the purchase.
pub fn shorten_uuids(message: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '-';

    let mut shortened = String::new();
    // Each piece is a word and the separator that follows it.
    for piece in message.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if uuid::Uuid::try_parse(word).is_ok() {
            let suffix_start = word.len() - UUID_SUFFIX_LEN;
            shortened.push('…');
            shortened.push_str(&piece[suffix_start..]);
        } else {
            shortened.push_str(piece);
        }
    }
    shortened
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_1_to_64_of_lower_case_digits_and_dashes() {
        assert!(EventId::parse("gala-2026").is_ok());
        assert!(EventId::parse("a".repeat(64)).is_ok());
        for bad in ["", "Gala", "a b", "a/b", "..", "ü", &"a".repeat(65)] {
            assert!(EventId::parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_message_for_the_public_shows_the_end_of_an_id_only() {
        let id = "0b6b1f3e-5c1d-4a9e-8f5b-2d1c3b4a5968";
        let message = format!("hold {id} of 2 expired; {id}: 3 charges, p-1 none ({id})");
        assert_eq!(
            shorten_uuids(&message),
            "hold …4a5968 of 2 expired; …4a5968: 3 charges, p-1 none (…4a5968)"
        );
    }

    #[test]
    fn a_purchase_its_hold_and_its_payment_have_the_same_id() {
        let id = PurchaseId::parse("p-1").expect("valid");
        assert_eq!(id.hold().as_str(), id.payment().as_str());
    }
}
