//! The limit per buyer is checked in the same critical section as the stock: thirty purchases at the same
//! moment, over all instances, do not exceed it.

use serde_json::json;
use ticketing_types::{Buyer, Strategy};

use crate::support::client::assert_audit_passes;
use crate::support::crowd::outcomes;
use crate::support::{Crowd, RetryPolicy, SharedShop, order};

const PURCHASES: u32 = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn thirty_purchases_at_once_do_not_pass_a_limit_of_two() {
    let shop = SharedShop::join().await;
    for strategy in [Strategy::Raft, Strategy::Atomic, Strategy::Optimistic] {
        let id = format!("limited-{strategy}");
        let event = shop.api.event_with(&id, json!({ "capacity": 100, "max_per_buyer": 2 })).await;
        let orders = (0..PURCHASES).map(|index| buyers::Order {
            idempotency_key: format!("{id}-{index}"),
            buyer: Buyer::parse("greedy").unwrap(),
            ..order(strategy, "limit", index, &[(&event, 1)])
        });

        let records = Crowd::start(&shop.api.shop, orders.collect(), RetryPolicy::AfterStall).records().await;
        let outcomes = outcomes(&records);
        // No purchase is declined or cancelled, so exactly two succeed.
        assert_eq!(outcomes.get("201"), Some(&2), "{strategy}: {outcomes:?}");
        assert_eq!(outcomes.get("422 limit-reached"), Some(&28), "{strategy}: {outcomes:?}");

        let audit = shop.api.settled_audit(&event).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, 2, "{strategy}");
        assert_eq!(audit.charged, 2, "{strategy}");
    }
}
