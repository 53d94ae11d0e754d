//! Executes a request to cancel a purchase.
//!
//! The request records the cancellation in the row, and takes over the purchase's lease. A purchase without
//! tickets is compensated, and a completed one is refunded. A [`Driver`] runs those steps.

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
        let checkout = self.clone();
        let purchase_id = id.clone();
        let deadline = Instant::now() + self.settings.budget;
        let (saved_tx, saved_rx) = oneshot::channel();
        let task = self.tasks.finish(async move {
            let claimed = checkout.store.cancel(&purchase_id).await?;
            _ = saved_tx.send(());
            if let Some(purchase) = claimed {
                let mut driver = Driver::new(&checkout, purchase, context, deadline);
                deferred_capture::drive(&mut driver).await;
            }
            Ok::<_, sqlx::Error>(())
        });

        // Any response would be wrong until the cancellation is saved. So wait for that even past the
        // deadline, bounded only by the database's timeouts.
        let deadline_passed_and_saved = async {
            sleep_until(deadline.into()).await;
            saved_rx.await
        };
        tokio::select! {
            result = task => result?,
            Ok(()) = deadline_passed_and_saved => {}
        }

        let purchase = self.store.get(&id).await?.ok_or(CheckoutError::NotFound)?;
        Ok(purchase.view())
    }
}
