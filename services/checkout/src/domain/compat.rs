//! The public forms of two methods of `driver.rs`, for programs that use this crate as a library.

use std::time::Instant;

use ticketing_types::CallContext;

use super::Checkout;
use super::driver::{Driven, Save};
use super::purchase::Purchase;

impl Checkout {
    /// Drives a purchase until it is over, or until only its money must be captured. Returns `false` if
    /// a step had no answer until `deadline`, the purchase cannot be saved, or it was taken over.
    pub async fn drive(&self, purchase: &mut Purchase, context: CallContext, deadline: Instant) -> bool {
        self.drive_purchase(purchase, context, deadline).await == Driven::Finished
    }

    /// Saves how far the purchase has come, and the answer once it is known. Returns `false` if another
    /// driver has taken it over.
    pub async fn save(&self, purchase: &mut Purchase) -> sqlx::Result<bool> {
        Ok(self.save_progress(purchase).await? == Save::Written)
    }
}
