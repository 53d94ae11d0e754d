//! A write timeout that protects against slow readers.
//!
//! A timeout per write is not enough, because the peer could read one byte at a time forever. So the deadline
//! covers a *batch*: all bytes that are pending when it starts. Bytes added later belong to the next batch,
//! so a client that reads steadily is never disconnected.

use std::time::Duration;

use tokio::time::Instant;

/// How long the peer may take to read one batch of pending bytes.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(5);

/// The deadline for writing the oldest batch of pending bytes.
#[derive(Debug)]
pub struct WriteDeadline {
    /// Unwritten bytes in the current batch; 0 if there is none.
    batch_left: usize,
    until: Instant,
}

impl Default for WriteDeadline {
    fn default() -> Self {
        Self { batch_left: 0, until: Instant::now() }
    }
}

impl WriteDeadline {
    /// Returns the current batch's deadline, starting a new batch if needed. `waiting` is the number of
    /// pending bytes; if it is 0, the result is meaningless.
    pub fn until(&mut self, waiting: usize) -> Instant {
        if self.batch_left == 0 && waiting > 0 {
            self.batch_left = waiting;
            self.until = Instant::now() + WRITE_DEADLINE;
        }
        self.until
    }

    /// Records that `bytes` bytes were written.
    pub fn wrote(&mut self, bytes: usize) {
        self.batch_left = self.batch_left.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn single_bytes_do_not_move_the_deadline() {
        let mut deadline = WriteDeadline::default();
        let until = deadline.until(100);
        assert_eq!(until, Instant::now() + WRITE_DEADLINE);
        for written in 1..100 {
            advance(WRITE_DEADLINE / 100).await;
            deadline.wrote(1);
            // Newly queued bytes do not extend the deadline either.
            assert_eq!(deadline.until(1_000 - written), until);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_that_came_later_have_a_deadline_of_their_own() {
        let mut deadline = WriteDeadline::default();
        deadline.until(100);
        advance(WRITE_DEADLINE / 2).await;
        deadline.wrote(100);
        assert_eq!(deadline.until(50), Instant::now() + WRITE_DEADLINE);
        deadline.wrote(50);
        advance(2 * WRITE_DEADLINE).await;
        deadline.until(0);
        assert_eq!(deadline.until(1), Instant::now() + WRITE_DEADLINE);
    }
}
