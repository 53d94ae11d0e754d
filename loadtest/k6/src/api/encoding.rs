//! The globals `TextEncoder` and `TextDecoder`, for UTF-8 and UTF-16.
//!
//! The two classes are in `encoding.js`. Few scripts use them, so a virtual user compiles that file only on
//! first use.

use std::ops::Range;

use rquickjs::object::{Accessor, Property};
use rquickjs::{Ctx, Object, Result, Value};

use super::call::{Call, bytes, is_truthy};

const CLASSES: [&str; 2] = ["TextEncoder", "TextDecoder"];
const HIGH_SURROGATES: Range<u16> = 0xD800..0xDC00;

/// Defines each class as a global accessor, which replaces itself with the class when it is first read.
pub(super) fn install<'js>(call: &Call<'js>) -> Result<()> {
    for name in CLASSES {
        // A script may install its own polyfill.
        let set = move |ctx: Ctx<'js>, class: Value<'js>| {
            ctx.globals().prop(name, Property::from(class).writable().configurable())
        };
        let vu = call.vu.clone();
        let get = move |ctx: Ctx<'js>| -> Result<Value<'js>> {
            let call = Call::new(&vu, &ctx);
            let native = call.object(&[
                ("encode", |call| call.to_array_buffer(&bytes(&call.arg(0))?)),
                ("decode", decode),
            ])?;
            let classes: Object =
                call.compile("encoding.js", include_str!("encoding.js"))?.call((native,))?;
            let class: Value = classes.get(name)?;
            set(ctx, class.clone())?;
            Ok(class)
        };
        call.ctx.globals().prop(name, Accessor::new(get, set).configurable())?;
    }
    Ok(())
}

/// Takes bytes, their encoding, and whether more will follow. Returns the text, whether the input was
/// invalid, and the number of trailing bytes that belong to an incomplete character.
fn decode<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let bytes = bytes(&call.arg(0))?;
    let encoding = call.text(1)?;
    let is_stream = is_truthy(&call.arg(2))?;

    let Decoded { mut text, mut is_invalid, incomplete_bytes } = match encoding.as_str() {
        "utf-16le" => from_utf16(&bytes, u16::from_le_bytes),
        "utf-16be" => from_utf16(&bytes, u16::from_be_bytes),
        _ => from_utf8(&bytes),
    };
    if incomplete_bytes > 0 && !is_stream {
        text.push(char::REPLACEMENT_CHARACTER);
        is_invalid = true;
    }

    let result = Object::new(call.ctx.clone())?;
    result.set("text", text)?;
    result.set("isWrong", is_invalid)?;
    result.set("unfinished", if is_stream { incomplete_bytes } else { 0 })?;
    call.to_js(result)
}

struct Decoded {
    text: String,
    /// Whether invalid input was replaced with U+FFFD.
    is_invalid: bool,
    /// The length of an incomplete character at the end, which `text` leaves out.
    incomplete_bytes: usize,
}

fn from_utf8(bytes: &[u8]) -> Decoded {
    let invalid_tail = bytes.utf8_chunks().last().map(|chunk| chunk.invalid()).unwrap_or_default();
    // An error without a length means that the input ended in the middle of a character.
    let is_incomplete = str::from_utf8(invalid_tail).is_err_and(|error| error.error_len().is_none());
    let incomplete_bytes = if is_incomplete { invalid_tail.len() } else { 0 };

    let complete = &bytes[..bytes.len() - incomplete_bytes];
    Decoded {
        text: String::from_utf8_lossy(complete).into_owned(),
        is_invalid: str::from_utf8(complete).is_err(),
        incomplete_bytes,
    }
}

fn from_utf16(bytes: &[u8], to_code_unit: fn([u8; 2]) -> u16) -> Decoded {
    let (pairs, _) = bytes.as_chunks();
    let mut units: Vec<_> = pairs.iter().copied().map(to_code_unit).collect();
    // A trailing high surrogate is an incomplete character.
    units.pop_if(|last| HIGH_SURROGATES.contains(last));

    Decoded {
        text: String::from_utf16_lossy(&units),
        is_invalid: String::from_utf16(&units).is_err(),
        incomplete_bytes: bytes.len() - 2 * units.len(),
    }
}
