//! Mutation tests for the audit: it fails when stored records are corrupted, and never for a correct shop.
//!
//! The audit cross-checks the services' databases, and reports each violation as a *finding*. An *edit* is
//! one deliberate corruption of those databases.
//!
//! | file | contents |
//! |---|---|
//! | [`shop`] | a shop with one purchase of each kind, whose workers do not repair an edit |
//! | [`tables`] | reads, edits and restores any table of a service |
//! | [`edits`] | generates the edits of a row |
//! | [`multi_table`] | edits of several tables at once, and databases that are restored from a backup |
//! | [`runner`] | applies edits, runs the audit, and reverts them |
//! | [`statements`] | no edit makes the card statements omit a charge |
//! | `harmless.txt` | the edits that the audit may pass, each with its reason |
//! | [`during_sale`] | audits while buyers buy and cancel |

mod during_sale;
mod edits;
mod multi_table;
mod runner;
mod shop;
mod statements;
pub(crate) mod tables;

use std::collections::BTreeSet;

use testkit::TestDb;
use ticketing_types::audit::Verdict;

use self::edits::Edit;
use self::runner::{Outcome, try_all};
use self::shop::{QuietShop, Scope, short_id};

/// How many edits per service the quick run tries on PostgreSQL.
const QUICK_POSTGRES_EDITS: usize = 15;

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn each_edit_of_a_database_fails_the_audit_or_is_harmless(db: TestDb) {
        let shop = QuietShop::after_sale(&db).await;
        let harmless = harmless_edits();
        let find_rule = |name: &str| harmless.iter().find(|rule| name.starts_with(*rule));
        let mut databases = shop.databases().await;
        let mut edits = Vec::new();
        for (service, database) in &databases {
            edits.extend(select_edits(edits::all(service, &database.tables), &harmless, &db));
        }

        let Outcome { found, rejected, passed, unclear } =
            try_all(&shop, &mut databases, &edits, |name| find_rule(name).is_some()).await;
        println!("{found} edits fail, {} are harmless, the database refuses {rejected}", passed.len());

        let missed: BTreeSet<_> = passed.iter().filter(|name| find_rule(name).is_none()).collect();
        let used: BTreeSet<_> = passed.iter().filter_map(|name| find_rule(name)).collect();
        // Only the thorough run tries every edit, so only it can tell that a rule is unused.
        let unused: Vec<_> =
            harmless.iter().filter(|rule| testkit::is_thorough() && !used.contains(rule)).collect();
        assert!(
            missed.is_empty() && unclear.is_empty() && unused.is_empty(),
            "the audit has missed: {missed:#?}\n\
             it does not name the purchase: {unclear:#?}\n\
             not needed as harmless: {unused:#?}"
        );
        let threshold = if testkit::is_thorough() { 1000 } else { 10 };
        assert!(found > threshold, "only {found} edits were found");
        shop.stop().await;
    }

    async fn a_finding_names_the_purchase_and_the_two_records_that_disagree(db: TestDb) {
        let shop = QuietShop::after_sale(&db).await;

        // The buyer, the service to edit, SQL in which `ID` is the purchase's id, and the expected finding.
        let cases = [
            (
                "completed",
                "billing",
                "delete from payment where payment_id = ID",
                "is completed, and checkout has a payment response, but billing has no payment",
            ),
            (
                "completed",
                "billing",
                "update payment set status = 'declined' where payment_id = ID",
                "is completed, and billing has its payment as declined",
            ),
            (
                "completed",
                "inventory",
                "update hold set cancelled_at = created_at where hold_id = ID",
                "is completed, and inventory has its tickets as cancelled",
            ),
            (
                "refunded",
                "inventory",
                "update hold set cancelled_at = null where hold_id = ID",
                "is cancelled, and inventory has its tickets as valid",
            ),
            (
                "completed",
                "gateway",
                "update entry set currency = 'USD' where reference = ID",
                "is completed, and its price is 100.00 EUR in inventory, but 100.00 USD in the ledger",
            ),
            (
                "declined",
                "gateway",
                "update entry set kind = 'authorize' where reference = ID",
                "is rejected, but the ledger has an open authorization for it",
            ),
        ];
        for (buyer, service, sql, finding) in cases {
            let id = &shop.purchases[buyer];
            let mut database = shop.database(service).await;
            assert!(database.edit(&sql.replace("ID", &format!("'{id}'"))).await, "{sql}");

            let (verdict, findings) = shop.verdict(Scope::Events).await;
            assert_eq!(verdict, Verdict::Fail, "{sql}");
            assert!(findings.contains(&format!("…{} {finding}", short_id(id))), "{sql}: {findings}");
            database.restore().await;
        }

        // A finding about the limit names the buyer, who is called "completed".
        assert!(shop.database("inventory").await.edit("update event set max_per_buyer = 1").await);
        let (_, findings) = shop.verdict(Scope::Events).await;
        assert!(findings.contains("completed has 2 seats, but the limit per buyer is 1"), "{findings}");
        shop.stop().await;
    }
}

testkit::for_each_engine! {
    #[ignore = "slow"]
    async fn an_event_with_too_many_purchases_is_refused_before_they_are_read(db: TestDb) {
        let shop = QuietShop::after_sale(&db).await;
        // These purchases exist only in the event's list, so an audit that read them would fail.
        let sql = "insert into purchase_of_event
            with recursive numbers (n) as (select 1000001 union all select n + 1 from numbers where n < 1500000)
            select 'gala', 'p-' || n from numbers";
        assert!(shop.database("checkout").await.edit(sql).await);

        let limit = "the event gala has more than 500000 purchases";
        let refusal = shop.api.get("/v1/audit/gala").await.problem(422, "audit-too-large");
        assert!(refusal.text.contains(limit), "{}", refusal.text);
        let (verdict, findings) = shop.verdict(Scope::Shop).await;
        assert_eq!(verdict, Verdict::Unknown, "{findings}");
        assert!(findings.contains(limit), "{findings}");
        shop.stop().await;
    }
}

/// Selects the edits to try: all in the thorough test run. The quick run omits harmless ones, and tries one
/// per name on SQLite but only a few on PostgreSQL, because the audit's rules do not depend on the engine.
fn select_edits(edits: Vec<Edit>, harmless: &[String], db: &TestDb) -> Vec<Edit> {
    if testkit::is_thorough() {
        return edits;
    }

    // An unlimited sample only shuffles the edits.
    let mut edits = testkit::sample(edits, usize::MAX);
    edits.retain(|edit| !harmless.iter().any(|rule| edit.name.starts_with(rule)));
    let mut seen_names = BTreeSet::new();
    edits.retain(|edit| seen_names.insert(edit.name.clone()));
    if db.url().starts_with("postgres") {
        edits.truncate(QUICK_POSTGRES_EDITS);
    }
    edits
}

/// Reads the rules in `harmless.txt`. Each is a name prefix of edits that may pass the audit.
fn harmless_edits() -> Vec<String> {
    let list =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/audit/harmless.txt")).unwrap();
    let names = list.lines().filter(|line| !line.starts_with('#')).flat_map(|line| line.split(','));
    names.map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect()
}
