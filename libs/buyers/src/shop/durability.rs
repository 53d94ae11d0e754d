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

impl Shop {
    /// Reads every completed purchase again. It must still be completed and have the same tickets.
    pub async fn check_kept(&self, records: &[Record]) -> Kept {
        let mut seen: BTreeMap<&PurchaseId, &[Ticket]> = BTreeMap::new();
        for answer in records.iter().map(|r| &r.answer).filter(|a| a.is_completed()) {
            if let Some(id) = &answer.purchase_id {
                seen.insert(id, &answer.tickets);
            }
        }
        // Skip the remaining reads once the shop is down. Each would retry for a while, adding up to many
        // minutes.
        let is_down = &AtomicBool::new(false);
        let checks = seen.iter().map(|(&id, &tickets)| async move {
            if is_down.load(Relaxed) {
                return None;
            }
            match self.purchase_view(id).await {
                Ok(view) => Some(compare(id, tickets, &view)),
                Err(ShopError::Refused { status: 404, .. }) => Some(Err(format!("{id} is unknown"))),
                Err(ShopError::Unreachable { .. } | ShopError::Refused { status: 502..=504, .. }) => {
                    is_down.store(true, Relaxed);
                    None
                }
                Err(_) => None,
            }
        });
        // Collected first, because the compiler cannot infer the lifetimes of a stream of closures.
        let checks: Vec<_> = checks.collect();
        let verdicts: Vec<_> = futures::stream::iter(checks).buffer_unordered(16).collect().await;
        let mut kept = Kept { seen: verdicts.len() as u64, ..Kept::default() };
        for verdict in verdicts {
            match verdict {
                Some(Ok(())) => {}
                Some(Err(why)) => kept.lost.push(shorten_uuids(&why)),
                None => kept.unreadable += 1,
            }
        }
        kept
    }
}

fn compare(id: &PurchaseId, seen: &[Ticket], now: &PurchaseView) -> Result<(), String> {
    if now.status != PurchaseStatus::Completed {
        return Err(format!("{id} was completed and is {:?}", now.status));
    }
    match seen.iter().find(|ticket| !now.tickets.contains(ticket)) {
        Some(ticket) => Err(format!("{id} has lost ticket {}", ticket.id)),
        None if seen.len() != now.tickets.len() => {
            Err(format!("{id} had {} tickets and has {}", seen.len(), now.tickets.len()))
        }
        None => Ok(()),
    }
}
