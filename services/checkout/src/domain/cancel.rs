//! Executes a request to cancel a purchase.
//!
//! The cancellation is written to the row, and this request takes the purchase over from its
//! driver. A purchase without tickets is undone, a completed one is refunded. Whether its seats are
//! sold again is a setting of each event (decision 0010).

use std::time::Instant;

use ticketing_types::checkout::PurchaseView;
use ticketing_types::{CallContext, PurchaseId};
use tokio::sync::oneshot;
use tokio::time::sleep_until;

use super::driver::Driver;
use super::error::CheckoutError;
use super::{Checkout, deferred_capture};

impl Checkout {
    /// Cancels a purchase. The status `pending` means that it is still being undone or refunded.
    pub async fn cancel(&self, id: PurchaseId, context: CallContext) -> Result<PurchaseView, CheckoutError> {
        // In its own task, so that it continues after the deadline, and if the client disconnects.
        let this = self.clone();
        let purchase_id = id.clone();
        let deadline = Instant::now() + self.settings.budget;
        let (report_saved, saved) = oneshot::channel();
        let task = self.tasks.finish(async move {
            let claimed = this.store.cancel(&purchase_id).await?;
            _ = report_saved.send(());
            if let Some(purchase) = claimed {
                deferred_capture::drive(&mut Driver::new(&this, purchase, context, deadline)).await;
            }
            Ok::<_, sqlx::Error>(())
        });
        // No answer is true before the cancellation is saved. So only the limits of the database
        // end the wait for that.
        let saved_and_late = async {
            sleep_until(deadline.into()).await;
            saved.await
        };
        tokio::select! {
            result = task => result?,
            Ok(()) = saved_and_late => {}
        }
        Ok(self.store.get(&id).await?.ok_or(CheckoutError::NotFound)?.view())
    }
}
