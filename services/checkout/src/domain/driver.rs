//! The saga orchestrator, called the [`Driver`]: executes one purchase's steps, and saves their results.
//!
//! The order is saved before a driver starts. A typical purchase then holds the seats, authorizes the payment
//! and confirms the hold, with no write in between. The second write saves the tickets and the response. The
//! third follows the payment's capture, which `deferred_capture.rs` usually delegates to a worker. A rejected
//! or cancelled purchase is saved before its compensation, and again at its end.
//!
//! The first driver runs for the buyer's request. It holds a *claim*: a lease on the purchase, stored in its
//! row, which the process renews. After a crash, the lease expires within 5 seconds by default, and any
//! instance's recovery worker starts a new driver from the last saved state. The first request to cancel
//! takes over the lease at once.
//!
//! A new driver repeats the steps since that state, while the old one may still be running them. That is safe
//! because the steps are idempotent: inventory and billing deduplicate them by the purchase's id. Only the
//! driver with the newest claim can save the saga's state.

use std::time::Duration;
use std::time::Instant;

use guard::GuardError;
use service_core::problem::Failure;
use service_core::retries::Attempts;
use service_db::is_outcome_unknown;
use ticketing_types::CallContext;
use ticketing_types::checkout::PurchaseStatus;

use super::admission::EventPermit;
use super::purchase::{Purchase, now};
use super::rejection::Rejection;
use super::saga::{Outcome, State};
use super::{Checkout, steps};
use crate::store::PurchaseWrite;

/// The age up to which a purchase retries a step whose lock is unavailable.
const LOCK_RETRY_AGE_MAX: Duration = Duration::from_secs(30);

/// The orchestrator of one purchase, which holds its lease.
#[derive(Debug)]
pub struct Driver<'a> {
    pub(super) checkout: &'a Checkout,
    pub purchase: Purchase,
    pub(super) context: CallContext,
    /// A failed step is retried until this time.
    deadline: Instant,
    /// The permit from admission control. Only a new purchase has one.
    pub(super) event_permit: Option<EventPermit>,
    /// The status as of the last save, so that only a change is logged.
    saved_status: PurchaseStatus,
}

/// The point at which a driver has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// The tickets and the response are saved. Run the driver again to capture the payment.
    Sold,
    /// The final state and the response are saved.
    Ended,
    /// Another driver must continue the purchase, or already does. Only the saved row shows its progress.
    Unfinished,
}

/// Why a driver has stopped running steps.
#[derive(PartialEq)]
enum PauseReason {
    /// The saga has ended, or must be saved before its next step.
    MustBeSaved,
    /// A step still has no result at the deadline or at shutdown.
    Stuck,
}

impl<'a> Driver<'a> {
    /// Takes a purchase that this process has just inserted or claimed.
    pub fn new(checkout: &'a Checkout, purchase: Purchase, context: CallContext, deadline: Instant) -> Self {
        // Every driver uses the strategies of the buyer's first request.
        let context = purchase.terms.apply(context);
        let saved_status = purchase.saga.status();
        Self { checkout, context, purchase, deadline, event_permit: None, saved_status }
    }

    /// Advances the purchase from one saved state to the next, until it reaches a [`Stop`].
    pub async fn run(&mut self) -> Stop {
        loop {
            // 1. If the buyer has cancelled, start compensating. Otherwise run steps until one has a result
            //    that must be saved.
            let is_cancelling = self.purchase.cancel_requested && self.purchase.saga.cancel();
            if !is_cancelling && self.run_steps().await == PauseReason::Stuck {
                return self.give_up().await;
            }

            // 2. Save. No further step may run unless that has succeeded.
            match self.write().await {
                Ok(PurchaseWrite::Done) => self.log_saved_status(),
                Ok(PurchaseWrite::Rejected) => return self.give_up().await,
                Err(error) => {
                    tracing::error!(purchase.id = %self.purchase.id, %error, "a purchase cannot be saved");
                    return self.give_up().await;
                }
            }

            // 3. Stop at the sale, or when no steps remain.
            match self.purchase.saga.state() {
                State::Capturing => return Stop::Sold,
                // The payment had to be captured before the cancellation. The next pass refunds it.
                State::Completed if self.purchase.cancel_requested => {}
                _ if self.purchase.saga.is_over() => return Stop::Ended,
                _ => {}
            }
        }
    }

    /// Runs the steps that the saga selects.
    async fn run_steps(&mut self) -> PauseReason {
        let mut attempts = self.new_retry_schedule();
        while !self.purchase.saga.is_over() {
            let before = self.purchase.saga.state();
            let outcome = self.try_step().await;
            let is_decided = matches!(outcome, Outcome::Done { .. } | Outcome::Rejected(_));
            self.purchase.saga.record(outcome);

            if self.purchase.saga.must_be_saved(before) {
                break;
            } else if is_decided {
                attempts = self.new_retry_schedule();
            } else if self.checkout.shutdown.is_cancelled() || !attempts.again().await {
                tracing::info!(
                    service.instance = self.checkout.guards.instance(),
                    purchase.id = %self.purchase.id,
                    step = ?before,
                    "a purchase stays unfinished for now"
                );
                return PauseReason::Stuck;
            }
        }
        PauseReason::MustBeSaved
    }

    /// Executes the next step once.
    async fn try_step(&mut self) -> Outcome {
        let outcome = steps::execute_next(self.checkout, &mut self.purchase, &self.context).await;
        // The first step is the hold. After it, admit the event's next buyer.
        self.event_permit = None;
        match steps::pass_fault_point(self.checkout, &self.purchase, &self.context, outcome).await {
            Outcome::Busy(rejection) if self.is_lock_service_gone(&rejection) => Outcome::Rejected(rejection),
            outcome => outcome,
        }
    }

    /// Saves the purchase, or deletes it if it ended as [`State::Busy`]. Keeps the lease while steps remain.
    ///
    /// One statement writes both the saga's state and the resulting response. So a purchase is never sold or
    /// finished without a stored response.
    pub async fn write(&mut self) -> sqlx::Result<PurchaseWrite> {
        let saved_at = now();
        self.purchase.set_response(saved_at);

        let store = &self.checkout.store;
        let purchase = &self.purchase;
        let write = || async move {
            match purchase.saga.state() {
                // Nothing was done, so the buyer may use the key again.
                State::Busy => store.delete(purchase).await,
                _ => store.update(purchase, saved_at).await,
            }
        };
        match write().await {
            // Retry once. The write is idempotent, so it changes nothing if the first attempt was committed.
            Err(error) if is_outcome_unknown(&error) => write().await,
            result => result,
        }
    }

    /// Saves the purchase and releases the lease, so that the recovery worker continues it. Changes nothing
    /// if another driver has taken over.
    pub(crate) async fn give_up(&mut self) -> Stop {
        self.purchase.set_response(now());
        if self.checkout.store.save_and_release(&self.purchase).await == Some(PurchaseWrite::Done) {
            self.log_saved_status();
        }
        Stop::Unfinished
    }

    fn log_saved_status(&mut self) {
        let status = self.purchase.saga.status();
        if status != self.saved_status {
            self.saved_status = status;
            self.checkout.log_status(&self.purchase, &self.context);
        }
    }

    fn new_retry_schedule(&self) -> Attempts {
        Attempts::within(self.deadline.saturating_duration_since(Instant::now()))
    }

    /// Whether to treat a "busy" step as rejected, and compensate. Otherwise the recovery worker would wait
    /// forever for a lock service that is gone. Compensation needs no lock.
    fn is_lock_service_gone(&self, rejection: &Rejection) -> bool {
        // Only a later driver decides this. The buyer's own request responds "busy" or "in progress".
        let may_compensate = self.purchase.was_taken_over() && self.purchase.saga.goes_forward();
        let is_permanent = matches!(rejection.failure, Failure::Permanent(_));
        // The age is negative if the clock was set back.
        let has_failed_too_long = (now() - self.purchase.created_at).abs() > LOCK_RETRY_AGE_MAX;
        let is_lock_error = GuardError::SLUGS.contains(&rejection.slug.as_str());

        may_compensate && is_lock_error && (is_permanent || has_failed_too_long)
    }
}
