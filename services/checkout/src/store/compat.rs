//! Earlier names, kept for backward compatibility.

use chrono::{DateTime, Utc};

use super::{PurchaseWrite, Store};
use crate::domain::purchase::Purchase;
use crate::domain::saga::State;

impl Store {
    /// Deletes a purchase that ended as busy, and updates any other. Returns `false` if the write is
    /// rejected.
    #[deprecated(since = "0.7.0", note = "use `Store::update` or `Store::delete`")]
    pub async fn save(&self, purchase: &Purchase, at: DateTime<Utc>) -> sqlx::Result<bool> {
        let written = match purchase.saga.state() {
            State::Busy => self.delete(purchase).await?,
            _ => self.update(purchase, at).await?,
        };
        Ok(written == PurchaseWrite::Done)
    }
}
