//! A write timeout that protects against slow readers.
//!
//! A timeout per write is not enough, because the peer could read one byte at a time forever. So the deadline
//! covers a *batch*: all bytes that are pending when it starts. Bytes added later belong to the next batch,
//! so a peer that keeps up stays connected, even if the buffer is never empty.

use std::time::Duration;

use tokio::time::Instant;

/// How long the peer may take to read one batch of pending bytes.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(5);

/// The deadline for writing the oldest batch of pending bytes.
#[derive(Debug)]
pub struct WriteDeadline {
    /// Unwritten bytes in the current batch; 0 if there is none.
    batch_bytes_left: usize,
    /// When the current batch must have been written.
    deadline: Instant,
}

impl Default for WriteDeadline {
    fn default() -> Self {
        Self { batch_bytes_left: 0, deadline: Instant::now() }
    }
}

impl WriteDeadline {
    /// Returns the current batch's deadline, starting a new batch if needed. If `pending_bytes` is 0, the
    /// result is meaningless.
    pub fn until(&mut self, pending_bytes: usize) -> Instant {
        if self.batch_bytes_left == 0 && pending_bytes > 0 {
            self.batch_bytes_left = pending_bytes;
            self.deadline = Instant::now() + WRITE_DEADLINE;
        }
        self.deadline
    }

    /// Records that `bytes` bytes were written.
    pub fn wrote(&mut self, bytes: usize) {
        self.batch_bytes_left = self.batch_bytes_left.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn single_bytes_do_not_move_the_deadline() {
        let mut deadline = WriteDeadline::default();
        let initial = deadline.until(100);
        assert_eq!(initial, Instant::now() + WRITE_DEADLINE);

        for written in 1..100 {
            advance(WRITE_DEADLINE / 100).await;
            deadline.wrote(1);
            // Newly queued bytes do not extend the deadline either.
            assert_eq!(deadline.until(1_000 - written), initial);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_that_came_later_have_a_deadline_of_their_own() {
        let mut deadline = WriteDeadline::default();
        deadline.until(100);

        // Once the first batch is written, the second gets the full time.
        advance(WRITE_DEADLINE / 2).await;
        deadline.wrote(100);
        assert_eq!(deadline.until(50), Instant::now() + WRITE_DEADLINE);

        // Idle time does not count against the next batch.
        deadline.wrote(50);
        advance(2 * WRITE_DEADLINE).await;
        deadline.until(0);
        assert_eq!(deadline.until(1), Instant::now() + WRITE_DEADLINE);
    }
}
