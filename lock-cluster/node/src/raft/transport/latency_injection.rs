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
const QUEUED_READS_MAX: usize = 1_024;

/// A reader that delays its bytes while the fault is armed.
pub(super) struct DelayedReader<R> {
    reader: R,
    faults: NodeFaults,
    /// The delayed reads, oldest first.
    queue: VecDeque<DelayedRead>,
}

/// The bytes of one read, which are delivered when the timer fires.
struct DelayedRead {
    timer: Pin<Box<Sleep>>,
    bytes: Bytes,
}

impl<R> DelayedReader<R> {
    pub(super) fn new(reader: R, faults: NodeFaults) -> Self {
        Self { reader, faults, queue: VecDeque::new() }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for DelayedReader<R> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { reader, faults, queue } = self.get_mut();
        let start = buf.filled().len();

        // Move the available bytes into the queue, using `buf` as scratch space.
        while queue.len() < QUEUED_READS_MAX && Pin::new(&mut *reader).poll_read(cx, buf)?.is_ready() {
            let received = &buf.filled()[start..];
            let is_eof = received.is_empty();
            let delay = faults.round_trip_delay();
            if queue.is_empty() && (delay.is_none() || is_eof) {
                // There is nothing to delay, so the read passes through.
                return Poll::Ready(Ok(()));
            }
            if is_eof {
                // EOF is read again once the delayed bytes have been delivered.
                break;
            }
            let timer = sleep_until(Instant::now() + delay.unwrap_or_default());
            queue.push_back(DelayedRead { timer: Box::pin(timer), bytes: Bytes::copy_from_slice(received) });
            buf.set_filled(start);
        }

        // Deliver the oldest read once it is due.
        let Some(DelayedRead { timer, bytes }) = queue.front_mut() else { return Poll::Pending };
        ready!(timer.as_mut().poll(cx));
        let len = bytes.len().min(buf.remaining());
        buf.put_slice(&bytes.split_to(len));
        if bytes.is_empty() {
            queue.pop_front();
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
        let mut near = DelayedReader::new(near, faults.clone());
        let started_at = Instant::now();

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
            arrived.push((byte, started_at.elapsed().as_millis()));
        }

        // Bytes 1 to 3 are sent at 0, 10 and 20 ms, and take 80 ms. Byte 4 has no delay, but waits behind
        // byte 3.
        assert_eq!(arrived, [(1, 80), (2, 90), (3, 100), (4, 100)]);
    }
}
