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
    let wrong = || Exception::throw_type(&call.ctx, "localeCompare() needs a string");
    let this = non_nullish(call.this.clone()).ok_or_else(wrong)?;
    let left = key(&text(&this)?);
    let right = key(&text(&call.arg(0))?);
    // As a number, an `Ordering` is -1, 0 or 1, which is what JavaScript expects.
    call.to_js(left.cmp(&right) as i32)
}

/// Returns the sort key: base letters first, then accents, then case, with lowercase before uppercase.
fn key(text: &str) -> [Vec<usize>; 3] {
    let mut letters = Vec::new();
    let mut accents = Vec::new();
    let mut cases = Vec::new();
    for character in text.nfd() {
        if let Some(accent) = ACCENTS.find(character) {
            accents.push(accent + 1);
            continue;
        }
        let small = character.to_lowercase().next().unwrap_or(character);
        letters.push(PUNCTUATION.find(character).unwrap_or(PUNCTUATION.len() + small as usize));
        accents.push(0);
        cases.push(if small == character { 0 } else { 1 });
    }
    [letters, accents, cases]
}
