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
//! message. Their contents, joined, are the frames of [`lock_api::frame`]. Buffered frames share records of
//! up to 64 KiB, so a busy connection encrypts a few large ones.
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
/// The size of each handshake message: a public key and an authentication tag.
const HANDSHAKE_BYTES: usize = PUBLIC_KEY_BYTES + TAG_BYTES;
const PUBLIC_KEY_BYTES: usize = 32;
const TAG_BYTES: usize = 16;
/// The size of a record's length prefix.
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
        Self(Sha256::digest(secret.map_or_default(Secret::expose)).into())
    }
}

/// Which end of a connection this member is.
#[derive(Clone, Copy)]
pub(super) enum Side {
    Initiator,
    Acceptor,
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
        Self::establish(stream, split, key, Side::Initiator).await
    }

    /// Encrypts a connection that this member has accepted.
    pub(super) async fn accept(stream: TcpStream, key: &Key) -> io::Result<Self> {
        Self::establish(stream, TcpStream::into_split, key, Side::Acceptor).await
    }

    /// Whether the other end has neither sent anything nor closed the connection.
    pub(super) fn is_idle(&mut self) -> bool {
        self.receiver.next().now_or_never().is_none()
    }

    /// Runs the Noise handshake on `stream`, and then splits it into its two halves with `split`.
    pub(super) async fn establish<S, R, W>(
        mut stream: S,
        split: impl FnOnce(S) -> (R, W),
        key: &Key,
        side: Side,
    ) -> io::Result<Self>
    where
        S: AsyncRead + AsyncWrite + Unpin,
        R: AsyncRead + Send + Sync + Unpin + 'static,
        W: AsyncWrite + Send + Sync + Unpin + 'static,
    {
        let noise = noise_state(key, side).map_err(io::Error::other)?;
        let noise = Arc::new(noise_handshake(&mut stream, noise).await?);

        let (reader, writer) = split(stream);
        Ok(Self {
            sender: Sender {
                io: Box::new(writer),
                noise: noise.clone(),
                nonce: 0,
                plaintext: BytesMut::new(),
                ciphertext: BytesMut::new(),
            },
            receiver: Receiver {
                io: Box::new(reader),
                noise,
                nonce: 0,
                ciphertext: BytesMut::new(),
                plaintext: BytesMut::new(),
                partial_reads: PartialReads::default(),
            },
        })
    }
}

fn noise_state(Key(key): &Key, side: Side) -> Result<HandshakeState, snow::Error> {
    // The key's position is the 0 in the pattern's `psk0`.
    let builder = Builder::new(PATTERN.parse()?).psk(0, key)?.prologue(PROTOCOL)?;
    match side {
        Side::Initiator => builder.build_initiator(),
        Side::Acceptor => builder.build_responder(),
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
            let reason = "it does not know the cluster's secret, or runs another version";
            noise.read_message(&message, &mut []).map_err(|_| denied(reason))?;
        }
    }
    noise.into_stateless_transport_mode().map_err(io::Error::other)
}

/// The sending half.
pub(super) struct Sender {
    io: Box<dyn AsyncWrite + Send + Sync + Unpin>,
    noise: Arc<StatelessTransportState>,
    /// The next record's nonce, which must never repeat: the number of records encrypted so far.
    nonce: u64,
    /// Frames that are not encrypted yet.
    plaintext: BytesMut,
    /// Records that are not written yet.
    ciphertext: BytesMut,
}

impl Sender {
    /// Adds a value as one frame, to be written later.
    pub(super) fn put(&mut self, value: &impl Serialize) -> io::Result<()> {
        frame::put(&mut self.plaintext, value, FRAME_BYTES_MAX)
    }

    /// Adds bytes as one frame, to be written later.
    pub(super) fn put_raw(&mut self, bytes: &[u8]) -> io::Result<()> {
        frame::put_raw(&mut self.plaintext, bytes, FRAME_BYTES_MAX)
    }

    /// Adds a ping (an empty frame), to be written later.
    pub(super) fn put_ping(&mut self) -> io::Result<()> {
        self.put_raw(&[])
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.plaintext.len() + self.ciphertext.len()
    }

    /// Writes some of the buffered bytes. Cancel-safe.
    pub(super) async fn write_some(&mut self) -> io::Result<()> {
        if self.ciphertext.is_empty() {
            self.encrypt_frames()?;
        }
        match self.io.write_buf(&mut self.ciphertext).await? {
            0 if !self.ciphertext.is_empty() => Err(io::ErrorKind::WriteZero.into()),
            _ => Ok(()),
        }
    }

    pub(super) async fn write_all(&mut self) -> io::Result<()> {
        while self.buffered_bytes() > 0 {
            self.write_some().await?;
        }
        Ok(())
    }

    /// Sends a value at once.
    pub(super) async fn send(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.put(value)?;
        self.write_all().await
    }

    /// Encrypts all buffered frames into as few records as possible.
    fn encrypt_frames(&mut self) -> io::Result<()> {
        for content in self.plaintext.chunks(CONTENT_BYTES_MAX) {
            let length = content.len() + TAG_BYTES;
            self.ciphertext.put_u16_le(u16::try_from(length).map_err(io::Error::other)?);
            let start = self.ciphertext.len();
            self.ciphertext.resize(start + length, 0);
            let record = &mut self.ciphertext[start..];
            self.noise.write_message(self.nonce, content, record).map_err(io::Error::other)?;
            self.nonce += 1;
        }
        self.plaintext.clear();
        Ok(())
    }
}

/// The receiving half.
pub(super) struct Receiver {
    io: Box<dyn AsyncRead + Send + Sync + Unpin>,
    noise: Arc<StatelessTransportState>,
    /// The next record's nonce: the number of records decrypted so far.
    nonce: u64,
    /// Received, but not yet decrypted.
    ciphertext: BytesMut,
    /// Decrypted, but not yet a complete frame.
    plaintext: BytesMut,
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

    fn increment(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Receiver {
    /// The next frame; `None` at the end of the connection. Cancel-safe.
    pub(super) async fn next(&mut self) -> io::Result<Option<Bytes>> {
        let mut has_read = false;
        loop {
            if let Some(frame) = frame::take(&mut self.plaintext, FRAME_BYTES_MAX)? {
                return Ok(Some(frame));
            }
            if self.decrypt_record()? {
                continue;
            }

            // More bytes are needed.
            if has_read {
                self.partial_reads.increment();
            }
            has_read = true;
            self.ciphertext.reserve(READ_BYTES);
            if self.io.read_buf(&mut self.ciphertext).await? == 0 {
                let is_between_frames = self.ciphertext.is_empty() && self.plaintext.is_empty();
                return if is_between_frames { Ok(None) } else { Err(io::ErrorKind::UnexpectedEof.into()) };
            }
        }
    }

    /// Like [`Receiver::next`], but fails if nothing arrives for `idle_timeout`. The frame may take longer.
    pub(super) async fn next_with_idle_timeout(
        &mut self,
        idle_timeout: Duration,
    ) -> io::Result<Option<Bytes>> {
        loop {
            let partial_reads = self.partial_reads.count();
            match timeout(idle_timeout, self.next()).await {
                // Part of the frame has arrived, so keep waiting.
                Err(_) if self.partial_reads.count() > partial_reads => {}
                frame => return frame?,
            }
        }
    }

    /// The next frame. The end of the connection is an error.
    pub(super) async fn expect_frame(&mut self) -> io::Result<Bytes> {
        self.next().await?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Receives and decodes the next frame.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        decode(&self.expect_frame().await?)
    }

    /// Decrypts the next record. Returns `false` if it has not fully arrived.
    fn decrypt_record(&mut self) -> io::Result<bool> {
        let Some(length) = self.ciphertext.first_chunk::<LENGTH_BYTES>() else {
            return Ok(false);
        };
        let length = usize::from(u16::from_le_bytes(*length));
        let Some(record) = self.ciphertext.get(LENGTH_BYTES..LENGTH_BYTES + length) else {
            return Ok(false);
        };

        let start = self.plaintext.len();
        self.plaintext.resize(start + length, 0);
        let decrypted = self.noise.read_message(self.nonce, record, &mut self.plaintext[start..]);
        let content_bytes = decrypted.map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidData, "an encrypted record failed authentication")
        })?;
        self.plaintext.truncate(start + content_bytes);
        self.nonce += 1;
        self.ciphertext.advance(LENGTH_BYTES + length);
        Ok(true)
    }
}

/// Returns the error for a peer that is reachable, but rejects this member or is rejected by it.
pub(super) fn denied(reason: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, reason.into())
}

#[cfg(test)]
mod tests {
    use tokio::io::{duplex, split};

    use super::*;
    use crate::raft::transport::tests::pair;

    fn key(secret: &str) -> Key {
        Key::new(Secret::new(secret).as_ref())
    }

    async fn connect(
        initiator_secret: &str,
        acceptor_secret: &str,
    ) -> (io::Result<Channel>, io::Result<Channel>) {
        let (near, far) = duplex(1024);
        let initiator_key = key(initiator_secret);
        let acceptor_key = key(acceptor_secret);
        // An error drops the stream, which closes the connection, as on the peer port.
        let initiate = Channel::establish(near, split, &initiator_key, Side::Initiator);
        let accept = Channel::establish(far, split, &acceptor_key, Side::Acceptor);
        tokio::join!(initiate, accept)
    }

    #[tokio::test]
    async fn only_ends_with_the_same_secret_are_connected() {
        let (opened, accepted) = connect("ours", "ours").await;
        assert!(opened.is_ok());
        assert!(accepted.is_ok());

        for (initiator_secret, acceptor_secret) in [("a guess", "ours"), ("", "ours"), ("ours", "")] {
            let (opened, accepted) = connect(initiator_secret, acceptor_secret).await;
            for error in [opened.err().unwrap(), accepted.err().unwrap()] {
                assert_eq!(error.kind(), io::ErrorKind::PermissionDenied, "{error}");
            }
        }
    }

    #[tokio::test]
    async fn a_caller_that_does_not_know_the_secret_receives_nothing() {
        let (mut caller, port) = duplex(1024);
        caller.write_all(&[0xa5; HANDSHAKE_BYTES]).await.unwrap();
        let accepted = Channel::establish(port, split, &key("ours"), Side::Acceptor).await;
        assert!(accepted.is_err());
        drop(accepted);

        let mut received = Vec::new();
        caller.read_to_end(&mut received).await.unwrap();
        assert!(received.is_empty(), "{received:?}");
    }

    #[tokio::test]
    async fn frames_of_any_size_arrive_in_order_and_changed_records_do_not() {
        let (mut near, mut far) = pair(64 << 10).await;
        // With its length prefix of four bytes, the third frame fills exactly one record.
        let sizes = [0, 1, CONTENT_BYTES_MAX - 4, CONTENT_BYTES_MAX, 1 << 20];
        let sending = async {
            for size in sizes {
                near.sender.put_raw(&vec![7; size]).unwrap();
            }
            near.sender.write_all().await.unwrap();
        };
        let receiving = async {
            for size in sizes {
                assert_eq!(far.receiver.expect_frame().await.unwrap(), vec![7; size]);
            }
        };
        tokio::join!(sending, receiving);

        // Flip one bit of an encrypted record.
        near.sender.put_raw(b"one").unwrap();
        near.sender.encrypt_frames().unwrap();
        *near.sender.ciphertext.last_mut().unwrap() ^= 1;
        near.sender.write_all().await.unwrap();
        assert_eq!(far.receiver.next().await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }
}
