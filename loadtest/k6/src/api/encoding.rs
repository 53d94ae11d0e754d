//! The globals `TextEncoder` and `TextDecoder`, for UTF-8 and UTF-16.
//!
//! The two classes are in `encoding.js`. Few scripts use them, so a VU compiles that file only at the first
//! use.

use rquickjs::object::{Accessor, Property};
use rquickjs::{Ctx, Object, Result, Value};

use super::call::{Call, bytes, is_truthy};

const CLASSES: [&str; 2] = ["TextEncoder", "TextDecoder"];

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
    let (mut text, mut is_wrong, unfinished) = match encoding.as_str() {
        "utf-16le" => from_utf16(&bytes, u16::from_le_bytes),
        "utf-16be" => from_utf16(&bytes, u16::from_be_bytes),
        _ => from_utf8(&bytes),
    };
    if unfinished > 0 && !is_stream {
        text.push(char::REPLACEMENT_CHARACTER);
        is_wrong = true;
    }
    let result = Object::new(call.ctx.clone())?;
    result.set("text", text)?;
    result.set("isWrong", is_wrong)?;
    result.set("unfinished", if is_stream { unfinished } else { 0 })?;
    call.to_js(result)
}

fn from_utf8(bytes: &[u8]) -> (String, bool, usize) {
    let last = bytes.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
    let is_unfinished = str::from_utf8(last).is_err_and(|error| error.error_len().is_none());
    let whole = &bytes[..bytes.len() - if is_unfinished { last.len() } else { 0 }];
    (String::from_utf8_lossy(whole).into_owned(), str::from_utf8(whole).is_err(), bytes.len() - whole.len())
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> (String, bool, usize) {
    let mut units: Vec<_> = bytes.as_chunks().0.iter().copied().map(unit).collect();
    // A trailing high surrogate is an incomplete character.
    units.pop_if(|last| (0xD800..0xDC00).contains(last));
    (String::from_utf16_lossy(&units), String::from_utf16(&units).is_err(), bytes.len() - 2 * units.len())
}
