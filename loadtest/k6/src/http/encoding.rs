//! Unpacks the body of a response as its `Content-Encoding` says. As in k6, an unknown encoding is left as it
//! is.

use std::io::{self, Read};

use flate2::read::{MultiGzDecoder, ZlibDecoder};
use reqwest::header::{CONTENT_ENCODING, HeaderMap};

/// More are not applied: each needs memory, and no server needs more than two.
const ENCODINGS_MAX: usize = 8;

#[derive(Clone, Copy)]
pub(super) enum Encoding {
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

/// Returns the encodings in the order in which they are removed.
pub(super) fn encodings(headers: &HeaderMap) -> Vec<Encoding> {
    let names = headers.get(CONTENT_ENCODING).and_then(|names| names.to_str().ok()).unwrap_or_default();
    let encoding = |name: &str| match name.trim() {
        "gzip" => Some(Encoding::Gzip),
        "deflate" => Some(Encoding::Deflate),
        "br" => Some(Encoding::Brotli),
        "zstd" => Some(Encoding::Zstd),
        _ => None,
    };
    names.rsplit(',').filter_map(encoding).take(ENCODINGS_MAX).collect()
}

/// Returns the unpacked body. It is longer than `limit` only if it was cut off.
pub(super) fn unpack(mut body: Vec<u8>, encodings: &[Encoding], limit: usize) -> io::Result<Vec<u8>> {
    for encoding in encodings {
        let mut packed = &body[..];
        let mut unpacked = Vec::new();
        let mut read = |decoder: &mut dyn Read| {
            decoder
                .take((limit + 1 - unpacked.len()) as u64)
                .read_to_end(&mut unpacked)
                .map(|_| unpacked.len())
        };
        match encoding {
            Encoding::Gzip => {
                read(&mut MultiGzDecoder::new(packed))?;
            }
            Encoding::Deflate => {
                read(&mut ZlibDecoder::new(packed))?;
            }
            Encoding::Brotli => {
                let mut decoder = brotli_decompressor::Decompressor::new(packed, 8192);
                read(&mut decoder)?;
                // Only a read after the end reports bytes that follow it.
                read(&mut decoder)?;
            }
            // A body may have several frames, and the decoder reads one.
            Encoding::Zstd => {
                while !packed.is_empty() {
                    let mut frame =
                        ruzstd::decoding::StreamingDecoder::new(&mut packed).map_err(io::Error::other)?;
                    if read(&mut frame)? > limit {
                        break;
                    }
                    let stated = frame.decoder.get_checksum_from_data();
                    if stated.is_some() && stated != frame.decoder.get_calculated_checksum() {
                        return Err(io::Error::other("wrong checksum"));
                    }
                }
            }
        }
        body = unpacked;
        if body.len() > limit {
            break;
        }
    }
    Ok(body)
}
