//! Executes a request to cancel a purchase.
//!
//! The request records the cancellation in the row, and takes over the purchase's lease. A purchase without
//! tickets is compensated, and a completed one is refunded. Each event has a setting for whether cancelled
//! seats are resold (decision 0010).

use std::time::Instant;

use ticketing_types::checkout::PurchaseView;
use ticketing_types::{CallContext, PurchaseId};
use tokio::sync::oneshot;
use tokio::time::sleep_until;

use super::driver::Driver;
use super::error::CheckoutError;
use super::{Checkout, deferred_capture};

impl Checkout {
    /// Cancels a purchase. The status `pending` means that it is still being compensated or refunded.
    pub async fn cancel(&self, id: PurchaseId, context: CallContext) -> Result<PurchaseView, CheckoutError> {
        // Spawn a task, so that the cancellation outlives the deadline and a client disconnect.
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
        // Any response would be wrong until the cancellation is saved. So wait for that even past the
        // deadline, bounded only by the database's timeouts.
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
