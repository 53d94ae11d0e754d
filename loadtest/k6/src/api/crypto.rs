//! The modules `k6/crypto` and `k6/encoding`, and the global `crypto`.

use base64::engine::GeneralPurpose;
use base64::prelude::*;
use hmac::digest::block_api::BlockSizeUser;
use hmac::{KeyInit as _, Mac as _, SimpleHmac};
use rquickjs::{Object, Result, Value};
use sha2::Digest;

use super::call::{Call, bytes};
use crate::limits;

pub(super) fn module<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let module = call.object(&[
        ("hexEncode", |call| call.give(hex::encode(bytes(&call.arg(0))?))),
        ("hmac", |call| hash(call, &call.text(0)?, Some(&bytes(&call.arg(1))?), 2)),
        ("randomBytes", |call| match call.number(0)? as usize {
            size @ 1..=limits::DATA_BYTES => {
                call.give_buffer(&rand::random_iter().take(size).collect::<Vec<u8>>())
            }
            _ => Err(call.error(format!("randomBytes() returns 1 to {} bytes", limits::DATA_BYTES))),
        }),
    ])?;
    for name in ["md5", "sha1", "sha256", "sha384", "sha512"] {
        module.set(name, call.function(move |call| hash(call, name, None, 0))?)?;
    }
    call.add_unsupported(
        &module,
        &["createHash", "createHMAC", "md4", "ripemd160", "sha512_224", "sha512_256"],
    )?;
    Ok(module)
}

pub(super) fn encoding<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    call.object(&[
        ("b64encode", |call| call.give(alphabet(&call.text(1)?).encode(bytes(&call.arg(0))?))),
        ("b64decode", |call| {
            let encoded = call.text(0)?.replace(['\r', '\n'], "");
            let bytes = alphabet(&call.text(1)?).decode(encoded).map_err(|error| call.error(error))?;
            if call.text(2)? == "s" {
                call.give(&*String::from_utf8_lossy(&bytes))
            } else {
                call.give_buffer(&bytes)
            }
        }),
    ])
}

pub(super) fn global<'js>(call: &Call<'js>) -> Result<Object<'js>> {
    let crypto = call.object(&[
        ("randomUUID", |call| call.give(uuid::Uuid::new_v4().to_string())),
        ("getRandomValues", |call| {
            let array: Object = call.arg(0).get()?;
            if array.get::<_, Option<u32>>("byteLength")?.is_none_or(|size| size > 65_536) {
                return Err(call.error("getRandomValues() needs a typed array of at most 65536 bytes"));
            }
            (0..array.get::<_, u32>("length")?).try_for_each(|at| array.set(at, rand::random::<i32>()))?;
            call.give(array)
        }),
    ])?;
    call.add_unsupported_members(&crypto, &["subtle"])?;
    Ok(crypto)
}

/// Hashes the argument `at`, and returns the result in the encoding that the next argument names.
fn hash<'js>(call: &Call<'js>, algorithm: &str, key: Option<&[u8]>, at: usize) -> Result<Value<'js>> {
    let digest = match algorithm {
        "md5" => digest::<md5::Md5>,
        "sha1" => digest::<sha1::Sha1>,
        "sha256" => digest::<sha2::Sha256>,
        "sha384" => digest::<sha2::Sha384>,
        "sha512" => digest::<sha2::Sha512>,
        other => return Err(call.unsupported(format!("the hash `{other}`"))),
    };
    let hash = digest(key, &bytes(&call.arg(at))?);
    match call.text(at + 1)?.as_str() {
        "hex" => call.give(hex::encode(hash)),
        "binary" => call.give_buffer(&hash),
        name @ ("base64" | "base64url" | "base64rawurl") => {
            call.give(alphabet(name.trim_start_matches("base64")).encode(hash))
        }
        _ => Err(call.error("the encoding of a hash is hex, base64, base64url, base64rawurl or binary")),
    }
}

fn digest<D: Digest + BlockSizeUser>(key: Option<&[u8]>, data: &[u8]) -> Vec<u8> {
    let Some(key) = key else { return D::digest(data).to_vec() };
    let mac = SimpleHmac::<D>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.chain_update(data).finalize().into_bytes().to_vec()
}

fn alphabet(name: &str) -> GeneralPurpose {
    match name {
        "rawstd" => BASE64_STANDARD_NO_PAD,
        "url" => BASE64_URL_SAFE,
        "rawurl" => BASE64_URL_SAFE_NO_PAD,
        _ => BASE64_STANDARD,
    }
}
