//! Cancels a future at a chosen await point, to test cancellation safety.

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;

/// Polls a future at most `polls` times, and then drops it. Returns `None` if it was not finished.
///
/// Between two polls, a future is at one of its await points. So a test that calls this with 0, 1, 2, … polls
/// cancels the future at each point where it actually suspends.
pub async fn cut_after<F: Future>(polls: usize, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    let mut polls_left = polls;
    poll_fn(|context| {
        if polls_left == 0 {
            return Poll::Ready(None);
        }
        polls_left -= 1;
        match future.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Some(output)),
            // Cancel now, without waiting for the future to be woken again.
            Poll::Pending if polls_left == 0 => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_future_is_cancelled_at_each_await_point() {
        let ready_on_third_poll = async || {
            tokio::task::yield_now().await;
            tokio::task::yield_now().await;
        };

        for polls in 0..3 {
            assert_eq!(cut_after(polls, ready_on_third_poll()).await, None);
        }
        assert_eq!(cut_after(3, ready_on_third_poll()).await, Some(()));
    }
}
