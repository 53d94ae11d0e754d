//! A scene: two real purchases that the presenter runs step by step (lock, read, write, unlock, charge).
//!
//! [`Scene`] is the state that the page shows, without I/O. The presenter's [`Action`]s change how far each
//! purchase, a [`Column`], may run. A [`Pair`] sets the services' breakpoints accordingly, and records their
//! reports. Nothing is predicted: a lock has expired only when the lock cluster says so, and the result comes
//! from the judge. [`PausedHolder`] plays one fixed order of steps.

#![expect(missing_docs, reason = "the comments are in the OpenAPI document, which omits obvious ones")]

mod column;
mod pair;
mod paused_holder;
mod setup;

use std::time::Instant;

use lock_api::Lock;
use serde::{Deserialize, Serialize};
use service_core::problem::Problem;
use ticketing_types::audit::Statement;
use ticketing_types::stepping::Row;
use ticketing_types::{EventId, ProblemKind};
use timestamp::Timestamp;
use utoipa::ToSchema;

pub use self::column::Column;
use self::column::KeepAlive;
pub use self::pair::Pair;
pub use self::paused_holder::{ANA, BEN, PausedHolder};
pub use self::setup::{Challenge, Protection, Setup};
use crate::judge::{self, Verdict, round_names};
use crate::{Evidence, Race};

/// What the presenter does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Starts the next step of Ana.
    StepFirst,
    /// Starts the next step of Ben, or of Ana's second click.
    StepSecond,
    /// Stops the keep-alive of the lock's holder. Does nothing under a protection without a lock.
    ExpireLock,
    /// Loses the card gateway's first reply to each charge that has not started yet.
    LoseReply,
}

/// A scene, as the page shows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Scene {
    /// Each scene has its own event.
    pub event_id: EventId,
    pub setup: Setup,
    started_at: Timestamp,
    #[schema(value_type = Vec<Column>)]
    pub columns: [Column; 2],
    /// Null if it could not be read.
    pub row: Option<Row>,
    lock: LockState,
    /// Null if they could not be read.
    pub statements: Option<Vec<Statement>>,
    /// Whether the phones ask for a guess.
    pub has_vote: bool,
    pub votes: Votes,
    /// From the audit, when both purchases have ended.
    pub result: Option<SceneResult>,
}

/// The tally.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Votes {
    pub yes: usize,
    pub no: usize,
    /// The vote closes as soon as the page shows what the result will be.
    pub is_closed: bool,
}

/// The lock, as the lock cluster reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum LockState {
    /// The protection has no lock.
    Unused,
    /// The lock cluster did not respond.
    Unknown,
    Free,
    Held {
        token: u64,
    },
}

/// The audit's numbers, and the verdict.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SceneResult {
    pub sold: i64,
    pub oversold: i64,
    pub double_charged: i64,
    #[serde(serialize_with = "round_names")]
    pub verdict: Verdict,
    pub reason: String,
    /// Whether the race took place: both purchases read the row, or queued for its lock, before one wrote.
    pub has_raced: bool,
    /// Whether the protection is a lock, but only one instance was up. A purchase then waits in that
    /// instance, and not in the lock cluster.
    pub has_one_instance: bool,
}

impl Scene {
    pub fn new(event_id: EventId, setup: Setup, has_vote: bool) -> Self {
        Self {
            event_id,
            setup,
            started_at: Timestamp::now(),
            columns: Default::default(),
            row: None,
            lock: if setup.has_lock() { LockState::Unknown } else { LockState::Unused },
            statements: Some(Vec::new()),
            has_vote,
            votes: Votes::default(),
            result: None,
        }
    }

    /// Applies an action, or changes nothing and says why.
    pub fn act(&mut self, action: Action) -> Result<(), Problem> {
        match action {
            Action::StepFirst => self.start_next_step(0)?,
            Action::StepSecond => self.start_next_step(1)?,
            Action::ExpireLock if !self.setup.has_lock() => {}
            Action::ExpireLock => {
                let Some(holder) = self.columns.iter_mut().find(|column| column.token().is_some()) else {
                    return Err(action_refused("no purchase holds the lock"));
                };
                holder.pause();
            }
            Action::LoseReply => {
                for column in &mut self.columns {
                    if !column.has_ended() && !column.is_charging() {
                        column.loses_reply = true;
                    }
                }
            }
        }
        Ok(())
    }

    /// Allows the purchase in the column `index` to run one step further.
    fn start_next_step(&mut self, index: usize) -> Result<(), Problem> {
        let column = &mut self.columns[index];
        if column.is_running() || column.keep_alive == KeepAlive::Stopped {
            return Err(action_refused(
                "this purchase is still in its last step, or its lock is about to expire",
            ));
        }

        // A purchase that has ended ignores its steps, so that the same clicks work under every protection.
        if !column.has_ended() {
            column.start(column.started + 1);
        }
        Ok(())
    }

    /// Whether a step is running, and does not wait in the lock cluster.
    pub fn has_unblocked_step(&self) -> bool {
        let is_locked = self.columns.iter().any(|column| column.token().is_some());
        let is_queued = |column: &Column| is_locked && column.steps.is_empty() && column.queued_at.is_some();
        self.columns.iter().any(|column| column.is_running() && !is_queued(column))
    }

    /// Whether a purchase is far enough along for the audit to find a charge or a result.
    pub fn needs_audit(&self) -> bool {
        self.columns.iter().any(|column| column.is_charging() || column.has_ended())
    }

    /// Records the lock's state. Read it after the steps, or a newly granted lock could look expired.
    pub fn record_lock(&mut self, lock: Option<&Lock>) {
        let Some(lock) = lock else { return self.lock = LockState::Unknown };
        let holder_token = lock.holder.as_ref().map(|holder| holder.fencing_token);
        self.lock = holder_token.map_or(LockState::Free, |token| LockState::Held { token });

        for column in &mut self.columns {
            if column.token().is_some() && column.token() != holder_token {
                column.keep_alive = KeepAlive::Expired;
            }
            if column.is_running() && column.steps.is_empty() && !lock.waiters.is_empty() {
                column.queued_at.get_or_insert_with(Instant::now);
            }
        }
    }

    /// Whether both purchases have ended. A lock is released in the background, and the final view must show
    /// that.
    pub fn is_over(&self) -> bool {
        self.columns.iter().all(Column::has_ended) && !matches!(self.lock, LockState::Held { .. })
    }

    /// Sets the result, unless the audit is incomplete.
    pub fn judge(&mut self, evidence: &Evidence) {
        let report = judge::round(evidence);
        self.result = report.is_counted().then_some(SceneResult {
            sold: report.sold,
            oversold: report.oversold,
            double_charged: report.double_charged,
            verdict: report.verdict,
            reason: report.reason,
            has_raced: report.protections.has_raced,
            has_one_instance: matches!(evidence.race, Race::Stepped { has_one_instance: true, .. }),
        });
    }

    /// Whether the page shows what the result will be.
    pub fn is_decided(&self) -> bool {
        let lost_a_reply = |column: &Column| column.loses_reply && column.is_charging();
        self.columns.iter().all(Column::is_decided) || self.columns.iter().any(lost_a_reply)
    }
}

/// Returns the error for a request that the scene cannot carry out.
pub fn action_refused(detail: &str) -> Problem {
    ProblemKind::ActionRefused.problem().detail(detail)
}
