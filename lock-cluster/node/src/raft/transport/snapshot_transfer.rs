//! Sends and receives a snapshot's state in chunks (Raft's `InstallSnapshot`).
//!
//! A large snapshot can take long, so the transfer has no overall timeout. It fails only if it stalls. To
//! show progress, the receiver sends pings (empty frames) until it has installed the snapshot.

use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use lock_api::frame::decode;
use tokio::time::{sleep, timeout};

use super::channel::{Channel, Receiver, Sender};
use super::errors::timed_out;
use super::limits::{PROGRESS_PING_INTERVAL, STALL_DEADLINE};
use super::messages::{CHUNK_BYTES, STATE_BYTES_MAX, SnapshotResult};

/// Sends a snapshot's state, and waits for the response. Fails after `stall_deadline` without progress.
pub(super) async fn send_state(
    Channel { mut sender, mut receiver }: Channel,
    state: &[u8],
    stall_deadline: Duration,
) -> io::Result<SnapshotResult> {
    // The receiver pings while chunks arrive. Writes are a poor sign of progress, because one can block for a
    // long time while the socket's buffer drains.
    let mut chunks = state.chunks(CHUNK_BYTES);
    loop {
        if sender.buffered_bytes() == 0
            && let Some(chunk) = chunks.next()
        {
            sender.put_raw(chunk)?;
        }
        tokio::select! {
            frame = receiver.expect_frame() => match frame? {
                ping if ping.is_empty() => {}
                response => return decode(&response),
            },
            result = sender.write_some(), if sender.buffered_bytes() > 0 => result?,
            () = sleep(stall_deadline) => return Err(timed_out("sending a snapshot")),
        }
    }
}

/// Reassembles a snapshot's state. Allocates memory for the bytes received, not for the announced size.
pub(super) async fn receive_state(
    receiver: &mut Receiver,
    state_bytes: u64,
    stall_deadline: Duration,
) -> io::Result<Bytes> {
    let rejected = |reason: &str| {
        io::Error::new(io::ErrorKind::InvalidData, format!("a snapshot was rejected: {reason}"))
    };
    if state_bytes > STATE_BYTES_MAX {
        return Err(rejected("it is too large"));
    }

    let mut state = BytesMut::new();
    while (state.len() as u64) < state_bytes {
        let chunk =
            receiver.next_with_idle_timeout(stall_deadline).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        let received_bytes = (state.len() + chunk.len()) as u64;
        if chunk.is_empty() || received_bytes > state_bytes {
            return Err(rejected("its parts do not add up"));
        }
        state.extend_from_slice(&chunk);
    }
    Ok(state.freeze())
}

/// Pings until `work` is done, so that the snapshot's sender does not time out.
pub(super) async fn with_pings<T>(
    sender: &mut Sender,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut work = pin!(work);
    loop {
        match timeout(PROGRESS_PING_INTERVAL, &mut work).await {
            Ok(result) => return result,
            Err(_elapsed) => {
                sender.put_ping()?;
                timeout(STALL_DEADLINE, sender.write_all()).await??;
            }
        }
    }
}
