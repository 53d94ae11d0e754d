//! A deadline for bytes that wait to be written.
//!
//! A deadline for each write would not be enough: the other end could take one byte at a time for ever. So
//! the deadline is for a *portion*: all bytes that wait when it begins. Bytes that are added later belong to
//! the next portion, so that a client which reads steadily is never disconnected.

use std::time::Duration;

use tokio::time::Instant;

/// How long the other end may take to read one portion.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(5);

/// The deadline of the oldest portion that is not written yet.
#[derive(Debug)]
pub struct WriteDeadline {
    /// The bytes of it that are left; 0 if none wait.
    portion: usize,
    until: Instant,
}

impl Default for WriteDeadline {
    fn default() -> Self {
        Self { portion: 0, until: Instant::now() }
    }
}

impl WriteDeadline {
    /// Returns when the portion must be written. `waiting` is the number of bytes that wait now; if it is 0,
    /// the result means nothing.
    pub fn until(&mut self, waiting: usize) -> Instant {
        if self.portion == 0 && waiting > 0 {
            self.portion = waiting;
            self.until = Instant::now() + WRITE_DEADLINE;
        }
        self.until
    }

    /// Notes that so many bytes were written.
    pub fn wrote(&mut self, bytes: usize) {
        self.portion = self.portion.saturating_sub(bytes);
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
            // More bytes were added, too.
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
