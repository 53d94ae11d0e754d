//! Deprecated methods, which forward to the saga orchestrator ([`Driver`]) and its steps.

use std::time::Instant;

use ticketing_types::CallContext;

use super::driver::{Driver, Stop};
use super::purchase::Purchase;
use super::saga::Outcome;
use super::{Checkout, deferred_capture, steps};
use crate::store::PurchaseWrite;

impl Checkout {
    /// Runs the purchase's saga. Returns `false` if another driver must continue it.
    #[deprecated(since = "0.6.0", note = "use `Driver::run`")]
    pub async fn drive(&self, purchase: &mut Purchase, context: CallContext, deadline: Instant) -> bool {
        let mut driver = Driver::new(self, purchase.clone(), context, deadline);
        let stop = deferred_capture::drive(&mut driver).await;
        *purchase = driver.purchase;
        stop != Stop::Unfinished
    }

    #[deprecated(since = "0.6.0", note = "use `Driver::write`")]
    pub async fn save(&self, purchase: &mut Purchase) -> sqlx::Result<bool> {
        let mut driver = Driver::new(self, purchase.clone(), CallContext::default(), Instant::now());
        let written = driver.write().await;
        *purchase = driver.purchase;
        Ok(written? == PurchaseWrite::Done)
    }

    #[deprecated(since = "0.6.0", note = "use `steps::call`")]
    pub async fn call(&self, purchase: &mut Purchase, context: &CallContext) -> Outcome {
        steps::call(self, purchase, context).await
    }
}

impl Driver<'_> {
    /// Returns `false` if another driver must continue the purchase.
    #[deprecated(since = "0.7.0", note = "use `Driver::write`")]
    pub async fn save(&mut self) -> sqlx::Result<bool> {
        Ok(self.write().await? == PurchaseWrite::Done)
    }
}
