//! The globals `TextEncoder` and `TextDecoder`.
//!
//! The two classes are in `encoding.js`. Few scripts use them, so a virtual user compiles that file only on
//! first use.

use std::cell::RefCell;

use encoding_rs::Encoding;
use rquickjs::convert::List;
use rquickjs::object::{Accessor, Property};
use rquickjs::{Ctx, Exception, Object, Result, Value};

use super::call::{Call, bytes, is_truthy};

const CLASSES: [&str; 2] = ["TextEncoder", "TextDecoder"];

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
                ("decoder", decoder),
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

/// Takes an encoding's label, and whether to keep a byte order mark. Returns the encoding's name, and a
/// function that decodes the next bytes of a stream.
fn decoder<'js>(call: &Call<'js>) -> Result<Value<'js>> {
    let label = call.text(0)?;
    let encoding = Encoding::for_label_no_replacement(label.as_bytes()).ok_or_else(|| {
        let advice = "use one such as utf-8, utf-16le or windows-1252";
        Exception::throw_range(&call.ctx, &format!("the encoding '{label:.40}' is not supported: {advice}"))
    })?;
    let new_decoder = if is_truthy(&call.arg(1))? {
        Encoding::new_decoder_without_bom_handling
    } else {
        Encoding::new_decoder_with_bom_removal
    };

    let decoder = RefCell::new(new_decoder(encoding));
    let decode = call.function(move |call| {
        let bytes = bytes(&call.arg(0))?;
        let is_last = !is_truthy(&call.arg(1))?;

        let mut decoder = decoder.borrow_mut();
        // The decoder writes only into spare capacity.
        let capacity = decoder.max_utf8_buffer_length(bytes.len()).expect("a VU's memory is limited");
        let mut text = String::with_capacity(capacity);
        let (_, _, is_malformed) = decoder.decode_to_string(&bytes, &mut text, is_last);
        if is_last {
            *decoder = new_decoder(encoding);
        }
        call.to_js(List((text, is_malformed)))
    })?;
    call.to_js(List((encoding.name().to_lowercase(), decode)))
}
