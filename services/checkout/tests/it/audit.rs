//! Tests which rows the store reads for the audit.

use checkout::domain::purchase::Purchase;
use checkout::store::{Selection, Store};
use service_db::{Engine, with_writer};
use testkit::{TestDb, for_each_engine};
use ticketing_types::{EventId, Strategy};

use crate::store::{open, purchase};

/// Saves a pending purchase for the event `gala`.
async fn insert(store: &Store, buyer: &str, key: &str) -> Purchase {
    let saved = purchase(buyer, key, Strategy::Raft);
    assert!(store.insert(&saved).await.unwrap());
    saved
}

async fn execute(store: &Store, sql: &'static str) {
    with_writer!(store.db, c => sqlx::query(sql).execute(c).await.map(drop)).unwrap();
}

/// Returns the buyer of each selected purchase of `gala`, sorted.
async fn buyers(store: &Store, selection: Selection) -> Vec<String> {
    let records = store.records(&EventId::parse("gala").unwrap(), selection).await.unwrap();
    let mut buyers: Vec<_> = records.purchases.iter().map(|purchase| purchase.buyer.to_string()).collect();
    buyers.sort();
    buyers
}

for_each_engine! {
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

        // Only SQLite can store a cart that is not JSON.
        if store.db.engine() == Engine::Sqlite {
            execute(&store, "update purchase set items = items || '[' where buyer = 'bob'").await;
            let conflict = format!("{} has no valid items in the table purchase", unlisted.id);
            assert_eq!(store.stored_ids().await.unwrap().conflicts, [conflict]);
        }
    }
}
