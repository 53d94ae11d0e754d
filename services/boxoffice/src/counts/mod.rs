//! The metrics of the whole shop: sold and oversold seats, double charges, and pending purchases.
//!
//! An instance that oversells does not notice it, so it cannot count it. The box office therefore asks the
//! services to count in their databases when its `/metrics` is read (decision 0033). `cache.rs` limits how
//! often this happens, and `domain/counts.rs` turns the responses into metrics.

mod cache;

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use service_kit::metrics::Sample;
use service_kit::peer::{Call, CallError};
use ticketing_types::PaymentId;
use ticketing_types::billing::PaymentIds;
use ticketing_types::counts::ChargeTerms;
use ticketing_types::gateway::{Ledger, LedgerLookup};

use self::cache::{COUNT_TIMEOUT, Cache};
use crate::domain::counts;
use crate::state::AppState;
use crate::upstream::RECORDS_LEN_MAX;

/// Ids per lookup. This many fit into one request, even at their maximum length.
const LOOKUP_BATCH_SIZE: usize = 500;

/// Three separately cached counts, so that an outage hides only those that need the failed service.
/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Counts {
    state: AppState,
    seats: Cache,
    charges: Cache,
    pending: Cache,
}

impl Counts {
    pub(crate) fn new(state: AppState) -> Self {
        let cache = || Cache::new(state.shutdown.clone());
        Self { seats: cache(), charges: cache(), pending: cache(), state }
    }

    /// Returns the metrics of each count that has a result, followed by the ages of those results.
    pub(crate) async fn samples(self) -> Vec<Sample> {
        let (seats, charges, pending) = tokio::join!(
            self.seats.get(count_seats(self.state.clone())),
            self.charges.get(count_double_charges(self.state.clone())),
            self.pending.get(count_pending(self.state.clone())),
        );

        let mut samples = Vec::new();
        let mut ages = Vec::new();
        for (name, count) in [("seats", seats), ("charges", charges), ("pending", pending)] {
            if let Some(count) = count {
                samples.extend(count.samples);
                ages.push(counts::age(name, count.started_at.elapsed()));
            }
        }
        [samples, ages].concat()
    }
}

async fn count_seats(state: AppState) -> Result<Vec<Sample>, CallError> {
    let seats = fetch(state.inventory().peer.get("/v1/counts/seats")).await?;
    Ok([counts::tickets_sold(&seats), counts::seats_oversold(&seats)].concat())
}

async fn count_pending(state: AppState) -> Result<Vec<Sample>, CallError> {
    let pending = fetch(state.checkout().peer.get("/v1/counts/pending")).await?;
    Ok(counts::pending(pending))
}

async fn count_double_charges(state: AppState) -> Result<Vec<Sample>, CallError> {
    let [checkout, _inventory, _billing, gateway] = state.services.each_ref().map(|service| &service.peer);

    // 1. A buyer pays twice only if checkout duplicated a purchase, or the gateway duplicated a charge.
    let mut duplicated_ids = BTreeSet::new();
    for service in [gateway, checkout] {
        let ids: Vec<PaymentId> = fetch(service.get("/v1/counts/repeated")).await?;
        duplicated_ids.extend(ids);
    }

    // 2. Read only these purchases, and their charges. A correct shop has none.
    let mut purchases = Vec::new();
    let mut charges = Vec::new();
    for ids in Vec::from_iter(duplicated_ids).chunks(LOOKUP_BATCH_SIZE) {
        let call = checkout.post("/v1/counts/terms").json(&PaymentIds { payment_ids: ids.to_vec() });
        let terms: Vec<ChargeTerms> = fetch(call).await?;
        purchases.extend(terms);

        let call = gateway.post("/v1/ledger/lookup").json(&LedgerLookup { references: ids.to_vec() });
        let ledger: Ledger = fetch(call).await?;
        charges.extend(ledger.totals);
    }
    Ok(counts::cards_charged_twice(&purchases, &charges))
}

/// Sends one call of a count, which may take longer than the box office's other calls.
async fn fetch<T: DeserializeOwned>(call: Call<'_>) -> Result<T, CallError> {
    Ok(call.timeout(COUNT_TIMEOUT).response_len_max(RECORDS_LEN_MAX).send().await?.body)
}
