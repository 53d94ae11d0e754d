//! Batched lookup of idempotency keys: finds the retries among the requests that are queued or about to be
//! rejected.
//!
//! Under overload, and after an event has sold out, these are most of the requests. A statement for each
//! would take connections and CPU time from the running purchases. So one statement runs at a time, and the
//! keys that arrive meanwhile form the next batch.

use std::collections::HashSet;
use std::time::Duration;

use service_db::{Db, Engine, with_reader};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::Store;
use crate::domain::purchase::Order;

/// The most keys per statement, and the queue's capacity.
const BATCH_MAX: usize = 1024;
/// How long a request waits for others that can share its statement.
const BATCHING_DELAY: Duration = Duration::from_millis(50);

/// Selects the keys that are in use. `$1` is a JSON list of `[buyer, idempotency_key]` pairs.
const ON_SQLITE: &str = "select buyer, idempotency_key from json_each($1) as asked \
    cross join purchase where buyer = asked.value ->> 0 and idempotency_key = asked.value ->> 1";
/// With `limit`, each key is looked up in the index, whatever size the planner expects the table to have.
const ON_POSTGRES: &str = "select found.* from json_array_elements($1::json) as asked, lateral \
    (select buyer, idempotency_key from purchase \
     where buyer = asked.value ->> 0 and idempotency_key = asked.value ->> 1 limit 1) as found";

/// A buyer and an idempotency key.
type Key = (String, String);

/// A request to the lookup task, which replies whether the key is in use.
struct KeyLookup {
    key: Key,
    batching: Batching,
    reply_tx: oneshot::Sender<bool>,
}

/// When the batch with this lookup is read.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Batching {
    /// At once, together with any delayed lookups that are waiting.
    Immediate,
    /// After up to [`BATCHING_DELAY`], which makes the batch larger.
    Delayed,
}

/// A handle to the lookup task, which stops when the last clone is dropped.
#[derive(Debug, Clone)]
pub(super) struct KeyReader {
    queue: mpsc::Sender<KeyLookup>,
}

impl Store {
    /// Whether a purchase has the buyer and the key of this order. `None` if the database has failed.
    pub(crate) async fn is_key_in_use(&self, order: &Order, batching: Batching) -> Option<bool> {
        let key = (order.buyer.to_string(), order.idempotency_key.clone());
        let (reply_tx, reply_rx) = oneshot::channel();
        self.key_reader.queue.send(KeyLookup { key, batching, reply_tx }).await.ok()?;
        reply_rx.await.ok()
    }
}

impl KeyReader {
    pub(super) fn start(db: Db) -> Self {
        let (queue, receiver) = mpsc::channel(BATCH_MAX);
        tokio::spawn(serve_lookups(db, receiver));
        Self { queue }
    }
}

/// The lookup task: reads one batch of keys at a time.
async fn serve_lookups(db: Db, mut receiver: mpsc::Receiver<KeyLookup>) {
    while let Some(mut batch) = next_batch(&mut receiver).await {
        // Skip callers that no longer wait, such as requests that have left the admission queue.
        batch.retain(|lookup| !lookup.reply_tx.is_closed());
        if batch.is_empty() {
            continue;
        }
        match keys_in_use(&db, &batch).await {
            Ok(in_use) => {
                for KeyLookup { key, reply_tx, .. } in batch {
                    _ = reply_tx.send(in_use.contains(&key));
                }
            }
            // Dropping the batch closes its reply channels, so each caller gets `None`.
            Err(error) => tracing::debug!(%error, "idempotency key lookup failed"),
        }
    }
}

/// Collects lookups until an immediate one arrives, the batch is full, or the batching delay ends.
async fn next_batch(receiver: &mut mpsc::Receiver<KeyLookup>) -> Option<Vec<KeyLookup>> {
    let mut batch = vec![receiver.recv().await?];
    let deadline = Instant::now() + BATCHING_DELAY;
    while batch.len() < BATCH_MAX
        && batch.last().is_some_and(|last| last.batching == Batching::Delayed)
        && let Ok(Some(lookup)) = timeout_at(deadline, receiver.recv()).await
    {
        batch.push(lookup);
    }

    // Add the lookups that are already queued, which needs no waiting.
    while batch.len() < BATCH_MAX
        && let Ok(lookup) = receiver.try_recv()
    {
        batch.push(lookup);
    }
    Some(batch)
}

async fn keys_in_use(db: &Db, batch: &[KeyLookup]) -> sqlx::Result<HashSet<Key>> {
    let keys: Vec<_> = batch.iter().map(|lookup| &lookup.key).collect();
    let keys_json = serde_json::to_string(&keys).expect("a list of texts");
    let sql = match db.engine() {
        Engine::Sqlite => ON_SQLITE,
        Engine::Postgres => ON_POSTGRES,
    };
    let found: Vec<Key> = with_reader!(db, c => sqlx::query_as(sql).bind(&keys_json).fetch_all(c).await)?;
    Ok(found.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::Batching::{Delayed, Immediate};
    use super::*;

    const GAP: Duration = Duration::from_millis(10);

    /// Sends the lookups `gap` apart. Returns the first batch's size, and its delay on the paused clock.
    async fn first_batch(lookups: Vec<Batching>, gap: Duration) -> (usize, Duration) {
        let (queue, mut receiver) = mpsc::channel(lookups.len());
        let started = Instant::now();
        let send = async {
            for batching in lookups {
                let lookup = KeyLookup { key: Key::default(), batching, reply_tx: oneshot::channel().0 };
                queue.try_send(lookup).unwrap();
                if !gap.is_zero() {
                    sleep(gap).await;
                }
            }
        };
        let receive = async { (next_batch(&mut receiver).await.unwrap().len(), started.elapsed()) };
        let ((), size_and_delay) = tokio::join!(send, receive);
        size_and_delay
    }

    #[tokio::test(start_paused = true)]
    async fn delayed_lookups_share_one_batching_delay() {
        let (size, delay) = first_batch(vec![Delayed, Delayed, Delayed], GAP).await;
        assert_eq!(size, 3);
        assert_eq!(delay, BATCHING_DELAY);
    }

    #[tokio::test(start_paused = true)]
    async fn an_immediate_lookup_ends_the_batching_delay() {
        let (size, delay) = first_batch(vec![Delayed, Delayed, Immediate], GAP).await;
        assert_eq!(size, 3);
        assert_eq!(delay, 2 * GAP);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_batch_does_not_delay_the_lookups_behind_it() {
        let lookups = (0..BATCH_MAX).map(|_| Delayed).chain([Immediate]).collect();
        let (size, delay) = first_batch(lookups, Duration::ZERO).await;
        assert_eq!(size, BATCH_MAX);
        assert_eq!(delay, Duration::ZERO);
    }
}
