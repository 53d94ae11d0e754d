//! Carts with the same two events in opposite orders. Acquiring the events' locks one by one could deadlock,
//! so all locks of a cart are granted together.

use ticketing_types::Strategy;

use crate::support::client::assert_audit_passes;
use crate::support::crowd::outcomes;
use crate::support::{Crowd, RetryPolicy, SharedShop, order};

fn carts() -> u32 {
    if testkit::is_thorough() { 200 } else { 30 }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn opposite_carts_are_all_sold_without_a_deadlock() {
    let shop = SharedShop::join().await;
    let event_a = shop.api.event("cart-a", 1000).await;
    let event_b = shop.api.event("cart-b", 1000).await;

    let orders = (0..carts()).map(|index| match index % 2 {
        0 => order(Strategy::Raft, "cart", index, &[(&event_a, 1), (&event_b, 1)]),
        _ => order(Strategy::Raft, "cart", index, &[(&event_b, 1), (&event_a, 1)]),
    });
    let records = Crowd::start(&shop.api.shop, orders.collect(), RetryPolicy::AfterStall).records().await;

    let sold = records.iter().filter(|record| record.response.is_completed()).count();
    assert_eq!(sold as u32, carts(), "{:?}", outcomes(&records));
    let with_both_tickets = records.iter().filter(|record| record.response.tickets.len() == 2).count();
    assert_eq!(with_both_tickets, sold);

    for event in [&event_a, &event_b] {
        let audit = shop.api.settled_audit(event).await;
        assert_audit_passes(&audit);
        assert_eq!(audit.sold, i64::from(carts()));
    }
}
