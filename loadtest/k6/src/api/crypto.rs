//! The modules `k6/crypto` and `k6/encoding`, and the global `crypto`.

use std::cell::RefCell;
use std::rc::Rc;

use base64::engine::GeneralPurpose;
use base64::prelude::*;
use rquickjs::object::Property;
use rquickjs::{Object, Result, Value};

use super::call::{Call, bytes};
use super::hashes::{ALGORITHMS, Hasher};
use crate::failure::Exit;
use crate::limits;

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let module = call.object(&[
        ("hexEncode", |call| call.to_js(hex::encode(bytes(&call.arg(0))?))),
        ("hmac", |call| hash_once(call, start(call, Some(&bytes(&call.arg(1))?))?, 2)),
        ("createHash", |call| hasher_object(call, start(call, None)?)),
        ("createHMAC", |call| hasher_object(call, start(call, Some(&bytes(&call.arg(1))?))?)),
        ("randomBytes", |call| match call.number(0)? as usize {
            size @ 1..=limits::DATA_BYTES => {
                call.to_array_buffer(&rand::random_iter().take(size).collect::<Vec<u8>>())
            }
            _ => Err(call.error(format!("randomBytes() returns 1 to {} bytes", limits::DATA_BYTES))),
        }),
    ])?;
    for (name, start) in ALGORITHMS {
        module.set(name, call.function(move |call| hash_once(call, start(None), 0))?)?;
    }
    Ok(module)
}

pub(super) fn encoding<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("b64encode", |call| call.to_js(alphabet(&call.text(1)?).encode(bytes(&call.arg(0))?))),
        ("b64decode", |call| {
            let encoded = call.text(0)?.replace(['\r', '\n'], "");
            let bytes = alphabet(&call.text(1)?).decode(encoded).map_err(|error| call.error(error))?;
            if call.text(2)? == "s" {
                call.to_js(&*String::from_utf8_lossy(&bytes))
            } else {
                call.to_array_buffer(&bytes)
            }
        }),
    ])
}

pub(super) fn global<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let crypto = call.object(&[
        ("randomUUID", |call| call.to_js(uuid::Uuid::new_v4().to_string())),
        ("getRandomValues", |call| {
            let array: Object = call.arg(0).get()?;
            if array.get::<_, Option<u32>>("byteLength")?.is_none_or(|size| size > 65_536) {
                return Err(call.error("getRandomValues() needs a typed array of at most 65536 bytes"));
            }
            for at in 0..array.get::<_, u32>("length")? {
                array.set(at, rand::random::<i32>())?;
            }
            call.to_js(array)
        }),
    ])?;
    call.add_unsupported_members(&crypto, &["subtle"])?;
    Ok(crypto)
}

/// Creates a hasher for the algorithm in the first argument.
fn start(call: &Call, key: Option<&[u8]>) -> Result<Box<dyn Hasher>> {
    let wanted = call.text(0)?;
    let Some((_, start)) = ALGORITHMS.into_iter().find(|(name, _)| *name == wanted) else {
        let names = ALGORITHMS.map(|(name, _)| name).join(", ");
        let why = format!("there is no hash `{wanted:.60}`: use {names}");
        // k6 throws for an HMAC, and ends the test for a hash.
        return Err(if key.is_some() { call.error(why) } else { call.stop(Exit::Script, why) });
    };
    Ok(start(key))
}

fn hasher_object<'js>(call: &Call<'js>, hasher: Box<dyn Hasher>) -> Result<Value<'js>> {
    let hasher = Rc::new(RefCell::new(hasher));
    let updated = Rc::clone(&hasher);
    let update = call.function(move |call| {
        let data = bytes(&call.arg(0))?;
        updated.borrow_mut().add(&data);
        call.to_js(())
    });
    let digest = call.function(move |call| {
        let hash = hasher.borrow().result();
        encode(call, hash, 0)
    });
    // The methods are non-enumerable, so that `setup` can return the object, as in k6.
    let object = Object::new(call.ctx.clone())?;
    object.prop("update", Property::from(update?))?;
    object.prop("digest", Property::from(digest?))?;
    call.to_js(object)
}

/// Hashes the argument `at`. The next argument is the encoding.
fn hash_once<'js>(call: &Call<'js>, mut hasher: Box<dyn Hasher>, at: usize) -> Result<Value<'js>> {
    hasher.add(&bytes(&call.arg(at))?);
    encode(call, hasher.result(), at + 1)
}

/// Returns a hash in the encoding that the argument `at` names.
fn encode<'js>(call: &Call<'js>, hash: Vec<u8>, at: usize) -> Result<Value<'js>> {
    match call.text(at)?.as_str() {
        "hex" => call.to_js(hex::encode(hash)),
        "binary" => call.to_array_buffer(&hash),
        name @ ("base64" | "base64url" | "base64rawurl") => {
            call.to_js(alphabet(name.trim_start_matches("base64")).encode(hash))
        }
        _ => Err(call.error("the encoding of a hash is hex, base64, base64url, base64rawurl or binary")),
    }
}

fn alphabet(name: &str) -> GeneralPurpose {
    match name {
        "rawstd" => BASE64_STANDARD_NO_PAD,
        "url" => BASE64_URL_SAFE,
        "rawurl" => BASE64_URL_SAFE_NO_PAD,
        _ => BASE64_STANDARD,
    }
}
