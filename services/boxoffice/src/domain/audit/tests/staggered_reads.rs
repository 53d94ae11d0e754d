//! Tests the audit when each service is read at a different moment, while buyers buy and cancel.
//!
//! The differences between such reads must not look like a violation, nor hide an oversell (invariant I2) or
//! a lost payment (I11).

use proptest::sample::Index;

use super::*;

/// A buyer buys, or cancels an earlier purchase if it is completed.
#[derive(Debug, Clone)]
enum Action {
    Buy { quantity: i64, outcome: Outcome },
    Cancel(Index),
}

fn any_actions() -> impl Strategy<Value = Vec<Action>> {
    let buy = (1_i64..=3, any_outcome()).prop_map(|(quantity, outcome)| Action::Buy { quantity, outcome });
    let cancel = any::<Index>().prop_map(Action::Cancel);
    prop::collection::vec(prop_oneof![2 => buy, 1 => cancel], 1..30)
}

/// Returns the records of a correct shop with this capacity after these actions.
fn records_after(capacity: i64, actions: &[Action]) -> Records {
    // Start with one purchase, so that there is always one to cancel or to corrupt.
    let mut purchases = vec![(1, Outcome::Completed)];
    for action in actions {
        match action {
            Action::Buy { quantity, outcome } => purchases.push((*quantity, *outcome)),
            Action::Cancel(index) => {
                let (_, outcome) = index.get_mut(&mut purchases);
                if *outcome == Outcome::Completed {
                    *outcome = Outcome::Cancelled;
                }
            }
        }
    }
    correct_sale(capacity, &purchases)
}

/// Reads checkout, inventory, billing, the ledger and checkout again, at five moments in this order. A
/// moment selects how many of the actions have happened.
fn read_staggered(capacity: i64, actions: &[Action], moments: [Index; 5]) -> Records {
    let mut moments = moments.map(|moment| moment.index(actions.len() + 1));
    moments.sort_unstable();
    let [at_checkout, at_inventory, at_billing, at_gateway, at_second_read] =
        moments.map(|count| records_after(capacity, &actions[..count]));

    let mut records = Records {
        inventory: at_inventory.inventory,
        billing: at_billing.billing,
        gateway: at_gateway.gateway,
        ..at_checkout
    };
    records.merge_second_read(at_second_read.checkout);
    records
}

proptest! {
    #![proptest_config(seeded_config())]

    #[test]
    fn a_correct_shop_never_fails(
        capacity in 1_i64..40,
        actions in any_actions(),
        moments: [Index; 5]
    ) {
        let report = audit(&read_staggered(capacity, &actions, moments));
        prop_assert_ne!(report.verdict, Verdict::Fail, "{:#?}", report.invariants);
    }

    #[test]
    fn an_oversell_shows_at_any_moment(actions in any_actions(), moments: [Index; 5]) {
        let mut records = read_staggered(AMPLE_CAPACITY, &actions, moments);
        let event = &mut inventory(&mut records).event;
        event.capacity = event.sold - 1;

        prop_assert_eq!(verdict(&records, I2), Verdict::Fail);
        prop_assert_eq!(audit(&records).oversold, 1);
    }

    #[test]
    fn a_lost_payment_shows_unless_its_own_purchase_has_changed(
        actions in any_actions(),
        moments: [Index; 5]
    ) {
        let mut records = read_staggered(AMPLE_CAPACITY, &actions, moments);
        billing(&mut records).payments.remove(0);

        // A purchase that changed between the two reads of checkout counts as pending.
        let has_changed = checkout(&mut records).purchases[0].status == PurchaseStatus::Pending;
        let expected = if has_changed { Verdict::Unknown } else { Verdict::Fail };
        prop_assert_eq!(verdict(&records, I11), expected);
    }
}
