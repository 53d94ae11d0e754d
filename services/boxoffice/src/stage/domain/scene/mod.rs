//! A scene: two real purchases that the presenter runs step by step (lock, read, write, unlock, charge).
//!
//! This module is the state that the page shows, without I/O. The presenter's [`Action`]s change how far the
//! purchases may run. `stage/workers/scenes` sets the services' breakpoints accordingly, and records their
//! reports here. Nothing is predicted: a lock has expired only when the lock cluster says so, and the result
//! comes from the audit. The page draws each purchase as a [`Column`].

mod column;
mod setup;
mod votes;

use std::time::Instant;

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use service_kit::Problem;
use service_kit::breakpoints::BreakpointSettings;
use ticketing_types::audit::AuditReport;
use ticketing_types::stepping::Row;
use ticketing_types::{EventId, ProblemKind};
use utoipa::ToSchema;

use self::column::{Column, KeepAlive};
pub(crate) use self::setup::{Challenge, Setup};
use self::votes::Votes;
pub(crate) use self::votes::{SavedVotes, Vote};
use super::poll::Poll;
use super::question::PollResult;
use crate::domain::audit::{Statement, is_complete};

/// What the presenter does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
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
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub(crate) struct Scene {
    /// Each scene has its own event.
    pub(crate) event_id: EventId,
    pub(crate) setup: Setup,
    started_at: DateTime<Utc>,
    #[schema(value_type = Vec<Column>)]
    pub(crate) columns: [Column; 2],
    /// Null if it could not be read.
    pub(crate) row: Option<Row>,
    lock: LockState,
    /// Null if they could not be read.
    pub(crate) statements: Option<Vec<Statement>>,
    /// Whether the phones ask for a guess.
    has_vote: bool,
    #[serde(serialize_with = "votes::serialize")]
    #[schema(value_type = Votes)]
    pub(crate) votes: Poll,
    /// From the audit, when both purchases have ended.
    pub(crate) result: Option<SceneResult>,
}

/// The lock, as the lock cluster reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
pub(crate) enum LockState {
    /// The protection has no lock.
    Unused,
    /// The lock cluster did not respond.
    Unknown,
    Free,
    Held {
        token: u64,
    },
}

/// The audit's numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct SceneResult {
    sold: i64,
    oversold: i64,
    double_charged: i64,
}

impl Scene {
    pub(crate) fn new(event_id: EventId, setup: Setup, has_vote: bool, started_at: DateTime<Utc>) -> Self {
        Self {
            event_id,
            setup,
            started_at,
            columns: Default::default(),
            row: None,
            lock: if setup.has_lock() { LockState::Unknown } else { LockState::Unused },
            statements: Some(Vec::new()),
            has_vote,
            votes: Poll::new(votes::OPTION_COUNT),
            result: None,
        }
    }

    /// Applies an action, or changes nothing and says why.
    pub(crate) fn act(&mut self, action: Action, now: Instant) -> Result<(), Problem> {
        match action {
            Action::StepFirst => self.start_next_step(0, now)?,
            Action::StepSecond => self.start_next_step(1, now)?,
            Action::ExpireLock if !self.setup.has_lock() => {}
            Action::ExpireLock => {
                let Some(holder) = self.columns.iter_mut().find(|column| column.token().is_some()) else {
                    return Err(action_refused("no purchase holds the lock"));
                };
                holder.keep_alive = KeepAlive::Stopped;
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
    fn start_next_step(&mut self, index: usize, now: Instant) -> Result<(), Problem> {
        let column = &mut self.columns[index];
        if column.is_running() || column.keep_alive == KeepAlive::Stopped {
            return Err(action_refused(
                "this purchase is still in its last step, or its lock is about to expire",
            ));
        }

        // A purchase that has ended ignores its steps, so that the same clicks work under every protection.
        if !column.has_ended() {
            column.started += 1;
            column.started_at = Some(now);
        }
        Ok(())
    }

    /// Returns one purchase's breakpoint settings for a service's instances.
    pub(crate) fn orders(&self, column: usize, service: &str) -> BreakpointSettings {
        self.columns[column].orders(service, self.setup.challenge)
    }

    /// Whether a step is running, and is not blocked by the other purchase's lock.
    pub(crate) fn has_unblocked_step(&self) -> bool {
        let is_locked = self.columns.iter().any(|column| column.token().is_some());
        let waits_for_lock = |column: &Column| is_locked && column.steps.is_empty();
        self.columns.iter().any(|column| column.is_running() && !waits_for_lock(column))
    }

    /// Whether a purchase is far enough along for the audit to find a charge or a result.
    pub(crate) fn needs_audit(&self) -> bool {
        self.columns.iter().any(|column| column.is_charging() || column.has_ended())
    }

    /// Records the lock's state. Read it after the steps, or a newly granted lock could look expired.
    pub(crate) fn record_lock(&mut self, lock: LockState) {
        self.lock = lock;
        let holder_token = match lock {
            LockState::Held { token } => Some(token),
            LockState::Free => None,
            LockState::Unknown | LockState::Unused => return,
        };

        for column in &mut self.columns {
            let has_lost_lock = column.token().is_some() && column.token() != holder_token;
            if has_lost_lock {
                column.keep_alive = KeepAlive::Expired;
            }
        }
    }

    /// Sets the result once it is final. The audit must have been read after the purchases' outcomes.
    pub(crate) fn record_audit(&mut self, report: &AuditReport) {
        let have_ended = self.columns.iter().all(Column::has_ended);
        // A lock is released in the background. Wait for that, so that the final view shows it.
        let is_lock_held = matches!(self.lock, LockState::Held { .. });
        if have_ended && is_complete(report) && !is_lock_held {
            let &AuditReport { sold, oversold, double_charged, .. } = report;
            self.result = Some(SceneResult { sold, oversold, double_charged });
        }
    }

    /// Returns the right answer to the vote. A scene that has sold nothing has not tested its protection.
    pub(crate) fn vote_result(&self) -> Option<PollResult> {
        let result = self.result.filter(|result| self.has_vote && result.sold > 0)?;
        let damage = match self.setup.challenge {
            Challenge::SellTwice => result.oversold,
            Challenge::PayTwice => result.double_charged,
        };
        Some(PollResult { id: self.event_id.to_string(), right: if damage > 0 { 0 } else { 1 } })
    }

    /// Replaces this scene with a newer copy. Keeps the votes, because more may have arrived meanwhile.
    pub(crate) fn update(&mut self, newer: Self) {
        let older = std::mem::replace(self, newer);
        self.votes = older.votes;
        column::number_steps(&mut self.columns);

        // The vote closes as soon as the page shows what the result will be.
        let lost_a_reply = |column: &Column| column.loses_reply && column.is_charging();
        self.votes.is_closed =
            self.columns.iter().all(Column::is_decided) || self.columns.iter().any(lost_a_reply);
    }
}

/// Returns the error for a request that the scene cannot carry out.
pub(crate) fn action_refused(detail: &str) -> Problem {
    ProblemKind::ActionRefused.problem().detail(detail)
}
