//! Decompresses a response body according to its `Content-Encoding`. As in k6, unknown encodings are ignored.

use std::io::{self, Read};

use flate2::read::{MultiGzDecoder, ZlibDecoder};
use reqwest::header::{CONTENT_ENCODING, HeaderMap};

/// Further encodings are ignored: each needs memory, and no server needs more than two.
const ENCODINGS_MAX: usize = 8;
const BROTLI_BUFFER_BYTES: usize = 8192;

#[derive(Clone, Copy)]
pub(super) enum Encoding {
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

/// Returns the encodings in decoding order.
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

/// Returns the decompressed body. A result longer than `limit` means that decoding stopped early.
pub(super) fn decompress(mut body: Vec<u8>, encodings: &[Encoding], limit: usize) -> io::Result<Vec<u8>> {
    for &encoding in encodings {
        body = decode(&body, encoding, limit)?;
        if body.len() > limit {
            break;
        }
    }
    Ok(body)
}

/// Removes one layer of compression. Stops one byte past `limit`, so that the caller can detect the excess.
fn decode(mut compressed: &[u8], encoding: Encoding, limit: usize) -> io::Result<Vec<u8>> {
    let mut decompressed = Vec::new();
    // Appends a decoder's output, and returns the total size so far.
    let mut read = |decoder: &mut dyn Read| -> io::Result<usize> {
        let remaining = limit + 1 - decompressed.len();
        decoder.take(remaining as u64).read_to_end(&mut decompressed)?;
        Ok(decompressed.len())
    };

    match encoding {
        Encoding::Gzip => {
            read(&mut MultiGzDecoder::new(compressed))?;
        }
        Encoding::Deflate => {
            read(&mut ZlibDecoder::new(compressed))?;
        }
        Encoding::Brotli => {
            let mut decoder = brotli_decompressor::Decompressor::new(compressed, BROTLI_BUFFER_BYTES);
            read(&mut decoder)?;
            // The decoder reports trailing garbage only on a read after the end of the stream.
            read(&mut decoder)?;
        }
        // A body may have several frames, and the decoder reads one.
        Encoding::Zstd => {
            while !compressed.is_empty() {
                let mut frame =
                    ruzstd::decoding::StreamingDecoder::new(&mut compressed).map_err(io::Error::other)?;
                if read(&mut frame)? > limit {
                    break;
                }
                let expected_checksum = frame.decoder.get_checksum_from_data();
                if expected_checksum.is_some() && expected_checksum != frame.decoder.get_calculated_checksum()
                {
                    return Err(io::Error::other("wrong checksum"));
                }
            }
        }
    }
    Ok(decompressed)
}
