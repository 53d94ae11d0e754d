//! Executes a request to cancel a purchase.
//!
//! The cancellation is written to the row, and this request takes the purchase over from its driver. A purchase without tickets
//! is undone, a completed one is refunded. Whether its seats are sold again is a setting of each event (decision 0010).

use std::time::Instant;

use ticketing_types::checkout::{PurchaseStatus, PurchaseView};
use ticketing_types::{CallContext, PurchaseId};
use tokio::time::timeout_at;

use super::Checkout;
use super::error::CheckoutError;

impl Checkout {
    /// Cancels a purchase. The status `pending` means that it is still being undone or refunded.
    pub async fn cancel(&self, id: PurchaseId, context: CallContext) -> Result<PurchaseView, CheckoutError> {
        // In its own task, so that it continues after the deadline, and if the client disconnects.
        let (this, purchase_id, deadline) = (self.clone(), id.clone(), Instant::now() + self.settings.budget);
        let task = self.tasks.finish(async move {
            if let Some(mut purchase) = this.store.cancel(&purchase_id).await? {
                this.drive(&mut purchase, context, deadline).await;
            }
            Ok::<_, sqlx::Error>(())
        });
        if let Ok(result) = timeout_at(deadline.into(), task).await {
            result?;
        }
        let purchase = self.store.get(&id).await?.ok_or(CheckoutError::NotFound)?;
        let mut view = purchase.view();
        // The refund has not begun yet.
        if purchase.cancel_requested && view.status == PurchaseStatus::Completed {
            view.status = PurchaseStatus::Pending;
        }
        Ok(view)
    }
}
