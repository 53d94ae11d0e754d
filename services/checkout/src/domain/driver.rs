//! Runs a purchase: gets the next step from the saga, executes it, saves if needed, and repeats.
//!
//! The task that does this is the purchase's *driver*. At first, that is the buyer's request. If it
//! stops, for example in a crash, the recovery worker takes over. So does a request to cancel.
//!
//! A driver has a *claim*: a note in the purchase's row that says which task works on it, and until
//! when. Only the driver with the newest claim can save. An older driver notices that at its next
//! save, and stops. Until then, both may execute the same step. That is harmless, because inventory
//! and billing treat the second call as a retry.

use std::time::Instant;

use service_db::is_outcome_unknown;
use ticketing_types::CallContext;

use super::Checkout;
use super::handover::Next;
use super::purchase::{Purchase, now};
use super::retry::Undecided;

pub use super::retry::{AFTER_AUTHORIZE, AFTER_CAPTURE, AFTER_CONFIRM, AFTER_HOLD};

/// How far a driver has brought its purchase.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Driven {
    /// The purchase has ended, or it is sold and a worker will capture its money.
    Finished,
    /// Another driver must continue the purchase, or already does.
    Unfinished,
}

/// The result of saving a purchase.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Save {
    Written,
    /// Nothing was written, because another driver has a newer claim.
    TakenOver,
}

/// Why a driver stops before its purchase is finished.
enum Interrupted {
    /// A step had no answer in time, or the purchase could not be saved.
    NoProgress,
    /// Another driver has a newer claim.
    TakenOver,
}

impl Checkout {
    /// Runs the remaining steps of a purchase. A step that fails is retried until `deadline`.
    pub(crate) async fn drive_purchase(
        &self,
        purchase: &mut Purchase,
        context: CallContext,
        deadline: Instant,
    ) -> Driven {
        // Every driver uses the strategies of the buyer's first request.
        let context = purchase.terms.apply(context);
        match self.run_saga(purchase, &context, deadline).await {
            Ok(()) => Driven::Finished,
            Err(Interrupted::NoProgress) => {
                // Ends the claim, so that the recovery worker continues the purchase.
                self.store.give_up(purchase).await;
                Driven::Unfinished
            }
            Err(Interrupted::TakenOver) => {
                tracing::info!(purchase.id = %purchase.id, "another driver has taken over this purchase");
                Driven::Unfinished
            }
        }
    }

    /// Goes from one saved state of the purchase to the next. A usual purchase passes the loop once.
    async fn run_saga(
        &self,
        purchase: &mut Purchase,
        context: &CallContext,
        deadline: Instant,
    ) -> Result<(), Interrupted> {
        loop {
            // 1. If the buyer has cancelled, begin to undo or to refund. A sold purchase must first
            //    capture its money: `cancel` then returns `false`, and succeeds in the next pass.
            if purchase.cancel_requested && purchase.saga.cancel() {
                self.save_or_stop(purchase).await?;
            }
            if purchase.saga.is_over() {
                return Ok(());
            }

            // 2. Run steps, and save. A usual purchase holds, authorizes and confirms here.
            self.run_steps(purchase, context, deadline).await?;
            self.save_or_stop(purchase).await?;

            // 3. The buyer of a sold purchase need not wait for the last step, the capture of the money.
            match self.hand_over_capture(purchase, context) {
                Next::WorkerCaptures => return Ok(()),
                Next::DriverContinues => {}
            }
        }
    }

    /// Runs steps until the saga reaches a state that must be saved. `retry.rs` runs each step.
    async fn run_steps(
        &self,
        purchase: &mut Purchase,
        context: &CallContext,
        deadline: Instant,
    ) -> Result<(), Interrupted> {
        loop {
            let before = purchase.saga.state();
            if let Err(Undecided) = self.run_step(purchase, context, deadline).await {
                return Err(Interrupted::NoProgress);
            }
            if purchase.saga.must_be_saved(before) {
                return Ok(());
            }
        }
    }

    /// Saves the purchase. If that fails, the driver must not execute another step.
    async fn save_or_stop(&self, purchase: &mut Purchase) -> Result<(), Interrupted> {
        match self.save_progress(purchase).await {
            Ok(Save::Written) => Ok(()),
            Ok(Save::TakenOver) => Err(Interrupted::TakenOver),
            Err(error) => {
                tracing::error!(purchase.id = %purchase.id, %error, "a purchase cannot be saved");
                Err(Interrupted::NoProgress)
            }
        }
    }

    /// Saves how far the purchase has come, and the buyer's answer once it is known (`answer.rs`).
    pub(crate) async fn save_progress(&self, purchase: &mut Purchase) -> sqlx::Result<Save> {
        let at = now();
        self.set_answer(purchase, at);
        let is_written = match self.store.save(purchase, at).await {
            // The same write again changes nothing if the first one was committed.
            Err(error) if is_outcome_unknown(&error) => self.store.save(purchase, at).await?,
            result => result?,
        };
        Ok(if is_written { Save::Written } else { Save::TakenOver })
    }
}
