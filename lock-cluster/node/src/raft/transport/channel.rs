//! Encrypted connections between members: the Noise protocol with the cluster's secret as pre-shared key.
//!
//! Pattern `NNpsk0` (<https://noiseprotocol.org/noise.html>, section 9): the initiator sends a fresh public
//! key, authenticated with the secret; the acceptor responds with its public key. Then both ends have proved
//! that they know the secret, and they share new keys. A recorded connection stays secret even if the
//! cluster's secret becomes known later (forward secrecy). A caller that does not know the secret gets no
//! response. But an attacker who reads the network traffic can record the first message and test guesses with
//! it, so the secret must be long and random.
//!
//! After that, the connection carries records: a length in two bytes, little-endian, and an encrypted
//! message. Their contents, joined, are the frames of [`lock_api::frame`]. Whatever is waiting to be written
//! becomes one record, so a busy connection encrypts few large ones.
//!
//! Without a configured secret the key is the hash of an empty string. `NodeConfig::validate` allows that on
//! loopback addresses only.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::FutureExt as _;
use lock_api::frame::{self, decode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};
use snow::{Builder, HandshakeState, StatelessTransportState};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::latency_injection::DelayedReader;
use crate::config::Secret;
use crate::faults::NodeFaults;

pub(super) const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";
/// The Noise prologue, which must match at both ends. Change it if the messages change incompatibly.
pub(super) const PROTOCOL: &[u8] = b"lock-node peers 9";
/// The largest frame: a request with a mebibyte of entries and one entry more, or a snapshot chunk.
pub(super) const FRAME_BYTES_MAX: usize = 4 << 20;
/// A public key and an authentication tag.
const HANDSHAKE_BYTES: usize = 32 + TAG_BYTES;
const TAG_BYTES: usize = 16;
const LENGTH_BYTES: usize = 2;
/// The largest plaintext in one record.
const CONTENT_BYTES_MAX: usize = u16::MAX as usize - TAG_BYTES;
/// The buffer space reserved for each read.
const READ_BYTES: usize = 64 << 10;

/// The pre-shared key: the SHA-256 hash of the cluster's secret.
#[derive(Clone)]
pub(crate) struct Key([u8; 32]);

impl Key {
    pub(crate) fn new(secret: Option<&Secret>) -> Self {
        Self(Sha256::digest(secret.map_or("", Secret::expose)).into())
    }
}

/// An encrypted connection to a member that knows the secret.
pub(super) struct Channel {
    pub(super) sender: Sender,
    pub(super) receiver: Receiver,
}

impl Channel {
    /// Encrypts a connection that this member has opened.
    pub(super) async fn open(stream: TcpStream, key: &Key, faults: &NodeFaults) -> io::Result<Self> {
        let split = |stream: TcpStream| {
            let (reader, writer) = stream.into_split();
            (DelayedReader::new(reader, faults.clone()), writer)
        };
        Self::over(stream, split, key, true).await
    }

    /// Encrypts a connection that this member has accepted.
    pub(super) async fn accept(stream: TcpStream, key: &Key) -> io::Result<Self> {
        Self::over(stream, TcpStream::into_split, key, false).await
    }

    /// Whether the other end has neither sent anything nor closed the connection.
    pub(super) fn is_idle(&mut self) -> bool {
        self.receiver.next().now_or_never().is_none()
    }

    pub(super) async fn over<S, R, W>(
        mut stream: S,
        split: impl FnOnce(S) -> (R, W),
        Key(key): &Key,
        is_initiator: bool,
    ) -> io::Result<Self>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        R: AsyncRead + Send + Sync + Unpin + 'static,
        W: AsyncWrite + Send + Sync + Unpin + 'static,
    {
        let builder = Builder::new(PATTERN.parse().map_err(io::Error::other)?);
        let builder = builder.psk(0, key).and_then(|builder| builder.prologue(PROTOCOL));
        let noise = builder.and_then(|builder| match is_initiator {
            true => builder.build_initiator(),
            false => builder.build_responder(),
        });
        let noise = Arc::new(noise_handshake(&mut stream, noise.map_err(io::Error::other)?).await?);
        let (reader, writer) = split(stream);
        Ok(Self {
            sender: Sender {
                io: Box::new(writer),
                noise: noise.clone(),
                records: 0,
                plain: BytesMut::new(),
                sealed: BytesMut::new(),
            },
            receiver: Receiver {
                io: Box::new(reader),
                noise,
                records: 0,
                sealed: BytesMut::new(),
                plain: BytesMut::new(),
                partial_reads: PartialReads::default(),
            },
        })
    }
}

/// Exchanges the two messages of the Noise handshake.
async fn noise_handshake(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    mut noise: HandshakeState,
) -> io::Result<StatelessTransportState> {
    let mut message = [0; HANDSHAKE_BYTES];
    while !noise.is_handshake_finished() {
        if noise.is_my_turn() {
            noise.write_message(&[], &mut message).map_err(io::Error::other)?;
            stream.write_all(&message).await?;
        } else {
            stream.read_exact(&mut message).await.map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => {
                    denied("it closed the connection: it has stopped, or it may have another secret")
                }
                _ => error,
            })?;
            let unknown = "it does not know the cluster's secret, or runs another version";
            noise.read_message(&message, &mut []).map_err(|_| denied(unknown))?;
        }
    }
    noise.into_stateless_transport_mode().map_err(io::Error::other)
}

/// The sending half.
pub(super) struct Sender {
    io: Box<dyn AsyncWrite + Send + Sync + Unpin>,
    noise: Arc<StatelessTransportState>,
    /// The number of records encrypted so far. It is the next record's nonce, so it must never repeat.
    records: u64,
    /// Frames that are not encrypted yet.
    plain: BytesMut,
    /// Records that are not written yet.
    sealed: BytesMut,
}

impl Sender {
    /// Adds a value as one frame, to be written later.
    pub(super) fn put(&mut self, value: &impl Serialize) -> io::Result<()> {
        frame::put(&mut self.plain, value, FRAME_BYTES_MAX)
    }

    /// Adds bytes as one frame, to be written later. An empty frame is a ping.
    pub(super) fn put_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        frame::put_raw(&mut self.plain, bytes, FRAME_BYTES_MAX)
    }

    /// How many bytes wait to be written.
    pub(super) fn waiting(&self) -> usize {
        self.plain.len() + self.sealed.len()
    }

    /// Writes some of the buffered bytes. Cancel-safe.
    pub(super) async fn write_some(&mut self) -> io::Result<()> {
        if self.sealed.is_empty() {
            self.seal()?;
        }
        match self.io.write_buf(&mut self.sealed).await? {
            0 if !self.sealed.is_empty() => Err(io::ErrorKind::WriteZero.into()),
            _ => Ok(()),
        }
    }

    /// Writes all buffered bytes.
    pub(super) async fn write_all(&mut self) -> io::Result<()> {
        while self.waiting() > 0 {
            self.write_some().await?;
        }
        Ok(())
    }

    /// Sends a value at once.
    pub(super) async fn send(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.put(value)?;
        self.write_all().await
    }

    fn seal(&mut self) -> io::Result<()> {
        for content in self.plain.chunks(CONTENT_BYTES_MAX) {
            let length = content.len() + TAG_BYTES;
            self.sealed.put_u16_le(u16::try_from(length).map_err(io::Error::other)?);
            let start = self.sealed.len();
            self.sealed.resize(start + length, 0);
            let record = &mut self.sealed[start..];
            self.noise.write_message(self.records, content, record).map_err(io::Error::other)?;
            self.records += 1;
        }
        self.plain.clear();
        Ok(())
    }
}

/// The receiving half.
pub(super) struct Receiver {
    io: Box<dyn AsyncRead + Send + Sync + Unpin>,
    noise: Arc<StatelessTransportState>,
    records: u64,
    /// Received, but not yet decrypted.
    sealed: BytesMut,
    /// Decrypted, but not yet a complete frame.
    plain: BytesMut,
    pub(super) partial_reads: PartialReads,
}

/// Counts the reads that did not complete a frame. On a slow network, they are the only progress for a long
/// time. Clones share the count.
#[derive(Clone, Default)]
pub(super) struct PartialReads(Arc<AtomicU64>);

impl PartialReads {
    pub(super) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Receiver {
    /// The next frame; `None` at the end of the connection. Safe to cancel.
    pub(super) async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let mut has_read = false;
        loop {
            if let Some(frame) = frame::take(&mut self.plain, FRAME_BYTES_MAX)? {
                return Ok(Some(frame));
            }
            if self.open_record()? {
                continue;
            }
            if has_read {
                self.partial_reads.0.fetch_add(1, Ordering::Relaxed);
            }
            has_read = true;
            self.sealed.reserve(READ_BYTES);
            if self.io.read_buf(&mut self.sealed).await? == 0 {
                return match self.sealed.is_empty() && self.plain.is_empty() {
                    true => Ok(None),
                    false => Err(io::ErrorKind::UnexpectedEof.into()),
                };
            }
        }
    }

    /// Like [`Receiver::next`], but fails if nothing arrives for `silence`. The frame may take longer.
    pub(super) async fn next_unless_silent(&mut self, silence: Duration) -> io::Result<Option<Bytes>> {
        loop {
            let partial_reads = self.partial_reads.count();
            match timeout(silence, self.next()).await {
                Err(_) if self.partial_reads.count() > partial_reads => {}
                frame => return frame?,
            }
        }
    }

    /// The next frame. The end of the connection is an error.
    pub(super) async fn expect(&mut self) -> io::Result<Bytes> {
        self.next().await?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// The next frame as a value.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        decode(&self.expect().await?)
    }

    /// Decrypts the next record. Returns `false` if it has not fully arrived.
    fn open_record(&mut self) -> io::Result<bool> {
        let Some(length) = self.sealed.first_chunk::<LENGTH_BYTES>() else {
            return Ok(false);
        };
        let length = usize::from(u16::from_le_bytes(*length));
        let Some(record) = self.sealed.get(LENGTH_BYTES..LENGTH_BYTES + length) else {
            return Ok(false);
        };
        let start = self.plain.len();
        self.plain.resize(start + length, 0);
        let opened = self.noise.read_message(self.records, record, &mut self.plain[start..]);
        let opened = opened.map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidData, "an encrypted record failed authentication")
        })?;
        self.plain.truncate(start + opened);
        self.records += 1;
        self.sealed.advance(LENGTH_BYTES + length);
        Ok(true)
    }
}

/// Returns the error for a peer that is reachable, but rejects this member or is rejected by it.
pub(super) fn denied(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, why.into())
}

#[cfg(test)]
mod tests {
    use tokio::io::{DuplexStream, duplex, split};

    use super::*;
    use crate::raft::transport::tests::pair;

    fn key(secret: &str) -> Key {
        Key::new(Secret::new(secret).as_ref())
    }

    async fn connect(opener: &str, acceptor: &str) -> (io::Result<Channel>, io::Result<Channel>) {
        let (near, far): (DuplexStream, DuplexStream) = duplex(1024);
        let (opener, acceptor) = (key(opener), key(acceptor));
        let accepting = async {
            // An error closes the connection, as on the peer port.
            Channel::over(far, split, &acceptor, false).await
        };
        tokio::join!(Channel::over(near, split, &opener, true), accepting)
    }

    #[tokio::test]
    async fn only_ends_with_the_same_secret_are_connected() {
        let (opened, accepted) = connect("ours", "ours").await;
        assert!(opened.is_ok());
        assert!(accepted.is_ok());
        for (opener, acceptor) in [("a guess", "ours"), ("", "ours"), ("ours", "")] {
            let (opened, accepted) = connect(opener, acceptor).await;
            for refused in [opened.err().unwrap(), accepted.err().unwrap()] {
                assert_eq!(refused.kind(), io::ErrorKind::PermissionDenied, "{refused}");
            }
        }
    }

    #[tokio::test]
    async fn a_caller_that_does_not_know_the_secret_receives_nothing() {
        let (mut caller, port) = duplex(1024);
        caller.write_all(&[0xa5; HANDSHAKE_BYTES]).await.unwrap();
        let refused = Channel::over(port, split, &key("ours"), false).await;
        assert!(refused.is_err());
        drop(refused);
        let mut received = Vec::new();
        caller.read_to_end(&mut received).await.unwrap();
        assert!(received.is_empty(), "{received:?}");
    }

    #[tokio::test]
    async fn frames_of_any_size_arrive_in_order_and_changed_records_do_not() {
        let (mut near, mut far) = pair(64 << 10).await;
        let sizes = [0, 1, CONTENT_BYTES_MAX - 4, CONTENT_BYTES_MAX, 1 << 20];
        let sending = async {
            for size in sizes {
                near.sender.put_raw(&vec![7; size]).unwrap();
            }
            near.sender.write_all().await.unwrap();
        };
        let receiving = async {
            for size in sizes {
                assert_eq!(far.receiver.expect().await.unwrap(), vec![7; size]);
            }
        };
        tokio::join!(sending, receiving);

        near.sender.put_raw(b"one").unwrap();
        near.sender.seal().unwrap();
        *near.sender.sealed.last_mut().unwrap() ^= 1;
        near.sender.write_all().await.unwrap();
        assert_eq!(far.receiver.next().await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
