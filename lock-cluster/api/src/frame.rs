//! Length-prefixed framing for binary connections: a little-endian `u32`, then that many bytes.
//!
//! Reading is cancel-safe, because a partial frame stays in the buffer. The length is checked before
//! allocating, and the buffer grows with the bytes received, not with the declared length.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::Serialize;
use tokio::io::{AsyncRead, AsyncReadExt};

const PREFIX_BYTES: usize = 4;
const DEFAULT_RESERVE_BYTES: usize = 64 * 1024;

/// A buffered reader that splits a byte stream into frames.
#[derive(Debug)]
pub struct FrameReader<Io> {
    io: Io,
    /// Bytes that were read, but not yet returned as a frame.
    buffer: BytesMut,
    /// The buffer space reserved for each read.
    reserve_bytes: usize,
}

impl<Io: AsyncRead + Unpin> FrameReader<Io> {
    /// Creates a reader with an empty buffer.
    pub fn new(io: Io) -> Self {
        Self { io, buffer: BytesMut::new(), reserve_bytes: DEFAULT_RESERVE_BYTES }
    }

    /// Prefills the buffer with bytes that were already read from `io`.
    #[must_use]
    pub fn after(mut self, already_read: &[u8]) -> Self {
        self.buffer.extend_from_slice(already_read);
        self
    }

    /// Sets the buffer space reserved for each read. An idle connection keeps this allocation.
    #[must_use]
    pub fn reading(mut self, bytes: usize) -> Self {
        self.reserve_bytes = bytes;
        self
    }

    /// Reads the next frame, of at most `bytes_max`. Returns `None` at the end of the stream. Cancel-safe.
    pub async fn next(&mut self, bytes_max: usize) -> io::Result<Option<Bytes>> {
        loop {
            if let Some(frame) = self.take(bytes_max)? {
                return Ok(Some(frame));
            }

            self.buffer.reserve(self.reserve_bytes);
            let bytes_read = self.io.read_buf(&mut self.buffer).await?;
            if bytes_read == 0 {
                if self.buffer.is_empty() {
                    return Ok(None);
                }
                let message = "the peer closed the connection in the middle of a frame";
                return Err(io::Error::new(io::ErrorKind::UnexpectedEof, message));
            }
        }
    }

    /// Like [`Self::next`], but the end of the stream is an error.
    pub async fn expect(&mut self, bytes_max: usize) -> io::Result<Bytes> {
        let closed_error = || io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection");
        self.next(bytes_max).await?.ok_or_else(closed_error)
    }

    /// Returns the next frame if it is fully buffered, without reading.
    pub fn take(&mut self, bytes_max: usize) -> io::Result<Option<Bytes>> {
        take(&mut self.buffer, bytes_max)
    }
}

/// Removes and returns the first frame in `buffer`, if it is complete.
pub fn take(buffer: &mut BytesMut, bytes_max: usize) -> io::Result<Option<Bytes>> {
    let Some(prefix) = buffer.first_chunk::<PREFIX_BYTES>() else {
        return Ok(None);
    };
    let length = u32::from_le_bytes(*prefix) as usize;
    if length > bytes_max {
        let message = format!("a frame of {length} bytes exceeds the limit of {bytes_max}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }

    if buffer.len() < PREFIX_BYTES + length {
        return Ok(None);
    }
    buffer.advance(PREFIX_BYTES);
    Ok(Some(buffer.split_to(length).freeze()))
}

/// Encodes `value` with postcard, and appends it as one frame of at most `bytes_max`. After an error, `out`
/// is unchanged.
pub fn put<T: Serialize>(out: &mut BytesMut, value: &T, bytes_max: usize) -> io::Result<()> {
    let start = begin_frame(out);
    if let Err(error) = postcard::serialize_with_flavor(value, Append(out)) {
        out.truncate(start);
        return Err(io::Error::other(error));
    }
    finish_frame(out, start, bytes_max)
}

/// Copies large byte strings, such as Raft log entries, in bulk. `postcard::to_extend` copies single bytes.
struct Append<'a>(&'a mut BytesMut);

impl postcard::ser_flavors::Flavor for Append<'_> {
    type Output = ();
    type PushError = !;
    type FinalizeError = !;

    fn try_push(&mut self, byte: u8) -> Result<(), !> {
        self.try_extend(&[byte])
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), !> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), !> {
        Ok(())
    }
}

/// Appends `bytes` as one frame of at most `bytes_max`.
pub fn put_raw(out: &mut BytesMut, bytes: &[u8], bytes_max: usize) -> io::Result<()> {
    let start = begin_frame(out);
    out.extend_from_slice(bytes);
    finish_frame(out, start, bytes_max)
}

/// Appends a placeholder for the length prefix, and returns its offset.
fn begin_frame(out: &mut BytesMut) -> usize {
    let start = out.len();
    out.put_u32_le(0);
    start
}

/// Fills in the length prefix at offset `start`, or removes the frame if it is too long.
fn finish_frame(out: &mut BytesMut, start: usize, bytes_max: usize) -> io::Result<()> {
    let length = out.len() - start - PREFIX_BYTES;
    if length > bytes_max {
        out.truncate(start);
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a frame of {length} bytes exceeds the peer's limit"),
        ));
    }

    let length = u32::try_from(length).map_err(io::Error::other)?;
    out[start..start + PREFIX_BYTES].copy_from_slice(&length.to_le_bytes());
    Ok(())
}

/// Decodes the postcard value in a frame.
pub fn decode<T: serde::de::DeserializeOwned>(frame: &[u8]) -> io::Result<T> {
    postcard::from_bytes(frame).map_err(|error| {
        io::Error::new(io::ErrorKind::InvalidData, format!("cannot decode a frame: {error:?}"))
    })
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    const BYTES_MAX: usize = 64;

    #[tokio::test]
    async fn frames_arrive_whole_however_they_were_split() {
        let mut out = BytesMut::new();
        put(&mut out, &"first", BYTES_MAX).unwrap();
        put_raw(&mut out, b"", BYTES_MAX).unwrap();
        put_raw(&mut out, b"third", BYTES_MAX).unwrap();

        // With postcard's length byte, this string takes seven bytes, one more than the limit.
        let length_before = out.len();
        assert!(put(&mut out, &"longer", 6).is_err());
        assert_eq!(out.len(), length_before, "a rejected frame leaves no bytes in the buffer");

        // This stream delivers one byte at a time.
        let (mut write_end, read_end) = tokio::io::duplex(1);
        tokio::spawn(async move { write_end.write_all(&out).await });
        let mut reader = FrameReader::new(read_end);
        assert_eq!(decode::<String>(&reader.expect(BYTES_MAX).await.unwrap()).unwrap(), "first");
        assert_eq!(reader.expect(BYTES_MAX).await.unwrap().len(), 0);
        assert_eq!(&reader.expect(BYTES_MAX).await.unwrap()[..], b"third");
        assert!(reader.next(BYTES_MAX).await.unwrap().is_none());
    }

    #[tokio::test]
    async fn a_length_beyond_the_limit_is_refused_before_its_bytes_arrive() {
        let huge_prefix = i32::MAX.to_le_bytes();
        let mut reader = FrameReader::new(&huge_prefix[..]);
        let error = reader.next(1 << 20).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    }

    #[tokio::test]
    async fn an_end_inside_a_frame_is_an_error() {
        // The prefix announces nine bytes, but only two follow.
        let mut reader = FrameReader::new(&[9, 0, 0, 0, 1, 2][..]);
        assert_eq!(reader.next(BYTES_MAX).await.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }
}
