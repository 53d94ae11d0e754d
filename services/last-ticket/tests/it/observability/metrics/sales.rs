//! Generates sales with and without anomalies. Breakpoints force each race, however busy the machine is.

use futures::future::join_all;
use reqwest::RequestBuilder;
use serde_json::{Value, json};
use ticketing_types::EventId;

use crate::support::client::{cart, send_retrying};
use crate::support::{ApiClient, Reply};

/// The series that these sales always increment: metric, strategy and, for charges, payment key mode.
pub(super) const ANOMALIES: [&str; 7] = [
    "seats_oversold none",
    "seats_oversold raft-early",
    "seats_oversold mixed",
    "cards_charged_twice none stable",
    "cards_charged_twice mixed stable",
    "cards_charged_twice none fresh",
    "cards_charged_twice raft fresh",
];

/// The purchases of one test case.
pub(super) struct Sale {
    /// The events of each cart.
    pub(super) events: Vec<EventId>,
    /// The metric labels expected on this sale's anomalies.
    pub(super) labels: String,
}

/// Sends all requests, and pauses them between `service`'s read and write until `racer_count` have arrived.
pub(super) async fn send_racing(
    api: &ApiClient,
    service: &str,
    requests: Vec<RequestBuilder>,
    racer_count: u64,
) -> Vec<Reply> {
    let breakpoint = api.breakpoint(&format!("{service}.critical-section")).await;
    let tasks: Vec<_> =
        requests.into_iter().map(|request| tokio::spawn(send_retrying(breakpoint.holds(request)))).collect();

    breakpoint.reached_by(racer_count).await;
    breakpoint.release().await;
    join_all(tasks).await.into_iter().map(Result::unwrap).collect()
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum FollowUp {
    Nothing,
    Cancel,
    CancelAndBuy,
}

/// Races pairs of strategies for seats. The quick run tries one follow-up per pair, and the thorough run all.
pub(super) async fn races(api: &ApiClient) -> Vec<Sale> {
    // The two buyers' strategies, and the label of their oversold seats (`never` if there must be none).
    let pairs = [
        (["none", "none"], "none"),
        (["raft-early", "raft-early"], "raft-early"),
        (["none", "raft-early"], "mixed"),
        (["atomic", "optimistic"], "never"),
    ];
    let follow_ups = [FollowUp::Cancel, FollowUp::CancelAndBuy, FollowUp::Nothing];

    let mut sales = Vec::new();
    for (row, (strategies, label)) in pairs.into_iter().enumerate() {
        for (column, follow_up) in follow_ups.into_iter().enumerate() {
            if testkit::is_thorough() || row % follow_ups.len() == column {
                let events = race(api, sales.len(), strategies, follow_up).await;
                sales.push(Sale { events, labels: label.to_owned() });
            }
        }
    }
    sales
}

/// Creates two events with enough seats for two carts, and races two buyers. After a lost update, a third
/// buyer also gets seats, which oversells. Returns the events, of which only the second resells.
async fn race(api: &ApiClient, number: usize, strategies: [&str; 2], follow_up: FollowUp) -> Vec<EventId> {
    let mut events = Vec::new();
    let mut items = Vec::new();
    for (resells, quantity) in [(false, 1 + number % 4), (true, 5)] {
        let fields = json!({ "capacity": 2 * quantity, "resell_cancelled": resells });
        let event = api.event_with(&format!("race-{number}-{resells}"), fields).await;
        items.push(json!({ "event_id": event, "quantity": quantity }));
        events.push(event);
    }

    let buy = |buyer: &str, strategy: &str, items: &[Value]| {
        let order = json!({ "buyer": buyer, "items": items, "card": "card_ok" });
        api.purchase(events[0].as_str(), &order).header("lock-strategy", strategy)
    };
    let racers = vec![buy("ana", strategies[0], &items), buy("ben", strategies[1], &items)];
    send_racing(api, "inventory", racers, 2).await;
    send_retrying(buy("eva", "raft", &items)).await;

    if follow_up != FollowUp::Nothing {
        api.settled_audit(&events[0]).await;
        let records = api.checkout_records(&events[0]).await;
        api.cancel(&json!(records.purchases[0].id)).await;
    }
    if follow_up == FollowUp::CancelAndBuy {
        send_retrying(buy("max", "atomic", &items[1..])).await;
    }
    events
}

/// Why a card may be charged twice.
#[derive(Debug, Clone, Copy)]
enum Duplicate {
    /// A triple click, whose third request uses this charge strategy.
    ThirdClick(&'static str),
    /// Checkout's payment request reaches billing twice.
    PaymentSentTwice,
    /// A single request. Only the card's behaviour, such as a lost gateway response, causes a retry.
    LostReply,
}

/// Makes purchases that risk a double charge, each for its own events.
pub(super) async fn double_charges(api: &ApiClient) -> Vec<Sale> {
    use Duplicate::{LostReply, PaymentSentTwice, ThirdClick};

    // Columns: cause, charge strategy, payment key mode, card, and the expected strategy label.
    let mut cases = vec![
        (ThirdClick("none"), "none", "stable", "card_ok", "none"),
        (ThirdClick("process"), "none", "stable", "card_ok", "mixed"),
        (ThirdClick("none"), "none", "stable", "card_declined", "never"),
        (ThirdClick("none"), "none", "fresh", "card_lost_reply", "none"),
        (PaymentSentTwice, "none", "fresh", "card_ok", "none"),
        (LostReply, "raft", "fresh", "card_lost_reply", "raft"),
    ];
    if testkit::is_thorough() {
        for duplicate in [ThirdClick("unique"), PaymentSentTwice, LostReply] {
            for (strategy, key) in
                [("none", "stable"), ("none", "fresh"), ("unique", "stable"), ("unique", "fresh")]
            {
                let card = ["card_flaky", "card_lost_reply", "card_expiring"][cases.len() % 3];
                cases.push((duplicate, strategy, key, card, strategy));
            }
        }
    }

    let mut sales = Vec::new();
    for (number, (duplicate, strategy, key, card, label)) in cases.into_iter().enumerate() {
        // Every second cart has two events.
        let mut events = Vec::new();
        for item in 0..=number % 2 {
            events.push(api.event(&format!("charge-{number}-{item}"), 10).await);
        }
        let ids: Vec<_> = events.iter().map(EventId::as_str).collect();
        let buy = |strategy: &str| {
            let purchase = api.purchase(ids[0], &cart("ana", card, &ids)).header("lock-strategy", "atomic");
            purchase.header("charge-strategy", strategy).header("payment-key", key)
        };

        match duplicate {
            ThirdClick(third) => {
                send_racing(api, "checkout", [strategy, strategy, third].map(buy).into(), 3).await
            }
            PaymentSentTwice => {
                let request = buy(strategy).header("fault", "checkout.payment-request=duplicate");
                send_racing(api, "billing", vec![request], 2).await
            }
            LostReply => vec![send_retrying(buy(strategy)).await],
        };
        sales.push(Sale { events, labels: format!("{label} {key}") });
    }
    sales
}
