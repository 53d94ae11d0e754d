//! Checks durability: every purchase acknowledged to a buyer must still exist unchanged.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use futures::StreamExt as _;
use ticketing_types::PurchaseId;
use ticketing_types::checkout::{PurchaseStatus, PurchaseView};
use ticketing_types::id::shorten_uuids;
use ticketing_types::inventory::Ticket;

use super::{Shop, ShopError};
use crate::{Kept, Record};

const CONCURRENT_READS_MAX: usize = 16;

/// The result of reading one acknowledged purchase again.
enum ReadBack {
    Unchanged,
    /// The purchase is missing or has changed, as the text describes.
    Lost(String),
    Unreadable,
}

impl Shop {
    /// Reads every completed purchase again. It must still be completed and have the same tickets.
    pub async fn check_kept(&self, records: &[Record]) -> Kept {
        // A replayed response repeats its purchase's id, so the map has each purchase once.
        let mut acknowledged: BTreeMap<&PurchaseId, &[Ticket]> = BTreeMap::new();
        for Record { response, .. } in records {
            if response.is_completed()
                && let Some(id) = &response.purchase_id
            {
                acknowledged.insert(id, &response.tickets);
            }
        }

        let is_shop_down = AtomicBool::new(false);
        // Collected first, because the compiler cannot infer the lifetimes of a stream of closures.
        let reads: Vec<_> =
            acknowledged.iter().map(|(&id, &tickets)| self.read_back(id, tickets, &is_shop_down)).collect();
        let results: Vec<_> =
            futures::stream::iter(reads).buffer_unordered(CONCURRENT_READS_MAX).collect().await;

        let mut kept = Kept { seen: results.len() as u64, ..Kept::default() };
        for result in results {
            match result {
                ReadBack::Unchanged => {}
                ReadBack::Lost(description) => kept.lost.push(shorten_uuids(&description)),
                ReadBack::Unreadable => kept.unreadable += 1,
            }
        }
        kept
    }

    /// Reads one purchase, unless an earlier read found the shop down. Otherwise each remaining read would
    /// use up its retry budget, which adds up to many minutes.
    async fn read_back(&self, id: &PurchaseId, tickets: &[Ticket], is_shop_down: &AtomicBool) -> ReadBack {
        if is_shop_down.load(Relaxed) {
            return ReadBack::Unreadable;
        }
        match self.purchase_view(id).await {
            Ok(current) => compare(id, tickets, &current),
            Err(ShopError::Rejected { status: 404, .. }) => ReadBack::Lost(format!("{id} is unknown")),
            Err(ShopError::Unreachable { .. } | ShopError::Rejected { status: 502..=504, .. }) => {
                is_shop_down.store(true, Relaxed);
                ReadBack::Unreadable
            }
            Err(_) => ReadBack::Unreadable,
        }
    }
}

/// Compares the tickets that a buyer received with the purchase's current state.
fn compare(id: &PurchaseId, received: &[Ticket], current: &PurchaseView) -> ReadBack {
    if current.status != PurchaseStatus::Completed {
        ReadBack::Lost(format!("{id} was completed and is {:?}", current.status))
    } else if let Some(missing) = received.iter().find(|ticket| !current.tickets.contains(ticket)) {
        ReadBack::Lost(format!("{id} has lost ticket {}", missing.id))
    } else if received.len() != current.tickets.len() {
        ReadBack::Lost(format!("{id} had {} tickets and has {}", received.len(), current.tickets.len()))
    } else {
        ReadBack::Unchanged
    }
}
