//! Billing's database. Every method is one statement or one short transaction.

mod audit;
mod payments;
mod refunds;

use std::sync::Arc;

use service_db::{Batch, Db, Migrations};

use crate::domain::payment::Payment;

pub(crate) use refunds::{NotReserved, Refund, RefundStatus};

/// The migrations of this service's database.
pub const MIGRATIONS: Migrations = migrations::BILLING;

/// A handle to the database. Clones share its connections and batches.
#[derive(Debug, Clone)]
pub(crate) struct Store {
    pub(crate) db: Db,
    /// Combines concurrent calls of [`Store::update`] into one statement.
    updates: Arc<Batch<Payment, Option<Payment>>>,
    /// Does the same for [`Store::extend_leases`].
    extensions: Arc<Batch<payments::LeaseExtension, ()>>,
}

impl Store {
    pub(crate) fn new(db: Db) -> Self {
        Self {
            updates: Batch::start(db.clone(), |db, rows| Box::pin(payments::update(db, rows))),
            extensions: Batch::start(db.clone(), |db, leases| Box::pin(payments::extend(db, leases))),
            db,
        }
    }
}
