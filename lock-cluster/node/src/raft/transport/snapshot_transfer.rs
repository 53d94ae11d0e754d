//! Sends and receives a snapshot's state in chunks (Raft's `InstallSnapshot`).

use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use lock_api::frame::decode;
use tokio::time::{sleep, timeout};

use super::channel::{Channel, Receiver, Sender};
use super::errors::timed_out;
use super::limits::{PROGRESS_EVERY, STALL_DEADLINE};
use super::messages::{CHUNK_BYTES, STATE_BYTES_MAX, SnapshotResult};

/// Sends a snapshot's state, and waits for the response. Fails after `stall` without progress.
pub(super) async fn send_state(
    Channel { mut sender, mut receiver }: Channel,
    state: &[u8],
    stall: Duration,
) -> io::Result<SnapshotResult> {
    // The receiver pings while chunks arrive. Writes are a poor sign of progress, because one can block for a
    // long time while the socket's buffer drains.
    let mut chunks = state.chunks(CHUNK_BYTES);
    loop {
        if sender.waiting() == 0
            && let Some(chunk) = chunks.next()
        {
            sender.put_raw(chunk)?;
        }
        tokio::select! {
            frame = receiver.expect() => match frame? {
                ping if ping.is_empty() => {}
                response => return decode(&response),
            },
            wrote = sender.write_some(), if sender.waiting() > 0 => wrote?,
            () = sleep(stall) => return Err(timed_out("sending a snapshot")),
        }
    }
}

/// Reassembles a snapshot's state. Allocates memory for the bytes received, not for the announced size.
pub(super) async fn receive_state(
    receiver: &mut Receiver,
    bytes: u64,
    stall_deadline: Duration,
) -> io::Result<Bytes> {
    let refused =
        |why: &str| io::Error::new(io::ErrorKind::InvalidData, format!("a snapshot was rejected: {why}"));
    if bytes > STATE_BYTES_MAX {
        return Err(refused("it is too large"));
    }
    let mut state = BytesMut::new();
    while (state.len() as u64) < bytes {
        let chunk = receiver.next_unless_silent(stall_deadline).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
        if chunk.is_empty() || (state.len() + chunk.len()) as u64 > bytes {
            return Err(refused("its parts do not add up"));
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
        match timeout(PROGRESS_EVERY, &mut work).await {
            Ok(done) => return done,
            Err(_) => {
                sender.put_raw(&[])?;
                timeout(STALL_DEADLINE, sender.write_all()).await??;
            }
        }
    }
}
