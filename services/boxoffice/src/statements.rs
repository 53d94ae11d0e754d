//! Fetches the records for the card statements of an event's first buyers.
//!
//! Only the ledger knows which buyers were charged. So this reads the purchases of a few buyers from
//! checkout, and starts again with more buyers while too few of them were charged.

use std::time::Duration;

use service_core::problem::Problem;
use service_kit::peer::CallError;
use ticketing_types::checkout::CheckoutRecords;
use ticketing_types::id::shorten_uuids;
use ticketing_types::inventory::EventView;
use ticketing_types::{EventId, ProblemKind};

use crate::domain::audit::Statements;
use crate::records::{fetch, read_ledger, records_path};
use crate::upstream::Upstream;

/// Enough purchases for a full response, even if some are still pending.
const FIRST_READ_PURCHASES: usize = 128;
/// Each read is this many times as large as the last, so all earlier reads together cost less than the last.
const GROWTH_FACTOR: usize = 4;

pub(crate) async fn read(services: &[Upstream; 4], event_id: &EventId) -> Result<Statements, Problem> {
    let [checkout, inventory, _billing, gateway] = services.each_ref().map(|service| &service.peer);

    let mut first = FIRST_READ_PURCHASES;
    let statements = loop {
        let call = checkout.get(format!("{}?first={first}", records_path(event_id)));
        let records: CheckoutRecords = fetch(call).await.map_err(to_problem)?;
        let ids: Vec<_> = records.purchases.iter().map(|purchase| purchase.id.as_str()).collect();
        let ledger = read_ledger(gateway, &ids).await.map_err(to_problem)?;
        let statements = Statements::new(&records, &ledger).map_err(|conflict| {
            let detail = format!("a damaged record could hide a charge: {}", shorten_uuids(&conflict));
            ProblemKind::RecordsDamaged.problem().detail(detail)
        })?;

        if statements.is_full() || ids.len() < first {
            break statements;
        }
        first = GROWTH_FACTOR * ids.len();
    };

    // Inventory counts the event's tickets for this call, so make it only if the event may not exist.
    if statements.statements.is_empty() {
        fetch::<EventView>(inventory.get(format!("/v1/events/{event_id}"))).await.map_err(to_problem)?;
    }
    Ok(statements)
}

fn to_problem(error: CallError) -> Problem {
    match error.problem().and_then(ProblemKind::of) {
        Some(ProblemKind::EventNotFound | ProblemKind::AuditTooLarge) => error.into(),
        _ => {
            tracing::warn!(%error, "cannot read the records for the card statements");
            ProblemKind::InstancesUnavailable
                .problem()
                .retry_after(Duration::from_secs(1))
                .detail("the records of a service could not be read")
        }
    }
}
