//! Generates right and wrong sales. Breakpoints make each race happen, however busy the machine is.

use futures::future::join_all;
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use ticketing_types::EventId;

use crate::support::client::{cart, send_retrying};
use crate::support::{Door, Reply};

/// The series that these sales raise in each run.
pub(super) const ERRORS: [&str; 7] = [
    "seats_oversold none",
    "seats_oversold raft-early",
    "seats_oversold mixed",
    "cards_charged_twice none stable",
    "cards_charged_twice mixed stable",
    "cards_charged_twice none fresh",
    "cards_charged_twice raft fresh",
];

pub(super) struct Sale {
    /// The events of each cart.
    pub(super) events: Vec<EventId>,
    /// The labels that its errors must get.
    pub(super) labels: String,
}

/// Sends requests, of which `inside` wait for each other between the read and the write of this service.
pub(super) async fn together(
    door: &Door,
    service: &str,
    requests: Vec<RequestBuilder>,
    inside: u64,
) -> Vec<Reply> {
    let stop = door.breakpoint(&format!("{service}.critical-section")).await;
    let sent: Vec<_> =
        requests.into_iter().map(|request| tokio::spawn(send_retrying(stop.holds(request)))).collect();
    stop.reached_by(inside).await;
    stop.release().await;
    join_all(sent).await.into_iter().map(Result::unwrap).collect()
}

/// What follows a race.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Then {
    Nothing,
    Cancel,
    CancelAndBuy,
}

pub(super) async fn races(door: &Door) -> Vec<Sale> {
    let pairs = [
        (["none", "none"], "none"),
        (["raft-early", "raft-early"], "raft-early"),
        (["none", "raft-early"], "mixed"),
        (["atomic", "optimistic"], "never"),
    ];
    let mut sales = Vec::new();
    for (row, (strategies, label)) in pairs.into_iter().enumerate() {
        for (column, then) in [Then::Cancel, Then::CancelAndBuy, Then::Nothing].into_iter().enumerate() {
            if thorough::enabled!() || row % 3 == column {
                let events = race(door, sales.len(), strategies, then).await;
                sales.push(Sale { events, labels: label.to_owned() });
            }
        }
    }
    sales
}

/// Two buyers race for two events with room for two carts. If one write is lost, a third buyer with `raft`
/// gets seats, too. Only the second event sells cancelled seats again.
async fn race(door: &Door, number: usize, strategies: [&str; 2], then: Then) -> Vec<EventId> {
    let (mut events, mut items) = (Vec::new(), Vec::new());
    for (resells, quantity) in [(false, 1 + number % 4), (true, 5)] {
        let fields = json!({ "capacity": 2 * quantity, "resell_cancelled": resells });
        let event = door.event_with(&format!("race-{number}-{resells}"), fields).await;
        items.push(json!({ "event_id": event, "quantity": quantity }));
        events.push(event);
    }
    let buy = |buyer: &str, strategy: &str, items: &[Value]| {
        let order = json!({ "buyer": buyer, "items": items, "card": "card_ok" });
        door.purchase(events[0].as_str(), &order).header("lock-strategy", strategy)
    };
    let racers = vec![buy("ana", strategies[0], &items), buy("ben", strategies[1], &items)];
    together(door, "inventory", racers, 2).await;
    send_retrying(buy("eva", "raft", &items)).await;
    if then != Then::Nothing {
        door.at_rest(&events[0]).await;
        door.cancel(&json!(door.checkout_book(&events[0]).await.purchases[0].id)).await;
    }
    if then == Then::CancelAndBuy {
        send_retrying(buy("max", "atomic", &items[1..])).await;
    }
    events
}

/// Why a card may be charged twice.
#[derive(Debug, Clone, Copy)]
enum Mishap {
    /// A click with this charge strategy, beside two others.
    ThirdClick(&'static str),
    PaymentSentTwice,
    LostReply,
}

pub(super) async fn double_charges(door: &Door) -> Vec<Sale> {
    use Mishap::{LostReply, PaymentSentTwice, ThirdClick};
    let mut cases = vec![
        (ThirdClick("none"), "none", "stable", "card_ok", "none"),
        (ThirdClick("process"), "none", "stable", "card_ok", "mixed"),
        (ThirdClick("none"), "none", "stable", "card_declined", "never"),
        (ThirdClick("none"), "none", "fresh", "card_lost_reply", "none"),
        (PaymentSentTwice, "none", "fresh", "card_ok", "none"),
        (LostReply, "raft", "fresh", "card_lost_reply", "raft"),
    ];
    if thorough::enabled!() {
        for mishap in [ThirdClick("unique"), PaymentSentTwice, LostReply] {
            for (strategy, key) in
                [("none", "stable"), ("none", "fresh"), ("unique", "stable"), ("unique", "fresh")]
            {
                let card = ["card_flaky", "card_lost_reply", "card_expiring"][cases.len() % 3];
                cases.push((mishap, strategy, key, card, strategy));
            }
        }
    }
    let mut sales = Vec::new();
    for (number, (mishap, strategy, key, card, label)) in cases.into_iter().enumerate() {
        let mut events = Vec::new();
        for line in 0..=number % 2 {
            events.push(door.event(&format!("charge-{number}-{line}"), 10).await);
        }
        let ids: Vec<_> = events.iter().map(EventId::as_str).collect();
        let buy = |strategy: &str| {
            let purchase = door.purchase(ids[0], &cart("ana", card, &ids)).header("lock-strategy", "atomic");
            purchase.header("charge-strategy", strategy).header("payment-key", key)
        };
        match mishap {
            ThirdClick(third) => {
                together(door, "checkout", [strategy, strategy, third].map(buy).into(), 3).await
            }
            PaymentSentTwice => {
                let twice = buy(strategy).header("fault", "checkout.payment-request=duplicate");
                together(door, "billing", vec![twice], 2).await
            }
            LostReply => vec![send_retrying(buy(strategy)).await],
        };
        sales.push(Sale { events, labels: format!("{label} {key}") });
    }
    sales
}
