//! With a damaged record, the card statements either list every charge or fail.

use reqwest::Method;
use testkit::TestDb;

use super::edits;
use super::shop::QuietShop;

/// A service, and SQL that would hide a charge if the statements trusted the record.
const HIDING_EDITS: [(&str, &str); 6] = [
    ("checkout", "update purchase set saga = '{}' where buyer = 'completed'"),
    ("checkout", "update purchase set buyer = 'refunded' where buyer = 'completed'"),
    ("checkout", "update purchase set reason = 'sold-out' where buyer = 'completed'"),
    ("checkout", "update purchase set reason = 'payment-declined' where buyer = 'voided'"),
    (
        "checkout",
        "delete from purchase_of_event
         where purchase_id = (select purchase_id from purchase where buyer = 'completed')",
    ),
    ("gateway", "update entry set currency = 'Not Valid' where kind = 'authorize'"),
];

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn a_damaged_record_hides_no_charge(db: TestDb) {
        let shop = QuietShop::after_sale(&db).await;
        let read = async || testkit::send(shop.api.request(Method::GET, "/v1/audit/gala/statements")).await;
        let complete = shop.api.get("/v1/audit/gala/statements").await.is(200).body;
        assert_eq!(complete["statements"].as_array().unwrap().len(), 5, "all but the declined buyer");
        let mut databases = shop.databases().await;

        for (service, sql) in HIDING_EDITS {
            let database = databases.get_mut(service).unwrap();
            assert!(database.edit(sql).await, "{sql}");
            let reply = read().await;
            assert_eq!(reply.body["type"], "/problems/records-damaged", "{sql}: {}", reply.text);
            database.restore().await;
        }

        // A deleted purchase leaves no record of its event in checkout, so only the audit finds it.
        let checkout = databases.get_mut("checkout").unwrap();
        let mut edits = edits::all("checkout", &checkout.tables);
        edits.retain(|edit| edit.name != "purchase deleted");
        for edit in testkit::sample(edits, if testkit::is_thorough() { usize::MAX } else { 10 }) {
            if !checkout.edit(&edit.statements[0].1).await {
                continue;
            }
            let reply = read().await;
            let has_failed = reply.body["type"] == "/problems/records-damaged";
            assert!(has_failed || reply.body == complete, "{}: {}", edit.name, reply.text);
            match &edit.undo {
                Some(undo) => assert!(checkout.edit(undo).await, "{undo}"),
                None => checkout.restore().await,
            }
        }

        assert_eq!(shop.api.get("/v1/audit/gala/statements").await.is(200).body, complete);
        shop.stop().await;
    }
}
