//! The purchase saga: a sequence of steps in two services. If a step is rejected before the sale is
//! committed, *compensations* undo the earlier ones.
//!
//! This is a pure state machine, without clock or I/O. [`Saga::state`] names the next step, and
//! [`Saga::record`] takes its outcome. The saga orchestrator in `driver.rs` executes the steps.
//!
//! # Steps
//!
//! | step | compensation | service | can be rejected |
//! |---|---|---|---|
//! | place hold | release hold | inventory | sold out, limit, unknown event, … |
//! | authorize | void payment | billing | declined |
//! | **confirm hold** (the pivot) | none | inventory | only if the hold has expired, was released or is missing |
//! | capture | none; a cancellation refunds it | billing | only if the payment gateway has ended the authorization |
//!
//! The *pivot* is the step that commits the sale, so the buyer gets the response after it. The money is
//! reserved by then, and is captured soon afterwards.
//!
//! ```text
//! a sale:             place hold ─▶ authorize ─▶ confirm hold ─▶ capture ─▶ completed
//! a rejected step:    release hold ─▶ void payment ─▶ rejected
//! a cancelled sale:   refund ─▶ cancelled
//! ```
//!
//! The release and the void are skipped if they certainly have nothing to compensate.
//!
//! Every step before the pivot can be compensated. After it, the tickets exist, and can only be invalidated.
//! If the capture is rejected, the tickets are revoked, and the purchase ends as cancelled.
//!
//! # Rules
//!
//! 1. **A timeout is [`Outcome::Unknown`], never a failure.** The step is retried with the same id until its
//!    outcome is known.
//! 2. **The hold's status decides the sale.** A hold is confirmed or released, never both. So compensation
//!    starts with the release: afterwards no driver can sell the seats, and the payment can be voided. If the
//!    release is rejected because the hold is confirmed, the purchase is completed instead. This also holds
//!    while two drivers work on one purchase.
//! 3. **Steps with an unknown outcome are also compensated.** The services then reject the purchase's id, so
//!    a delayed request has no effect.
//! 4. **Forward progress need not be saved.** The steps are idempotent, so after a crash a purchase repeats
//!    those since its last save. Only the pivot, the decision to compensate or revoke, and the final state
//!    must be saved (`Saga::must_be_saved`). A driver that gives up also saves its progress.
//!
//! The tests run the state machine against a model of the services. They inject a failure, a duplicate and a
//! crash at every step, and let an old driver continue beside the new one.

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};
use ticketing_types::checkout::{NEEDS_DECISION, PurchaseStatus};
use ticketing_types::{Money, ProblemKind, inventory::Ticket};

use super::rejection::Rejection;

/// A purchase's progress, stored as JSON in its row.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Saga {
    state: State,
    /// The price, known once the seats are held.
    amount: Option<Money>,
    tickets: Vec<Ticket>,
    /// Why the purchase is rejected, or is being compensated.
    why: Option<Rejection>,
    /// Whether the services may have done more than this saga knows, because a call got no response or
    /// another driver has worked on the purchase. A later success does not clear this: the lost call may
    /// still arrive, and the other driver may have been several steps ahead.
    #[serde(rename = "maybe_done")]
    may_have_unseen_effects: bool,
    /// During compensation, whether "void payment" must follow "release hold". It must whenever money may be
    /// reserved. Voiding a payment that does not exist is harmless.
    #[serde(rename = "authorized")]
    must_void: bool,
    /// Describes an unexpected rejection of the next step, which the saga can neither skip nor compensate.
    /// Retries continue, but an operator must intervene.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
}

/// The next step, or a final state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    #[default]
    PlacingHold,
    Authorizing,
    ConfirmingHold,
    Capturing,
    Completed,

    ReleasingHold,
    VoidingPayment,
    Rejected,
    /// Inventory was busy, and nothing was done. The purchase is deleted, unless its buyer has its id.
    Busy,

    Refunding,
    Cancelled,
    /// The money cannot be captured, so the tickets are cancelled.
    RevokingTickets,
}

impl State {
    fn is_before_pivot(self) -> bool {
        matches!(self, Self::PlacingHold | Self::Authorizing | Self::ConfirmingHold)
    }
}

/// The outcome of a step.
#[derive(Debug, Clone, PartialEq)]
pub enum Outcome {
    /// The step succeeded, now or in an earlier attempt. Placing the hold returns the price, and confirming
    /// it returns the tickets and the price.
    Done { amount: Option<Money>, tickets: Vec<Ticket> },
    /// The step was rejected, and a retry would be rejected too.
    Rejected(Rejection),
    /// This attempt had no effect, but a retry may succeed.
    Busy(Rejection),
    /// There was no response, so the step may have been executed.
    Unknown,
}

impl Saga {
    pub fn state(&self) -> State {
        self.state
    }

    /// Marks a saga that was read from the database: its last driver may have executed this step
    /// and later ones (rule 4).
    pub fn resume(mut self) -> Self {
        self.confirm_again_if_price_is_missing();
        self.may_have_unseen_effects |= self.state.is_before_pivot();
        self
    }

    /// A stored sale from an older release may have tickets but no price. Repeating the step
    /// "confirm hold" is harmless, and returns both.
    fn confirm_again_if_price_is_missing(&mut self) {
        if self.amount.is_none() && !self.tickets.is_empty() {
            *self = Self { state: State::ConfirmingHold, ..Self::default() };
        }
    }

    /// Whether the purchase is before the pivot: not sold, not compensating and not finished.
    pub(crate) fn goes_forward(&self) -> bool {
        self.state.is_before_pivot()
    }

    /// Whether the step from the state `before` to this one must be saved before the next step (rule 4).
    pub(crate) fn must_be_saved(&self, before: State) -> bool {
        // Inventory may sell the seats of revoked tickets again. From then on, the buyer must not
        // see them as valid.
        let begins_to_revoke = before == State::Capturing && self.state == State::RevokingTickets;
        let is_sold_or_compensating = before.is_before_pivot() && !self.state.is_before_pivot();
        is_sold_or_compensating || begins_to_revoke || self.is_over()
    }

    /// Whether the saga is in a final state.
    pub fn is_over(&self) -> bool {
        matches!(self.state, State::Completed | State::Rejected | State::Busy | State::Cancelled)
    }

    /// Records the outcome of the step that [`Saga::state`] names, and moves to the next state.
    pub fn record(&mut self, outcome: Outcome) {
        if matches!(outcome, Outcome::Done { .. } | Outcome::Rejected(_)) {
            self.obstacle = None;
        }
        match outcome {
            Outcome::Done { amount, tickets } => {
                self.amount = self.amount.or(amount);
                self.tickets.extend(tickets);
                self.state = self.state_after_success();
            }
            Outcome::Rejected(why) => self.record_rejection(why),
            Outcome::Busy(why) if self.has_done_nothing() => self.abort_to(State::Busy, why),
            // In both cases the state is unchanged, so the step is retried.
            Outcome::Busy(_) => {}
            Outcome::Unknown => self.may_have_unseen_effects = true,
        }
    }

    /// Records why the next step needs manual intervention. The note is cleared once that step succeeds or is
    /// rejected.
    pub(super) fn record_obstacle(&mut self, why: String) {
        self.obstacle = Some(why);
    }

    pub(super) fn obstacle(&self) -> Option<&str> {
        self.obstacle.as_deref()
    }

    fn state_after_success(&self) -> State {
        match self.state {
            State::PlacingHold => State::Authorizing,
            State::Authorizing => State::ConfirmingHold,
            State::ConfirmingHold => State::Capturing,
            State::Capturing => State::Completed,
            State::ReleasingHold if self.must_void => State::VoidingPayment,
            State::ReleasingHold | State::VoidingPayment => State::Rejected,
            State::Refunding | State::RevokingTickets => State::Cancelled,
            final_state @ (State::Completed | State::Rejected | State::Busy | State::Cancelled) => {
                final_state
            }
        }
    }

    fn record_rejection(&mut self, why: Rejection) {
        match self.state {
            State::PlacingHold if self.has_done_nothing() => self.abort_to(State::Rejected, why),
            // Compensate every step that was or may have been executed (rule 3).
            State::PlacingHold | State::Authorizing | State::ConfirmingHold => {
                let is_authorized = self.state == State::ConfirmingHold;
                self.must_void = is_authorized || self.may_have_unseen_effects;
                self.abort_to(State::ReleasingHold, why);
            }
            // The hold is confirmed, so the sale stands (rule 2). For example, the buyer has cancelled
            // while an earlier driver was confirming. Confirming again returns the tickets and their price.
            State::ReleasingHold => {
                self.state = State::ConfirmingHold;
                self.why = None;
            }
            State::Capturing => self.abort_to(State::RevokingTickets, why),
            // Voiding, refunding and revoking must eventually succeed, so the step is retried.
            _ => {}
        }
    }

    /// Whether there is certainly nothing to compensate.
    fn has_done_nothing(&self) -> bool {
        self.state == State::PlacingHold && !self.may_have_unseen_effects
    }

    /// Cancels the purchase, and returns whether its state changed. Before the pivot it is compensated, and
    /// once completed it is refunded. In between, it must first be completed, and then cancelled again.
    pub fn cancel(&mut self) -> bool {
        match self.state {
            State::PlacingHold | State::Authorizing | State::ConfirmingHold => {
                // The buyer's first request may still run, and may authorize the payment at any moment.
                self.must_void = true;
                let why = Rejection::of_kind(
                    ProblemKind::PurchaseCancelled,
                    "the purchase was cancelled; nothing was charged",
                );
                self.abort_to(State::ReleasingHold, why);
                true
            }
            State::Completed => {
                self.state = State::Refunding;
                true
            }
            _ => false,
        }
    }

    /// Leaves the path to a completed sale, and records why.
    fn abort_to(&mut self, state: State, why: Rejection) {
        self.state = state;
        self.why = Some(why);
    }

    /// The status that the buyer sees. It is `completed` as soon as the tickets exist; the money is
    /// captured a moment later.
    pub fn status(&self) -> PurchaseStatus {
        match self.state {
            State::Capturing | State::Completed => PurchaseStatus::Completed,
            State::Rejected | State::Busy => PurchaseStatus::Rejected,
            State::Cancelled => PurchaseStatus::Cancelled,
            _ => PurchaseStatus::Pending,
        }
    }

    pub fn amount(&self) -> Option<Money> {
        self.amount
    }

    pub fn tickets(&self) -> &[Ticket] {
        &self.tickets
    }

    /// Whether the tickets are cancelled, or are about to be.
    pub(crate) fn has_invalid_tickets(&self) -> bool {
        matches!(self.state, State::Refunding | State::RevokingTickets | State::Cancelled)
    }

    /// Why the purchase is rejected, or is being compensated.
    pub fn rejection(&self) -> Option<&Rejection> {
        self.why.as_ref()
    }

    /// Returns the slug that tells why the purchase is stuck or has failed, such as `sold-out`.
    pub(crate) fn reason(&self) -> Option<&str> {
        if self.obstacle.is_some() {
            return Some(NEEDS_DECISION);
        }
        self.rejection().map(|why| why.slug.as_str())
    }
}
