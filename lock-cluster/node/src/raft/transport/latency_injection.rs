//! Implements the fault point `raft.round-trip`, which delays the responses from other members.
//!
//! The reader keeps reading while earlier bytes are delayed. So each response gets the same latency, however
//! many are in flight.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::faults::NodeFaults;

/// The most delayed reads to buffer. Further bytes stay in the socket.
const WAITING_MAX: usize = 1_024;

/// A reader that delays its bytes while the fault is armed.
pub(super) struct DelayedReader<R> {
    reader: R,
    faults: NodeFaults,
    /// The delayed reads, each with its delivery timer.
    waiting: VecDeque<(Pin<Box<Sleep>>, Bytes)>,
}

impl<R> DelayedReader<R> {
    pub(super) fn new(reader: R, faults: NodeFaults) -> Self {
        Self { reader, faults, waiting: VecDeque::new() }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for DelayedReader<R> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { reader, faults, waiting } = self.get_mut();
        let start = buf.filled().len();
        while waiting.len() < WAITING_MAX && Pin::new(&mut *reader).poll_read(cx, buf)?.is_ready() {
            let read = &buf.filled()[start..];
            let delay = faults.round_trip_delay();
            if waiting.is_empty() && (delay.is_none() || read.is_empty()) {
                return Poll::Ready(Ok(()));
            }
            if read.is_empty() {
                // EOF is read again once the delayed bytes have been delivered.
                break;
            }
            let due = sleep_until(Instant::now() + delay.unwrap_or_default());
            waiting.push_back((Box::pin(due), Bytes::copy_from_slice(read)));
            buf.set_filled(start);
        }
        let Some((due, bytes)) = waiting.front_mut() else { return Poll::Pending };
        ready!(due.as_mut().poll(cx));
        buf.put_slice(&bytes.split_to(bytes.len().min(buf.remaining())));
        if bytes.is_empty() {
            waiting.pop_front();
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn all_bytes_get_the_same_delay_and_stay_in_order_when_the_fault_ends() {
        let faults = NodeFaults::new(true, &[]);
        let rule = serde_json::from_str(r#"{"effect": "delay=80ms"}"#).unwrap();
        faults.switches().arm("raft.round-trip", rule).unwrap();
        let (near, mut far) = duplex(64);
        let (mut near, began) = (DelayedReader::new(near, faults.clone()), Instant::now());
        tokio::spawn(async move {
            for byte in 1..=3 {
                far.write_u8(byte).await.unwrap();
                sleep(Duration::from_millis(10)).await;
            }
            faults.switches().set("raft.round-trip", None).unwrap();
            far.write_u8(4).await.unwrap();
        });
        let mut arrived = Vec::new();
        while let Ok(byte) = near.read_u8().await {
            arrived.push((byte, began.elapsed().as_millis()));
        }
        assert_eq!(arrived, [(1, 80), (2, 90), (3, 100), (4, 100)]);
    }
}
