//! Tests which rows the store reads for the audit.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use checkout::domain::purchase::Purchase;
use checkout::store::{Selection, Store};
use service_db::{Engine, with_writer};
use testkit::{TestDb, for_each_engine};
use ticketing_types::{EventId, ProblemKind, PurchaseId, Strategy};

use crate::store::{open, purchase};

/// Saves a pending purchase for the event `gala`. Its id is higher than all earlier ones.
async fn insert(store: &Store, buyer: &str, key: &str) -> Purchase {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let id = PurchaseId::parse(format!("p-{:04}", COUNT.fetch_add(1, Relaxed))).unwrap();
    let saved = Purchase { id, ..purchase(buyer, key, Strategy::Raft) };
    assert!(store.insert(&saved).await.unwrap());
    saved
}

async fn execute(store: &Store, sql: &'static str) {
    with_writer!(store.db, c => sqlx::query(sql).execute(c).await.map(drop)).unwrap();
}

/// Stores each rejected purchase's response, as far as the selection reads it.
const RESPOND: &str =
    r#"update purchase set answer_body = '{"type":"/problems/' || reason || '"}' where status = 'rejected'"#;

/// Returns the buyer of each selected purchase of `gala`, sorted.
async fn buyers(store: &Store, selection: Selection) -> Vec<String> {
    let records = store.records(&EventId::parse("gala").unwrap(), selection).await.unwrap();
    let mut buyers: Vec<_> = records.purchases.iter().map(|purchase| purchase.buyer.to_string()).collect();
    buyers.sort();
    buyers
}

for_each_engine! {
    async fn only_the_purchases_of_the_first_buyers_are_read(db: TestDb) {
        let store = open(&db).await;
        let buyers_and_keys =
            [("eve", "late"), ("zoe", "1"), ("bob", "1"), ("ann", "1"), ("zoe", "2"), ("zoe", "late")];
        for (buyer, key) in buyers_and_keys {
            insert(&store, buyer, key).await;
        }
        const REJECT: &str =
            "update purchase set status = 'rejected', reason = 'sold-out' where idempotency_key = 'late'";
        execute(&store, REJECT).await;
        execute(&store, RESPOND).await;
        insert(&store, "zoe", "ball").await;
        const MOVE: &str = "update purchase_of_event set event_id = 'ball'
            where purchase_id = (select purchase_id from purchase where idempotency_key = 'ball')";
        execute(&store, MOVE).await;
        const MOVE_CART: &str =
            r#"update purchase set items = '[{"event_id":"ball","quantity":1}]' where idempotency_key = 'ball'"#;
        execute(&store, MOVE_CART).await;

        assert_eq!(buyers(&store, Selection::OfFirstBuyers(2)).await, ["bob", "zoe", "zoe"]);
        assert_eq!(buyers(&store, Selection::OfFirstBuyers(9)).await, ["ann", "bob", "zoe", "zoe"]);
    }

    async fn purchases_that_were_rejected_without_a_charge_are_not_read_for_the_first_buyers(db: TestDb) {
        let store = open(&db).await;
        for kind in [ProblemKind::SoldOut, ProblemKind::LimitReached, ProblemKind::PaymentDeclined] {
            insert(&store, "eve", kind.slug()).await;
        }
        // This one's card was charged, and the authorization was voided.
        insert(&store, "ann", "hold-expired").await;
        execute(&store, "update purchase set status = 'rejected', reason = idempotency_key").await;
        execute(&store, RESPOND).await;

        assert_eq!(buyers(&store, Selection::OfFirstBuyers(1)).await, ["ann"]);
    }

    async fn one_scan_names_the_events_whose_list_lacks_a_purchase(db: TestDb) {
        let store = open(&db).await;
        insert(&store, "ann", "k").await;
        let unlisted = insert(&store, "bob", "k").await;
        assert!(store.stored_ids().await.unwrap().incomplete_event_ids.is_empty());

        const UNLIST: &str = "delete from purchase_of_event
            where purchase_id = (select purchase_id from purchase where buyer = 'bob')";
        execute(&store, UNLIST).await;
        assert_eq!(store.stored_ids().await.unwrap().incomplete_event_ids, ["gala"]);
        assert_eq!(buyers(&store, Selection::All).await, ["ann", "bob"]);
        assert_eq!(buyers(&store, Selection::Listed).await, ["ann"], "no cart is searched");

        if store.db.engine() == Engine::Sqlite {
            // The search of an event's carts ignores spaces, so this scan must too.
            const ADD_SPACE: &str =
                "update purchase set items = replace(items, 'gala', ' gala') where buyer = 'bob'";
            execute(&store, ADD_SPACE).await;
            assert_eq!(store.stored_ids().await.unwrap().incomplete_event_ids, ["gala"]);

            // Only SQLite can store a cart that is not JSON.
            execute(&store, "update purchase set items = items || '[' where buyer = 'bob'").await;
            let conflict = format!("{} has no valid items in the table purchase", unlisted.id);
            assert_eq!(store.stored_ids().await.unwrap().conflicts, [conflict]);
        }
    }
}
