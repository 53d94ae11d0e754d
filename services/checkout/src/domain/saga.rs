//! The purchase saga: a purchase from the request to the tickets, as a pure state machine without
//! clock and I/O. [`Saga::state`] says which step comes next, [`Saga::record`] takes its outcome.
//! The task that executes the steps is called the *driver* (`driver.rs`).
//!
//! # Steps
//!
//! | step | undone by | service | can be refused |
//! |---|---|---|---|
//! | place hold | release hold | inventory | sold out, limit, unknown event, … |
//! | authorize | void payment | billing | declined |
//! | **confirm hold** (the pivot) | nothing | inventory | only if the hold has expired, was released or is missing |
//! | capture | refund, if the buyer cancels | billing | only if the card gateway has ended the authorization |
//!
//! The buyer gets the answer after the pivot. The money is reserved by then, and is captured soon afterwards.
//!
//! ```text
//! a sale:            place hold ─▶ authorize ─▶ confirm hold ─▶ capture ─▶ completed
//! a step is refused: release hold ─▶ void payment ─▶ rejected
//! a sale is undone:  refund ─▶ cancelled
//! ```
//!
//! The release and the void are skipped if it is certain that they have nothing to undo.
//!
//! Before the pivot everything can be undone. After it the tickets exist, and can only be made
//! invalid. If the capture is refused, the tickets are revoked, and the purchase ends as cancelled.
//!
//! # Rules
//!
//! 1. **A timeout is [`Outcome::Unknown`], never "failed".** The step is repeated with the same id
//!    until there is an answer.
//! 2. **The hold decides.** A hold is confirmed or released, never both. So undoing begins with the
//!    release: afterwards no driver can sell the seats, and the payment can be voided. If the
//!    release is refused because the hold is confirmed, the purchase is completed. This is true
//!    also while two drivers work on one purchase.
//! 3. **What may have been done is undone, too.** The services then refuse its id, so a delayed
//!    request has no effect.
//! 4. **Going forward is not saved.** The services give the same answer to a repeated step, so
//!    after a crash a purchase repeats its steps since the last save. Only the pivot, the decision
//!    to undo or to revoke, and the end must be saved ([`Saga::must_be_saved`]). A driver that gives
//!    up also saves its progress.
//!
//! The tests drive the machine through a simulated world: they fail, repeat and crash at every
//! step, and let an old driver continue beside the new one.

#[cfg(test)]
mod tests;
#[cfg(test)]
mod world;

use serde::{Deserialize, Serialize};
use ticketing_types::checkout::{NEEDS_DECISION, PurchaseStatus};
use ticketing_types::{Money, ProblemKind, inventory::Ticket};

pub use super::rejection::Rejection;

/// How far a purchase has come. Stored as JSON in the purchase's row.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Saga {
    state: State,
    /// The price, known once the seats are held.
    amount: Option<Money>,
    tickets: Vec<Ticket>,
    /// Why the purchase is rejected, or is being undone.
    why: Option<Rejection>,
    /// The services may have done more than this saga knows: a call had no answer, or another driver
    /// has worked on the purchase. A later success does not clear this, because the unanswered call
    /// may still arrive, and the other driver may have been several steps ahead.
    #[serde(rename = "maybe_done")]
    may_have_unseen_effects: bool,
    /// While the purchase is undone: whether "void payment" follows "release hold". It does whenever
    /// money may be reserved. Voiding a payment that does not exist is harmless.
    #[serde(rename = "authorized")]
    must_void: bool,
    /// Why a service refuses the next step, which must succeed. Retries continue, but a person must act.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    obstacle: Option<String>,
}

/// The step that comes next, or the end.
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
    /// Done, now or by an earlier try. Holding seats returns their price, confirming them the
    /// tickets and the price.
    Done { amount: Option<Money>, tickets: Vec<Ticket> },
    /// Refused. A retry would be refused again.
    Rejected(Rejection),
    /// Not done this time. A retry may succeed.
    Busy(Rejection),
    /// No answer: the step may have been executed.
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

    /// Whether the purchase is still on its way to the pivot: it is not sold, is not being undone,
    /// and has not ended.
    pub fn goes_forward(&self) -> bool {
        self.state.is_before_pivot()
    }

    /// Whether the step from the state `before` to this one must be saved before the next step (rule 4).
    pub fn must_be_saved(&self, before: State) -> bool {
        // Inventory may sell the seats of revoked tickets again. From then on, the buyer must not
        // see them as valid.
        let begins_to_revoke = (before, self.state) == (State::Capturing, State::RevokingTickets);
        let is_sold_or_begins_to_undo = before.is_before_pivot() && !self.state.is_before_pivot();
        is_sold_or_begins_to_undo || begins_to_revoke || self.is_over()
    }

    pub fn is_over(&self) -> bool {
        matches!(self.state, State::Completed | State::Rejected | State::Busy | State::Cancelled)
    }

    /// Takes the outcome of the step that [`Saga::state`] names.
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
            Outcome::Rejected(why) => self.record_refusal(why),
            Outcome::Busy(why) if self.has_done_nothing() => self.change_course(State::Busy, why),
            // In both cases the state stays, so the step is repeated.
            Outcome::Busy(_) => {}
            Outcome::Unknown => self.may_have_unseen_effects = true,
        }
    }

    /// Notes why the next step cannot succeed until a person acts. The note ends when that step is decided.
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
            over @ (State::Completed | State::Rejected | State::Busy | State::Cancelled) => over,
        }
    }

    fn record_refusal(&mut self, why: Rejection) {
        match self.state {
            State::PlacingHold if self.has_done_nothing() => self.change_course(State::Rejected, why),
            // Undo all that was done, or may have been done (rule 3).
            State::PlacingHold | State::Authorizing | State::ConfirmingHold => {
                let is_authorized = self.state == State::ConfirmingHold;
                self.must_void = is_authorized || self.may_have_unseen_effects;
                self.change_course(State::ReleasingHold, why);
            }
            // The hold is confirmed, so the sale stands (rule 2). For example, the buyer has cancelled
            // while an earlier driver was confirming. Confirming again returns the tickets and their price.
            State::ReleasingHold => {
                self.state = State::ConfirmingHold;
                self.why = None;
            }
            State::Capturing => self.change_course(State::RevokingTickets, why),
            // Voiding, refunding and revoking must succeed in the end, so the step is repeated.
            _ => {}
        }
    }

    /// Whether it is certain that there is nothing to undo.
    fn has_done_nothing(&self) -> bool {
        self.state == State::PlacingHold && !self.may_have_unseen_effects
    }

    /// Cancels. Returns whether that changes the course: before the pivot the purchase is undone, a
    /// completed one is refunded. In between it must first be completed; cancel again then.
    pub fn cancel(&mut self) -> bool {
        match self.state {
            State::PlacingHold | State::Authorizing | State::ConfirmingHold => {
                // The buyer's first request may still run, and may authorize the payment at any moment.
                self.must_void = true;
                let why = Rejection::of_kind(
                    ProblemKind::PurchaseCancelled,
                    "the purchase was cancelled; nothing was charged",
                );
                self.change_course(State::ReleasingHold, why);
                true
            }
            State::Completed => {
                self.state = State::Refunding;
                true
            }
            _ => false,
        }
    }

    fn change_course(&mut self, state: State, why: Rejection) {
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
    pub fn has_invalid_tickets(&self) -> bool {
        matches!(self.state, State::Refunding | State::RevokingTickets | State::Cancelled)
    }

    /// Why the purchase is rejected, or is being undone.
    pub fn rejection(&self) -> Option<&Rejection> {
        self.why.as_ref()
    }

    pub(crate) fn reason(&self) -> Option<&str> {
        if self.obstacle.is_some() {
            return Some(NEEDS_DECISION);
        }
        self.rejection().map(|why| why.slug.as_str())
    }
}
