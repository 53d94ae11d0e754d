//! [`Batch`]: writes together what several callers want to write at the same moment.
//!
//! A write costs a round trip to the database and a commit, which waits for the disk: as much for one row as
//! for many. So a task collects the rows that arrive while it writes those before. Their callers continue
//! when they are committed.
//!
//! If a batch fails, each of its rows is written again alone. So a row that is refused changes nothing for
//! the others.

use std::{slice, sync::Arc};

use futures::future::BoxFuture;
use tokio::{
    sync::{mpsc, oneshot},
    task::yield_now,
    time::timeout,
};

use crate::{
    errors::{
        Condition, cannot_write, commit_error, is_outcome_unknown, is_refusal_to_write, is_retryable,
        timed_out,
    },
    pool::WAIT_MAX,
};

/// Rows that wait. More callers than that wait for room in the queue.
const QUEUE_MAX: usize = 256;
/// Rows of one batch. Bounds how long the first one waits for its commit.
const BATCH_MAX: usize = 32;
/// How often other tasks may run before a batch is written. A caller that was just answered often writes
/// again.
const OTHERS_TURNS: usize = 3;

/// Collects rows of type `T`, each with a result of type `R`. Its task ends when this is dropped.
#[derive(Debug)]
pub struct Batch<T, R> {
    queue: mpsc::Sender<(T, oneshot::Sender<sqlx::Result<R>>)>,
}

impl<T: Send + Sync + 'static, R: Send + 'static> Batch<T, R> {
    /// `write` writes all rows to `database` or none, and returns their results in the same order.
    pub fn start<D, W>(database: D, write: W) -> Arc<Self>
    where
        D: Send + Sync + 'static,
        W: for<'a> Fn(&'a D, &'a [T]) -> BoxFuture<'a, sqlx::Result<Vec<R>>> + Send + Sync + 'static,
    {
        Self::start_with(OTHERS_TURNS, database, write)
    }

    /// Starts with another number of [`OTHERS_TURNS`].
    pub(crate) fn start_with<D, W>(others_turns: usize, database: D, write: W) -> Arc<Self>
    where
        D: Send + Sync + 'static,
        W: for<'a> Fn(&'a D, &'a [T]) -> BoxFuture<'a, sqlx::Result<Vec<R>>> + Send + Sync + 'static,
    {
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        tokio::spawn(run(others_turns, database, write, waiting));
        Arc::new(Self { queue })
    }

    /// Writes a row, and returns when it is committed.
    pub async fn write(&self, row: T) -> sqlx::Result<R> {
        let (caller, result) = oneshot::channel();
        let sent = timeout(WAIT_MAX, self.queue.send((row, caller))).await;
        sent.map_err(|_| timed_out("the write queue is full"))?.map_err(|_| sqlx::Error::WorkerCrashed)?;
        // A task that is gone, because its runtime ends, does not say what it has committed.
        result.await.unwrap_or_else(|_| Err(commit_error(sqlx::Error::WorkerCrashed)))
    }
}

async fn run<D, T, R>(
    others_turns: usize,
    database: D,
    write: impl for<'a> Fn(&'a D, &'a [T]) -> BoxFuture<'a, sqlx::Result<Vec<R>>>,
    mut queue: mpsc::Receiver<(T, oneshot::Sender<sqlx::Result<R>>)>,
) {
    let mut waiting = Vec::new();
    while queue.recv_many(&mut waiting, BATCH_MAX).await > 0 {
        for _ in 0..others_turns {
            yield_now().await;
            while waiting.len() < BATCH_MAX
                && let Ok(row) = queue.try_recv()
            {
                waiting.push(row);
            }
        }
        // Without those whose callers are gone.
        let (rows, mut callers): (Vec<_>, Vec<_>) =
            waiting.drain(..).filter(|(_, caller)| !caller.is_closed()).unzip();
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
                    _ = caller.send(Err(error_of_row(&error)));
                }
            }
            Err(_) => {
                for (row, caller) in rows.iter().zip(callers) {
                    let result = write(&database, slice::from_ref(row)).await;
                    _ = caller.send(result.map(|mut results| results.remove(0)));
                }
            }
        }
    }
}

/// What the failure of a batch means to each of its rows.
fn error_of_row(error: &sqlx::Error) -> sqlx::Error {
    match is_outcome_unknown(error) {
        true => commit_error(sqlx::Error::Protocol(error.to_string())),
        false if is_refusal_to_write(error) => cannot_write(error),
        // Nothing was written, and the same row may be tried again.
        false => Condition::Passing(error.to_string()).into(),
    }
}
