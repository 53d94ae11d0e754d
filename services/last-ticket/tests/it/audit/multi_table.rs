//! The audit detects edits (deliberate corruptions) that span several tables. Most of them leave each
//! database internally consistent, so only a comparison between services reveals them.

use testkit::TestDb;
use ticketing_types::audit::Verdict;

use super::edits::Edit;
use super::runner::try_all;
use super::shop::{Databases, QuietShop, SERVICES, Scope, short_id};
use super::tables::{Database, literal};

/// A service, and the SQL that removes every trace of one part of purchase `ID` from it.
type Deletion = (&'static str, &'static str);

const INDEX: Deletion = ("checkout", "delete from purchase_of_event where purchase_id = ID");
const PURCHASE: Deletion =
    ("checkout", "delete from fence where owner = ID; delete from purchase where purchase_id = ID");
const HOLD: Deletion = (
    "inventory",
    "update event set available = available + (
        select count(*) from ticket t join hold h on h.hold_id = t.hold_id
        where t.hold_id = ID and t.event_id = event.event_id and (h.cancelled_at is null or not event.resell_cancelled));
    delete from ticket where hold_id = ID; delete from hold_item where hold_id = ID; delete from hold where hold_id = ID",
);
const PAYMENT: Deletion = (
    "billing",
    "delete from refund where payment_id = ID; delete from fence where name = ID; delete from payment \
     where payment_id = ID",
);
const ENTRIES: Deletion = ("gateway", "delete from entry where reference = ID");

testkit::for_each_engine! {
    on_postgres: #[ignore = "slow"];

    async fn each_edit_of_several_tables_fails_the_audit(db: TestDb) {
        let mut shop = QuietShop::after_sale(&db).await;
        generated_edits_are_found(&shop).await;
        findings_say_what_is_wrong(&shop).await;

        // The backup lacks a purchase.
        let mut backup = shop.databases().await;
        shop.buy("late", "card_ok", &[("ball", 1)], None).await;
        older_databases_are_found(&shop, &mut backup, "late").await;

        // The backup lacks a cancellation.
        let mut backup = shop.databases().await;
        shop.cancel("late", "cancelled").await;
        older_databases_are_found(&shop, &mut backup, "late").await;

        tickets_in_a_purchase_of_an_unknown_event_are_found(&mut shop).await;
        shop.stop().await;
    }
}

/// Deletes combinations of each purchase's parts, and changes its currency in combinations of services.
async fn generated_edits_are_found(shop: &QuietShop<'_>) {
    let mut databases = shop.databases().await;
    let mut edits = Vec::new();
    for (buyer, id) in &shop.purchases {
        let mut add_edit = |statements, scope| {
            let name = format!("{buyer}: {statements:?}");
            edits.push(Edit { name, statements, undo: None, row: id.clone(), uses_foreign_id: false, scope });
        };
        for deletions in subsets(&[INDEX, PURCHASE, HOLD, PAYMENT, ENTRIES]) {
            let deletes_both = |parts: [Deletion; 2]| parts.iter().all(|part| deletions.contains(part));
            let has_tickets = !matches!(*buyer, "declined" | "voided") && !deletes_both([PURCHASE, HOLD]);
            let has_money = !deletes_both([PAYMENT, ENTRIES]);
            // A trigger already deletes the index row with the purchase.
            let is_redundant = deletes_both([INDEX, PURCHASE]);
            // If neither tickets nor money are left, the audit has nothing to find.
            let is_detectable = has_tickets || has_money;
            if is_detectable && !is_redundant {
                let scope = if deletes_both([PURCHASE, HOLD]) { Scope::Shop } else { Scope::Events };
                add_edit(delete_statements(id, &deletions), scope);
            }
        }
        if matches!(*buyer, "completed" | "two-events" | "refunded") {
            for services in subsets(&SERVICES) {
                add_edit(replace_statements(&databases, &services, id, ["EUR", "USD"]), Scope::Events);
            }
        }
    }

    let edits = testkit::sample(edits, if testkit::is_thorough() { usize::MAX } else { 12 });
    let outcome = try_all(shop, &mut databases, &edits, |_| false).await;
    println!("{} edits of several tables fail", outcome.found);
    assert_eq!(outcome.found, edits.len(), "missed: {:#?}\n{:#?}", outcome.passed, outcome.unclear);
}

async fn findings_say_what_is_wrong(shop: &QuietShop<'_>) {
    let mut databases = shop.databases().await;
    let id = &shop.purchases["completed"];
    let ticket_id = |buyer: &str, event: &str| {
        let tickets = databases["inventory"].tables.iter().find(|table| table.name == "ticket").unwrap();
        let event_and_hold = [Some(event.to_owned()), Some(shop.purchases[buyer].clone())];
        // A row starts with the ids of the ticket, its event and its hold. A hold has its purchase's id.
        let row = tickets.rows.iter().find(|row| row[1..3] == event_and_hold).unwrap();
        row[0].clone().unwrap()
    };
    let duplicate_ticket_id = |event| {
        let own = ticket_id("completed", "gala");
        let other = ticket_id("two-events", event);
        replace_statements(&databases, &["checkout", "inventory"], id, [&own, &other])
    };
    // Add a ticket to checkout's stored JSON, in which only PostgreSQL puts a space after the colon.
    let with_extra_ticket = [r#""tickets":["#, r#""tickets": ["#].map(|list| {
        let longer = format!(r#"{list}{{"id":"extra","event_id":"ball"}},"#);
        replace_statements(&databases, &["checkout"], id, [list, &longer])
    });

    // The statements, the audit to run, and its expected finding, in which `ID` is the purchase's short id.
    let cases = [
        (
            delete_statements(id, &[INDEX, HOLD]),
            Scope::Events,
            "there are 3 tickets, but finished purchases have 5",
        ),
        (
            delete_statements(id, &[INDEX]),
            Scope::Shop,
            "ID has this event in its cart, but the table purchase_of_event does not list it",
        ),
        (
            delete_statements(id, &[PURCHASE, HOLD, ENTRIES]),
            Scope::Shop,
            "billing has records of ID, but no event has such a purchase",
        ),
        (
            delete_statements(id, &[PURCHASE, HOLD, PAYMENT]),
            Scope::Shop,
            "the ledger has records of ID, but no event has such a purchase",
        ),
        (duplicate_ticket_id("gala"), Scope::Events, "have a ticket with the same id"),
        (duplicate_ticket_id("ball"), Scope::Shop, "have a ticket with the same id"),
        (with_extra_ticket.concat(), Scope::Events, "ID has a ticket that it has not bought"),
    ];
    for (statements, scope, finding) in cases {
        for (service, sql) in &statements {
            assert!(databases.get_mut(service).unwrap().edit(sql).await, "{sql}");
        }
        assert_fails(shop, scope, &finding.replace("ID", &format!("…{}", short_id(id)))).await;
        restore(&mut databases, &SERVICES).await;
    }
}

/// Restores one, two or three databases from a backup that predates `buyer`'s last action.
async fn older_databases_are_found(shop: &QuietShop<'_>, backup: &mut Databases, buyer: &str) {
    let mut current = shop.databases().await;
    let choices = subsets(&SERVICES).into_iter().filter(|services| services.len() < SERVICES.len());
    for services in testkit::sample(choices, if testkit::is_thorough() { usize::MAX } else { 2 }) {
        println!("restored: {services:?}");
        restore(backup, &services).await;
        assert_fails(shop, Scope::Shop, short_id(&shop.purchases[buyer])).await;
        restore(&mut current, &services).await;
    }
    let (verdict, _) = shop.verdict(Scope::Shop).await;
    assert_eq!(verdict, Verdict::Pass);
}

async fn tickets_in_a_purchase_of_an_unknown_event_are_found(shop: &mut QuietShop<'_>) {
    shop.buy("mistyped", "card_ok", &[("galla", 1)], None).await;
    let (verdict, _) = shop.verdict(Scope::Shop).await;
    assert_eq!(verdict, Verdict::Pass);

    let sql = "update purchase set saga = (select saga from purchase where buyer = 'completed') \
        where buyer = 'mistyped'";
    assert!(shop.database("checkout").await.edit(sql).await);
    assert_fails(shop, Scope::Shop, short_id(&shop.purchases["mistyped"])).await;
}

async fn assert_fails(shop: &QuietShop<'_>, scope: Scope, finding: &str) {
    let (verdict, findings) = shop.verdict(scope).await;
    assert_eq!(verdict, Verdict::Fail, "{verdict:?}, without {finding:?}: {findings}");
    assert!(findings.contains(finding), "{verdict:?}, without {finding:?}: {findings}");
}

async fn restore(databases: &mut Databases, services: &[&str]) {
    for service in services {
        databases.get_mut(*service).unwrap().restore().await;
    }
}

/// Returns the statements that delete these parts of purchase `id`, each with its service.
fn delete_statements(id: &str, deletions: &[Deletion]) -> Vec<(&'static str, String)> {
    deletions.iter().map(|(service, sql)| (*service, sql.replace("ID", &format!("'{id}'")))).collect()
}

/// Returns SQL that replaces one string with another in these services' rows for purchase `id`.
fn replace_statements(
    databases: &Databases,
    services: &[&'static str],
    id: &str,
    old_and_new: [&str; 2],
) -> Vec<(&'static str, String)> {
    let mut statements = Vec::new();
    for &service in services {
        for sql in replace_statements_in(&databases[service], id, old_and_new) {
            statements.push((service, sql));
        }
    }
    statements
}

fn replace_statements_in(database: &Database, id: &str, [old, new]: [&str; 2]) -> Vec<String> {
    let mut statements = Vec::new();
    for table in &database.tables {
        for row in table.rows.iter().filter(|row| row.iter().flatten().any(|value| value == id)) {
            let condition = table.key_conditions(row).join(" and ");
            for (column, value) in table.columns.iter().zip(row) {
                let Some(value) = value.as_ref().filter(|value| value.contains(old)) else { continue };
                let value = literal(&Some(value.replace(old, new)));
                statements
                    .push(format!("update {} set {} = {value} where {condition}", table.name, column.name));
            }
        }
    }
    statements
}

/// Returns all non-empty subsets.
fn subsets<T: Copy>(items: &[T]) -> Vec<Vec<T>> {
    // Each bit of a mask selects one item.
    let subset = |mask: u32| {
        (0..items.len()).filter(|index| mask & (1 << index) != 0).map(|index| items[index]).collect()
    };
    (1..1 << items.len()).map(subset).collect()
}
