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

/// The Web Crypto API's limit for `getRandomValues`.
const RANDOM_VALUES_BYTES_MAX: u32 = 65_536;

/// Builds the module `k6/crypto`.
pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let module = call.object(&[
        ("hexEncode", |call| call.to_js(hex::encode(bytes(&call.arg(0))?))),
        ("hmac", |call| {
            // The arguments are `(algorithm, key, data, encoding)`.
            let key = bytes(&call.arg(1))?;
            let hasher = hasher_from_args(call, Some(&key))?;
            hash_once(call, hasher, 2)
        }),
        ("createHash", |call| hasher_object(call, hasher_from_args(call, None)?)),
        ("createHMAC", |call| {
            let key = bytes(&call.arg(1))?;
            hasher_object(call, hasher_from_args(call, Some(&key))?)
        }),
        ("randomBytes", |call| match call.number(0)? as usize {
            size @ 1..=limits::DATA_BYTES => {
                call.to_array_buffer(&rand::random_iter().take(size).collect::<Vec<u8>>())
            }
            _ => Err(call.error(format!("randomBytes() returns 1 to {} bytes", limits::DATA_BYTES))),
        }),
    ])?;
    for (name, new_hasher) in ALGORITHMS {
        module.set(name, call.function(move |call| hash_once(call, new_hasher(None), 0))?)?;
    }
    Ok(module)
}

/// Builds the module `k6/encoding`.
pub(super) fn encoding<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("b64encode", |call| call.to_js(base64_engine(&call.text(1)?).encode(bytes(&call.arg(0))?))),
        ("b64decode", |call| {
            let encoded = call.text(0)?.replace(['\r', '\n'], "");
            let bytes = base64_engine(&call.text(1)?).decode(encoded).map_err(|error| call.error(error))?;
            let returns_string = call.text(2)? == "s";
            if returns_string {
                call.to_js(&*String::from_utf8_lossy(&bytes))
            } else {
                call.to_array_buffer(&bytes)
            }
        }),
    ])
}

/// Builds the global `crypto`, a subset of the Web Crypto API.
pub(super) fn global<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let crypto = call.object(&[
        ("randomUUID", |call| call.to_js(uuid::Uuid::new_v4().to_string())),
        ("getRandomValues", |call| {
            let array: Object = call.arg(0).get()?;
            if array.get::<_, Option<u32>>("byteLength")?.is_none_or(|size| size > RANDOM_VALUES_BYTES_MAX) {
                return Err(call.error(format!(
                    "getRandomValues() needs a typed array of at most {RANDOM_VALUES_BYTES_MAX} bytes"
                )));
            }
            for index in 0..array.get::<_, u32>("length")? {
                array.set(index, rand::random::<i32>())?;
            }
            call.to_js(array)
        }),
    ])?;
    call.add_unsupported_members(&crypto, &["subtle"])?;
    Ok(crypto)
}

/// Creates a hasher for the algorithm in the first argument.
fn hasher_from_args(call: &Call, key: Option<&[u8]>) -> Result<Box<dyn Hasher>> {
    let algorithm = call.text(0)?;
    let Some((_, new_hasher)) = ALGORITHMS.into_iter().find(|(name, _)| *name == algorithm) else {
        let names = ALGORITHMS.map(|(name, _)| name).join(", ");
        let why = format!("there is no hash `{algorithm:.60}`: use {names}");
        // k6 throws for an HMAC, and ends the test for a hash.
        return Err(if key.is_some() { call.error(why) } else { call.stop(Exit::Script, why) });
    };
    Ok(new_hasher(key))
}

/// Wraps a hasher in a JavaScript object with the methods `update` and `digest`.
fn hasher_object<'js>(call: &Call<'js>, hasher: Box<dyn Hasher>) -> Result<Value<'js>> {
    let hasher = Rc::new(RefCell::new(hasher));
    let update_hasher = Rc::clone(&hasher);
    let update = call.function(move |call| {
        let data = bytes(&call.arg(0))?;
        update_hasher.borrow_mut().add(&data);
        call.to_js(())
    });
    let digest = call.function(move |call| {
        let hash = hasher.borrow().digest();
        encode(call, hash, 0)
    });
    // The methods are non-enumerable, so that `setup` can return the object, as in k6.
    let object = Object::new(call.ctx.clone())?;
    object.prop("update", Property::from(update?))?;
    object.prop("digest", Property::from(digest?))?;
    call.to_js(object)
}

/// Hashes the argument at `index`. The next argument is the encoding.
fn hash_once<'js>(call: &Call<'js>, mut hasher: Box<dyn Hasher>, index: usize) -> Result<Value<'js>> {
    hasher.add(&bytes(&call.arg(index))?);
    encode(call, hasher.digest(), index + 1)
}

/// Returns a hash in the encoding that the argument at `index` names.
fn encode<'js>(call: &Call<'js>, hash: Vec<u8>, index: usize) -> Result<Value<'js>> {
    match call.text(index)?.as_str() {
        "hex" => call.to_js(hex::encode(hash)),
        "binary" => call.to_array_buffer(&hash),
        name @ ("base64" | "base64url" | "base64rawurl") => {
            call.to_js(base64_engine(name.trim_start_matches("base64")).encode(hash))
        }
        _ => Err(call.error("the encoding of a hash is hex, base64, base64url, base64rawurl or binary")),
    }
}

/// Returns the Base64 variant that k6 calls `name`. "raw" means without padding.
fn base64_engine(name: &str) -> GeneralPurpose {
    match name {
        "rawstd" => BASE64_STANDARD_NO_PAD,
        "url" => BASE64_URL_SAFE,
        "rawurl" => BASE64_URL_SAFE_NO_PAD,
        _ => BASE64_STANDARD,
    }
}
