//! [`Batch`]: group commit, which writes the rows of concurrent callers together.
//!
//! A write costs a round trip and a commit that waits for the disk, whether it has one row or many. So a
//! background task collects the rows that arrive during one write into the next batch. Each caller resumes
//! once its row is committed.
//!
//! If the database rejects a batch, each row is retried alone, so that one invalid row does not fail the
//! others. A retryable error or an unknown outcome is returned to all callers.

use std::{slice, sync::Arc};

use futures::future::BoxFuture;
use tokio::{
    sync::{mpsc, oneshot},
    task::yield_now,
    time::timeout,
};

use crate::{
    errors::{
        CustomError, cannot_write, commit_error, is_outcome_unknown, is_retryable, is_write_rejection,
        timed_out,
    },
    pool::WAIT_MAX,
};

/// The queue's capacity in rows. Further callers wait until it has room.
const QUEUE_MAX: usize = 256;
/// The most rows in one batch. Bounds how long the first row waits for its commit.
const BATCH_MAX: usize = 32;
/// How many times to yield before writing a batch. A caller whose write just finished often writes again, and
/// can then join the batch.
const YIELDS: usize = 3;

/// Collects rows of type `T`, each with a result of type `R`. Its task ends when this is dropped.
#[derive(Debug)]
pub struct Batch<T, R> {
    queue: mpsc::Sender<QueuedRow<T, R>>,
}

/// A row, and the channel on which its caller awaits the result.
type QueuedRow<T, R> = (T, oneshot::Sender<sqlx::Result<R>>);

impl<T: Send + Sync + 'static, R: Send + 'static> Batch<T, R> {
    /// Spawns the background task. `write` must write all rows to `database` or none, and return their
    /// results in the same order.
    pub fn start<D, W>(database: D, write: W) -> Arc<Self>
    where
        D: Send + Sync + 'static,
        W: for<'a> Fn(&'a D, &'a [T]) -> BoxFuture<'a, sqlx::Result<Vec<R>>> + Send + Sync + 'static,
    {
        Self::start_with_yields(YIELDS, database, write)
    }

    /// Like [`Batch::start`], but overrides [`YIELDS`].
    pub(crate) fn start_with_yields<D, W>(yields: usize, database: D, write: W) -> Arc<Self>
    where
        D: Send + Sync + 'static,
        W: for<'a> Fn(&'a D, &'a [T]) -> BoxFuture<'a, sqlx::Result<Vec<R>>> + Send + Sync + 'static,
    {
        let (queue, queue_rx) = mpsc::channel(QUEUE_MAX);
        tokio::spawn(write_batches(yields, database, write, queue_rx));
        Arc::new(Self { queue })
    }

    /// Writes a row, and returns when it is committed.
    pub async fn write(&self, row: T) -> sqlx::Result<R> {
        let (result_tx, result_rx) = oneshot::channel();
        timeout(WAIT_MAX, self.queue.send((row, result_tx)))
            .await
            .map_err(|_| timed_out("the write queue is full"))?
            .map_err(|_| sqlx::Error::WorkerCrashed)?;

        // If the task is gone because its runtime is shutting down, the row may have been committed.
        result_rx.await.unwrap_or_else(|_| Err(commit_error(sqlx::Error::WorkerCrashed)))
    }
}

/// The background task: writes one batch after another, until the queue is closed.
async fn write_batches<D, T, R>(
    yields: usize,
    database: D,
    write: impl for<'a> Fn(&'a D, &'a [T]) -> BoxFuture<'a, sqlx::Result<Vec<R>>>,
    mut queue: mpsc::Receiver<QueuedRow<T, R>>,
) {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, BATCH_MAX).await > 0 {
        for _ in 0..yields {
            yield_now().await;
            while batch.len() < BATCH_MAX
                && let Ok(row) = queue.try_recv()
            {
                batch.push(row);
            }
        }

        // Skip the rows whose callers were cancelled.
        let (rows, mut callers): (Vec<_>, Vec<_>) =
            batch.drain(..).filter(|(_, caller)| !caller.is_closed()).unzip();
        if rows.is_empty() {
            continue;
        }

        match write(&database, &rows).await {
            Ok(results) => {
                for (caller, result) in callers.into_iter().zip(results) {
                    _ = caller.send(Ok(result));
                }
            }
            Err(error) if rows.len() == 1 => _ = callers.remove(0).send(Err(error)),
            Err(error) if is_retryable(&error) || is_outcome_unknown(&error) => {
                for caller in callers {
                    _ = caller.send(Err(copy_error(&error)));
                }
            }

            // One invalid row may have failed the whole batch, so retry each row alone.
            Err(_) => {
                for (row, caller) in rows.iter().zip(callers) {
                    let result = write(&database, slice::from_ref(row)).await;
                    _ = caller.send(result.map(|mut results| results.remove(0)));
                }
            }
        }
    }
}

/// Copies a batch's error for one of its callers, keeping its classification.
fn copy_error(error: &sqlx::Error) -> sqlx::Error {
    if is_outcome_unknown(error) {
        commit_error(sqlx::Error::Protocol(error.to_string()))
    } else if is_write_rejection(error) {
        cannot_write(error)
    } else {
        // Nothing was written, and the same row may be tried again.
        CustomError::Transient(error.to_string()).into()
    }
}
