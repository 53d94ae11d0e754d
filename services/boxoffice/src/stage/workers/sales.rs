//! Reads an event's sales from checkout's records. These are complete, whereas the box office misses the
//! response of a buyer who disconnects, and of a purchase that finishes in the background.

use std::time::Duration;

use serde::Deserialize;
use service_core::problem::Problem;
use ticketing_types::checkout::PurchaseStatus;
use ticketing_types::{EventId, PurchaseId};
use tokio::time::timeout;

use crate::stage::domain::sales::{Sale, Sales};
use crate::state::AppState;
use crate::upstream::RECORDS_LEN_MAX;

#[derive(Deserialize)]
struct Records {
    purchases: Vec<Record>,
}

#[derive(Deserialize)]
struct Record {
    id: PurchaseId,
    status: PurchaseStatus,
}

/// Completes the sales of an event that has issued this many tickets. Reads nothing if none is missing.
pub(super) async fn add_missing(
    state: &AppState,
    sales: &Sales,
    event_id: &EventId,
    tickets: i64,
    time_limit: Duration,
) {
    let read = async {
        for id in list(state, event_id).await? {
            if !sales.contains(&id) {
                sales.add(fetch(state, &id).await?, None);
            }
        }
        Ok::<_, Problem>(())
    };
    if sales.tickets_of(event_id) < tickets {
        // After a failure, the page draws the remaining tickets as "seat not known", and a room's
        // `counted` stays below its `sold`.
        _ = timeout(time_limit, read).await;
    }
}

/// Lists the event's purchases that got tickets, even if they were cancelled later.
async fn list(state: &AppState, event_id: &EventId) -> Result<Vec<PurchaseId>, Problem> {
    // This runs twice a second during a room's sale, so it must not search the carts of all events.
    let call = state.checkout().peer.get(format!("/v1/audit-records/{event_id}?listed_only=true"));
    let Records { mut purchases } = call.response_len_max(RECORDS_LEN_MAX).send().await?.body;
    purchases.retain(|record| matches!(record.status, PurchaseStatus::Completed | PurchaseStatus::Cancelled));
    Ok(purchases.into_iter().map(|record| record.id).collect())
}

async fn fetch(state: &AppState, id: &PurchaseId) -> Result<Sale, Problem> {
    Ok(state.checkout().peer.get(format!("/v1/purchases/{id}")).send().await?.body)
}
