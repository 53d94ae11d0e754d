//! Tests the audit when each service is read at a different moment, while buyers buy and cancel.

use super::*;

/// A buyer buys, or cancels an earlier purchase if it is completed.
#[derive(Debug, Clone)]
enum Action {
    Buy(i64, Outcome),
    Cancel(prop::sample::Index),
}

fn actions() -> impl Strategy<Value = Vec<Action>> {
    let buy = (1_i64..=3, end()).prop_map(|(quantity, end)| Action::Buy(quantity, end));
    prop::collection::vec(
        prop_oneof![2 => buy, 1 => any::<prop::sample::Index>().prop_map(Action::Cancel)],
        1..30,
    )
}

/// Returns the records of a correct shop with this capacity after these actions.
fn after(capacity: i64, actions: &[Action]) -> Records {
    let mut purchases = vec![(1, Outcome::Completed)];
    for action in actions {
        match action {
            Action::Buy(quantity, end) => purchases.push((*quantity, *end)),
            Action::Cancel(which) => {
                if let (_, end @ Outcome::Completed) = which.get_mut(&mut purchases) {
                    *end = Outcome::Cancelled;
                }
            }
        }
    }
    correct_sale(capacity, &purchases)
}

/// Reads checkout, inventory, billing and the ledger, and checkout again, at five moments in this order.
fn read(capacity: i64, actions: &[Action], moments: [prop::sample::Index; 5]) -> Records {
    let mut moments = moments.map(|moment| moment.index(actions.len() + 1));
    moments.sort_unstable();
    let [first, inventory, billing, gateway, second] =
        moments.map(|count| after(capacity, &actions[..count]));
    let mut records = Records {
        inventory: inventory.inventory,
        billing: billing.billing,
        gateway: gateway.gateway,
        ..first
    };
    records.read_again(second.checkout);
    records
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn a_correct_shop_never_fails(
        capacity in 1_i64..40,
        actions in actions(),
        moments: [prop::sample::Index; 5]
    ) {
        let report = report(&read(capacity, &actions, moments));
        prop_assert_ne!(report.verdict, Verdict::Fail, "{:#?}", report.invariants);
    }

    #[test]
    fn an_oversell_shows_at_any_moment(actions in actions(), moments: [prop::sample::Index; 5]) {
        let mut records = read(1000, &actions, moments);
        let event = &mut all_mut(&mut records).0.event;
        event.capacity = event.sold - 1;
        prop_assert_eq!((verdict(&records, "I2"), report(&records).oversold), (Verdict::Fail, 1));
    }

    #[test]
    fn a_lost_payment_shows_unless_its_own_purchase_has_changed(
        actions in actions(),
        moments: [prop::sample::Index; 5]
    ) {
        let mut records = read(1000, &actions, moments);
        let (_, checkout, billing, _) = all_mut(&mut records);
        billing.payments.remove(0);
        let has_changed = checkout.purchases[0].status == PurchaseStatus::Pending;
        prop_assert_eq!(verdict(&records, "I11"), if has_changed { Verdict::Unknown } else { Verdict::Fail });
    }
}
