//! The audit's verdict is right: it fails when stored records are wrong, and never for a correct shop.
//!
//! | file | what it has |
//! |---|---|
//! | [`shop`] | a shop with one purchase of each kind, whose workers do not repair an edit |
//! | [`tables`] | reads, edits and restores any table of a service |
//! | [`edits`] | generates the edits of a row |
//! | `harmless.txt` | the edits that the audit may pass, each with its reason |
//! | [`steady`] | audits while buyers buy and cancel |

mod edits;
mod shop;
mod steady;
pub(crate) mod tables;

use std::collections::{BTreeMap, BTreeSet};

use testkit::TestDb;
use ticketing_types::audit::Verdict;

use self::edits::Edit;
use self::shop::QuietShop;

testkit::for_each_engine! {
    async fn each_edit_of_a_database_fails_the_audit_or_is_harmless(db: TestDb) {
        let (shop, harmless) = (QuietShop::after_sale(&db).await, harmless_edits());
        let (mut failed, mut refused, mut passed) = (0, 0, BTreeMap::<_, usize>::new());
        let (mut missed, mut unnamed) = (BTreeSet::new(), BTreeSet::new());
        for service in ["checkout", "inventory", "billing", "gateway"] {
            let mut database = shop.database(service).await;
            for edit in chosen(edits::all(&database.tables), &harmless, &db) {
                // A constraint protects the data as well as the audit does.
                if !database.edit(&edit.sql).await {
                    refused += 1;
                    continue;
                }
                let (verdict, findings) = shop.verdict(edit.new_event.as_deref()).await;
                match (verdict, harmless.iter().find(|rule| edit.name.starts_with(*rule))) {
                    (Verdict::Fail, _) => {
                        failed += 1;
                        if !shop.is_named(&edit.row, &findings) {
                            unnamed.insert(format!("{}: {findings}", edit.name));
                        }
                    }
                    (Verdict::Pass, Some(rule)) => *passed.entry(rule).or_default() += 1,
                    _ => _ = missed.insert(format!("{}: {verdict:?}", edit.name)),
                }
                match &edit.undo {
                    Some(sql) => assert!(database.edit(sql).await, "{sql}"),
                    None => database.restore().await,
                }
            }
            assert_eq!(shop.verdict(None).await.0, Verdict::Pass, "{service} was not restored");
        }
        println!("{failed} edits fail, {} are harmless, the database refuses {refused}", passed.values().sum::<usize>());
        // Only all edits together show that a rule is not needed.
        let unused: Vec<_> = harmless.iter().filter(|rule| thorough::enabled!() && !passed.contains_key(rule)).collect();
        assert!(
            missed.is_empty() && unnamed.is_empty() && unused.is_empty(),
            "the audit has missed: {missed:#?}\nit does not name the purchase: {unnamed:#?}\nnot needed as harmless: {unused:#?}"
        );
        assert!(failed > if thorough::enabled!() { 1000 } else { 10 }, "only {failed} edits were found");
        shop.stop().await;
    }

    async fn a_finding_names_the_purchase_and_the_two_records_that_disagree(db: TestDb) {
        let shop = QuietShop::after_sale(&db).await;
        for (buyer, service, sql, finding) in [
            (
                "completed", "billing", "delete from payment where payment_id = ID",
                "is completed, and checkout has the answer of its payment, but billing has no payment",
            ),
            (
                "completed", "billing", "update payment set status = 'declined' where payment_id = ID",
                "is completed, and billing has its payment as declined",
            ),
            (
                "completed", "inventory", "update hold set cancelled_at = created_at where hold_id = ID",
                "is completed, and inventory has its tickets as cancelled",
            ),
            (
                "refunded", "inventory", "update hold set cancelled_at = null where hold_id = ID",
                "is cancelled, and inventory has its tickets as valid",
            ),
            (
                "completed", "gateway", "update entry set currency = 'USD' where reference = ID",
                "is completed, and its price is 100.00 EUR in inventory, but 100.00 USD in the ledger",
            ),
            (
                "declined", "gateway", "update entry set kind = 'authorize' where reference = ID",
                "is rejected, but the ledger has an open authorization for it",
            ),
        ] {
            let (id, mut database) = (&shop.purchases[buyer], shop.database(service).await);
            assert!(database.edit(&sql.replace("ID", &format!("'{id}'"))).await, "{sql}");
            let (verdict, findings) = shop.verdict(None).await;
            assert_eq!(verdict, Verdict::Fail, "{sql}");
            assert!(findings.contains(&format!("…{} {finding}", &id[30..])), "{sql}: {findings}");
            database.restore().await;
        }
        assert!(shop.database("inventory").await.edit("update event set max_per_buyer = 1").await);
        let findings = shop.verdict(None).await.1;
        assert!(findings.contains("completed has 2 seats, but the limit per buyer is 1"), "{findings}");
        shop.stop().await;
    }
}

/// Returns the edits that this run tries. The quick run tries only those that must fail: on SQLite each kind in one row, and on
/// PostgreSQL a few. The audit's rules are the same for both.
fn chosen(edits: Vec<Edit>, harmless: &[String], db: &TestDb) -> Vec<Edit> {
    if thorough::enabled!() {
        return edits;
    }
    let (mut edits, mut kinds) = (testkit::sample(edits, usize::MAX), BTreeSet::new());
    edits.retain(|edit| {
        !harmless.iter().any(|rule| edit.name.starts_with(rule)) && kinds.insert(edit.name.clone())
    });
    if db.url().starts_with("postgres") {
        edits.truncate(15);
    }
    edits
}

fn harmless_edits() -> Vec<String> {
    let list =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/audit/harmless.txt")).unwrap();
    let names = list.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.split(','));
    names.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}
