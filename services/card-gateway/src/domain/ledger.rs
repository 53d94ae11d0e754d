//! Executes a call: reads the ledger entries of its reference, decides (`rules.rs`), and appends an entry.
//!
//! The *ledger* is the gateway's record of the calls that it has executed. A *reference* is the merchant's
//! payment id.
//!
//! This uses optimistic concurrency instead of a lock. A reference's entries are numbered, and a new entry
//! gets the next number. If another call has appended an entry since the read, the database rejects the
//! duplicate number, and the call reads again. The idempotency key is part of the entry, so a retry always
//! finds it.

use ticketing_types::gateway::{Capture, EntryKind};
use ticketing_types::log_purchase;
use timestamp::Timestamp;
use uuid::Uuid;

use super::card::ResponseMode;
use super::history::{Entry, History};
use super::rules::{self, Call, Decision, NewEntry, Rejection};
use crate::store::{Append, NumberedEntry, RelatedEntries, Store};

/// The most attempts to append an entry. Each conflict means that another call has succeeded.
const ATTEMPTS_MAX: u32 = 100;

/// The payment gateway's ledger. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Ledger {
    pub(crate) store: Store,
}

/// A call's ledger entry, and how to respond.
#[derive(Debug)]
pub(crate) struct Executed {
    pub(crate) entry: Entry,
    /// Whether the call is a retry, whose entry already existed.
    pub(crate) replayed: bool,
    pub(crate) response_mode: ResponseMode,
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LedgerError {
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// Every attempt to append had a conflict.
    #[error("other calls changed this reference {ATTEMPTS_MAX} times in a row; nothing was done")]
    Contended,
    #[error(transparent)]
    Database(#[from] sqlx::Error),
}

impl Ledger {
    /// Executes a call, or finds its entry if it is a retry.
    pub(crate) async fn execute(&self, call: &Call) -> Result<Executed, LedgerError> {
        // 1. Read. An authorization is usually its reference's first call, so it skips the read. If entries
        //    do exist, step 3 gets a conflict.
        let mut related = match call {
            Call::Authorize(_) => RelatedEntries::default(),
            _ => self.store.find(call.reference(), call.key()).await?,
        };
        for _ in 0..ATTEMPTS_MAX {
            // 2. Decide.
            let new_entry = match rules::decide(call, related.entry_with_key.as_ref(), &related.history)? {
                Decision::Replay(entry) => {
                    return Ok(Executed { entry, replayed: true, response_mode: ResponseMode::Immediate });
                }
                Decision::Append(new_entry) => new_entry,
            };

            // 3. Append. A failure gets an entry, too, so that the test card `card_flaky` fails only once.
            let response_mode = new_entry.response_mode;
            let numbered = next_entry(call, new_entry, &related.history);
            match self.store.append(numbered.clone()).await? {
                Append::Written if numbered.entry.kind == EntryKind::Failure => {
                    return Err(Rejection::FailedBeforeCharging.into());
                }
                Append::Written => {
                    log_entry(&numbered.entry, &related.history);
                    return Ok(Executed { entry: numbered.entry, replayed: false, response_mode });
                }
                Append::Conflict => related = self.store.find(call.reference(), call.key()).await?,
            }
        }
        Err(LedgerError::Contended)
    }

    /// Executes captures with one read and one write, and returns their entries. Omits a capture if it is
    /// rejected, its test card delays or drops the response, or its entry has a conflict.
    pub(crate) async fn capture_many(&self, captures: Vec<Capture>) -> sqlx::Result<Vec<Entry>> {
        // 1. Read.
        let references: Vec<_> = captures.iter().map(|capture| capture.reference.clone()).collect();
        let mut histories = self.store.histories(&references).await?;

        // 2. Decide.
        let mut captured = Vec::new();
        let mut to_append = Vec::new();
        let mut their_histories = Vec::new();
        for capture in captures {
            // `remove` skips a second capture of the same reference, which would get the same entry number.
            let Some(history) = histories.remove(&capture.reference) else { continue };
            let entry_with_key = history.entries.iter().find(|entry| entry.key == capture.key);
            let call = Call::Capture(capture);
            match rules::decide(&call, entry_with_key, &history) {
                Ok(Decision::Replay(entry)) => captured.push(entry),
                Ok(Decision::Append(new_entry)) if new_entry.response_mode == ResponseMode::Immediate => {
                    to_append.push(next_entry(&call, new_entry, &history));
                    their_histories.push(history);
                }
                // The merchant can send these individually.
                Ok(Decision::Append(_)) | Err(_) => {}
            }
        }

        // 3. Append.
        let results = self.store.append_all(&to_append).await?;
        for ((numbered, history), result) in to_append.into_iter().zip(their_histories).zip(results) {
            if result == Append::Written {
                log_entry(&numbered.entry, &history);
                captured.push(numbered.entry);
            }
        }
        Ok(captured)
    }
}

/// Logs an entry that was appended to `history`. Only the gateway knows whether a retry charged again.
fn log_entry(entry: &Entry, history: &History) {
    let is_repeat = history.entries.iter().any(|earlier| earlier.kind == entry.kind);
    let amount = entry.amount;
    match (entry.kind, is_repeat) {
        (EntryKind::Authorize, false) => log_purchase!(INFO; %amount, "card authorized"),
        (EntryKind::Refund, _) => log_purchase!(INFO; %amount, "money refunded"),
        // A warning has its own rate limit, so this damage does not disappear among the sales.
        (EntryKind::Authorize, true) => tracing::warn!(%amount, "card authorized again for the same payment"),
        (EntryKind::Capture, true) => tracing::warn!(%amount, "money captured again for the same payment"),
        _ => {}
    }
}

/// Returns the entry that a call adds to this history, with the next number.
fn next_entry(call: &Call, new_entry: NewEntry, history: &History) -> NumberedEntry {
    let id = Uuid::now_v7().to_string();
    // A failure must not use up the call's key: a retry with that key has to be executed.
    let key = if new_entry.kind == EntryKind::Failure { id.clone() } else { call.key().to_owned() };
    let entry = Entry {
        id,
        key,
        reference: call.reference().clone(),
        kind: new_entry.kind,
        card: new_entry.card,
        authorization_id: new_entry.authorization_id,
        amount: new_entry.amount,
        at: Timestamp::now(),
    };
    NumberedEntry { number: i64::try_from(history.entries.len()).unwrap_or(i64::MAX), entry }
}
