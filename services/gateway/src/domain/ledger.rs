//! Executes a call: reads the ledger lines of its reference, decides (`rules.rs`), and appends a line.
//!
//! The *ledger* is the gateway's record of the calls that it has executed.
//! A *reference* is billing's id of a payment.
//!
//! This uses optimistic concurrency instead of a lock. A reference's lines are numbered, and a new line gets
//! the next number. If another call has appended a line since the read, the database rejects the duplicate
//! number, and the call reads again. The idempotency key is part of the line, so a retry always finds it.

use chrono::Utc;
use ticketing_types::gateway::{Capture, EntryKind};
use uuid::Uuid;

use super::card::ResponseMode;
use super::history::{History, Line};
use super::rules::{self, Call, Decision, NewLine, Rejection};
use crate::store::{Append, NumberedLine, RelatedLines, Store};

/// The most attempts to append a line. Each conflict means that another call has succeeded.
const ATTEMPTS_MAX: u32 = 100;

/// The payment gateway's ledger. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Ledger {
    pub(crate) store: Store,
}

/// A call's ledger line, and how to respond.
#[derive(Debug)]
pub(crate) struct Executed {
    pub(crate) line: Line,
    /// The call is a retry: the line existed.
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
    /// Executes a call, or finds its line if it is a retry.
    pub(crate) async fn execute(&self, call: &Call) -> Result<Executed, LedgerError> {
        // 1. Read. An authorization is usually its reference's first call, so it skips the read. If lines do
        //    exist, step 3 gets a conflict.
        let mut related = match call {
            Call::Authorize(_) => RelatedLines::default(),
            _ => self.store.find(call.reference(), call.key()).await?,
        };
        for _ in 0..ATTEMPTS_MAX {
            // 2. Decide.
            let new_line = match rules::decide(call, related.line_with_key.as_ref(), &related.history)? {
                Decision::Replay(line) => {
                    return Ok(Executed { line, replayed: true, response_mode: ResponseMode::Immediate });
                }
                Decision::Append(new_line) => new_line,
            };

            // 3. Append. A failure gets a line, too, so that `card_flaky` fails only once.
            let response_mode = new_line.response_mode;
            let numbered = next_line(call, new_line, &related.history);
            match self.store.append(numbered.clone()).await? {
                Append::Written if numbered.line.kind == EntryKind::Failure => {
                    return Err(Rejection::FailedBeforeCharging.into());
                }
                Append::Written => {
                    return Ok(Executed { line: numbered.line, replayed: false, response_mode });
                }
                Append::Conflict => related = self.store.find(call.reference(), call.key()).await?,
            }
        }
        Err(LedgerError::Contended)
    }

    /// Executes captures with one read and one write, and returns their lines. Omits a capture if it is
    /// rejected, its test card delays or drops the response, or its line has a conflict.
    pub(crate) async fn capture_many(&self, captures: Vec<Capture>) -> sqlx::Result<Vec<Line>> {
        // 1. Read.
        let references: Vec<_> = captures.iter().map(|capture| capture.reference.clone()).collect();
        let mut histories = self.store.histories(&references).await?;

        // 2. Decide.
        let mut captured = Vec::new();
        let mut to_append = Vec::new();
        for capture in captures {
            // `remove` skips a second capture of the same reference, which would get the same line number.
            let Some(history) = histories.remove(&capture.reference) else { continue };
            let line_with_key = history.lines.iter().find(|line| line.key == capture.key);
            let call = Call::Capture(capture);
            match rules::decide(&call, line_with_key, &history) {
                Ok(Decision::Replay(line)) => captured.push(line),
                Ok(Decision::Append(new_line)) if new_line.response_mode == ResponseMode::Immediate => {
                    to_append.push(next_line(&call, new_line, &history));
                }
                Ok(Decision::Append(_)) | Err(_) => {}
            }
        }

        // 3. Append.
        let results = self.store.append_all(&to_append).await?;
        for (numbered, result) in to_append.into_iter().zip(results) {
            if result == Append::Written {
                captured.push(numbered.line);
            }
        }
        Ok(captured)
    }
}

/// Returns the line that a call adds to this history, with the next number.
fn next_line(call: &Call, new_line: NewLine, history: &History) -> NumberedLine {
    let id = Uuid::now_v7().to_string();
    // A failure must not use up the call's key: a retry with that key has to be executed.
    let key = if new_line.kind == EntryKind::Failure { id.clone() } else { call.key().to_owned() };
    let line = Line {
        id,
        key,
        reference: call.reference().clone(),
        kind: new_line.kind,
        card: new_line.card,
        authorization_id: new_line.authorization_id,
        amount: new_line.amount,
        at: Utc::now(),
    };
    NumberedLine { number: i64::try_from(history.lines.len()).unwrap_or(i64::MAX), line }
}
