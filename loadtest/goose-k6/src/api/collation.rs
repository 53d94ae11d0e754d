//! `String.prototype.localeCompare` with dictionary order, as in k6: `amount` comes before `Buyer`.
//!
//! The engine would compare code points. This implements Unicode's default collation for printable ASCII and
//! accented letters. Other characters sort by code point, because the full table would add a megabyte and a
//! dependency.

use rquickjs::object::Property;
use rquickjs::{Exception, Object, Result, Value};
use unicode_normalization::UnicodeNormalization as _;

use super::call::{Call, non_nullish, text};

/// Whitespace and punctuation in collation order. They sort before digits and letters.
const PUNCTUATION: &str = "\t\n\u{b}\u{c}\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$";
/// Common combining accents in collation order: acute, grave, breve, circumflex, caron, ring, and so on.
const ACCENTS: &str =
    "\u{301}\u{300}\u{306}\u{302}\u{30c}\u{30a}\u{308}\u{30b}\u{303}\u{307}\u{338}\u{327}\u{328}\u{304}";

pub(super) fn install(call: &Call) -> Result<()> {
    let prototype: Object = call.ctx.globals().get::<_, Object>("String")?.get("prototype")?;
    prototype.prop("localeCompare", Property::from(call.function(compare)?).writable().configurable())
}

fn compare<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let type_error = || Exception::throw_type(&call.ctx, "localeCompare() needs a string");
    let receiver = non_nullish(call.this.clone()).ok_or_else(type_error)?;
    let left = sort_key(&text(&receiver)?);
    let right = sort_key(&text(&call.arg(0))?);
    // As a number, an `Ordering` is -1, 0 or 1, which is what JavaScript expects.
    call.to_js(left.cmp(&right) as i32)
}

/// The derived order compares the fields in turn, so accents and case only break ties.
#[derive(Default, PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    /// The rank of each base character, ignoring its case.
    letters: Vec<usize>,
    /// 0 for each base character, followed by the ranks of its accents.
    accents: Vec<usize>,
    /// Lowercase sorts before uppercase.
    is_uppercase: Vec<bool>,
}

fn sort_key(text: &str) -> SortKey {
    let mut key = SortKey::default();
    // NFD splits an accented letter into its base letter and combining accents.
    for character in text.nfd() {
        if let Some(accent) = ACCENTS.find(character) {
            key.accents.push(accent + 1);
            continue;
        }
        let lowercase = character.to_lowercase().next().unwrap_or(character);
        key.letters.push(PUNCTUATION.find(character).unwrap_or(PUNCTUATION.len() + lowercase as usize));
        key.accents.push(0);
        key.is_uppercase.push(lowercase != character);
    }
    key
}
