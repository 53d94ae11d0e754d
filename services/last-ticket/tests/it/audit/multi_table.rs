//! The audit detects edits that span several tables. Most of them leave each database internally consistent.

use testkit::TestDb;
use ticketing_types::audit::Verdict;

use super::edits::Edit;
use super::runner::try_all;
use super::shop::{Databases, QuietShop, SERVICES, Scope};
use super::tables::{Database, literal};

/// A service, and the SQL that removes every trace of one part of purchase `ID` from it.
type Loss = (&'static str, &'static str);

const INDEX: Loss = ("checkout", "delete from purchase_of_event where purchase_id = ID");
const PURCHASE: Loss =
    ("checkout", "delete from fence where owner = ID; delete from purchase where purchase_id = ID");
const HOLD: Loss = (
    "inventory",
    "update event set available = available + (
        select count(*) from ticket t join hold h on h.hold_id = t.hold_id
        where t.hold_id = ID and t.event_id = event.event_id and (h.cancelled_at is null or not event.resell_cancelled));
    delete from ticket where hold_id = ID; delete from hold_item where hold_id = ID; delete from hold where hold_id = ID",
);
const PAYMENT: Loss = (
    "billing",
    "delete from refund where payment_id = ID; delete from fence where name = ID; delete from payment \
     where payment_id = ID",
);
const ENTRIES: Loss = ("gateway", "delete from entry where reference = ID");

testkit::for_each_engine! {
    on_postgres: #[thorough::only];

    async fn each_edit_of_several_tables_fails_the_audit(db: TestDb) {
        let mut shop = QuietShop::after_sale(&db).await;
        generated_edits_are_found(&shop).await;
        findings_say_what_is_wrong(&shop).await;

        let mut backup = shop.databases().await;
        shop.buy("late", "card_ok", &[("ball", 1)], None).await;
        older_databases_are_found(&shop, &mut backup, "late").await;

        let mut backup = shop.databases().await;
        shop.cancel("late", "cancelled").await;
        older_databases_are_found(&shop, &mut backup, "late").await;

        tickets_in_a_purchase_of_an_unknown_event_are_found(&mut shop).await;
        shop.stop().await;
    }
}

async fn generated_edits_are_found(shop: &QuietShop<'_>) {
    let (mut databases, mut edits) = (shop.databases().await, Vec::new());
    for (buyer, id) in &shop.purchases {
        let mut add = |statements, scope| {
            let name = format!("{buyer}: {statements:?}");
            edits.push(Edit { name, statements, undo: None, row: id.clone(), uses_foreign_id: false, scope });
        };
        for losses in subsets(&[INDEX, PURCHASE, HOLD, PAYMENT, ENTRIES]) {
            let loses = |parts: [Loss; 2]| parts.iter().all(|part| losses.contains(part));
            let has_tickets = !matches!(*buyer, "declined" | "voided") && !loses([PURCHASE, HOLD]);
            // Skip two cases: a trigger already deletes the index row with the purchase, and with neither
            // tickets nor money left, there is nothing to detect.
            if !loses([INDEX, PURCHASE]) && (has_tickets || !loses([PAYMENT, ENTRIES])) {
                add(losing(id, &losses), if loses([PURCHASE, HOLD]) { Scope::Shop } else { Scope::Events });
            }
        }
        if matches!(*buyer, "completed" | "two-events" | "refunded") {
            for services in subsets(&SERVICES) {
                add(replacing(&databases, &services, id, ["EUR", "USD"]), Scope::Events);
            }
        }
    }
    let edits = testkit::sample(edits, if thorough::enabled!() { usize::MAX } else { 12 });
    let outcome = try_all(shop, &mut databases, &edits, |_| false).await;
    println!("{} edits of several tables fail", outcome.found);
    assert_eq!(outcome.found, edits.len(), "missed: {:#?}\n{:#?}", outcome.passed, outcome.unclear);
}

async fn findings_say_what_is_wrong(shop: &QuietShop<'_>) {
    let (mut databases, id) = (shop.databases().await, &shop.purchases["completed"]);
    let ticket_of = |buyer: &str, event: &str| {
        let tickets = databases["inventory"].tables.iter().find(|table| table.name == "ticket").unwrap();
        let wanted = [Some(event.to_owned()), Some(shop.purchases[buyer].clone())];
        tickets.rows.iter().find(|row| row[1..3] == wanted).unwrap()[0].clone().unwrap()
    };
    let sharing_a_ticket_of = |event| {
        let (own, other) = (ticket_of("completed", "gala"), ticket_of("two-events", event));
        replacing(&databases, &["checkout", "inventory"], id, [&own, &other])
    };
    // PostgreSQL writes a space after the colon.
    let with_extra_ticket = [r#""tickets":["#, r#""tickets": ["#].map(|list| {
        let longer = format!(r#"{list}{{"id":"extra","event_id":"ball"}},"#);
        replacing(&databases, &["checkout"], id, [list, &longer])
    });
    let cases = [
        (losing(id, &[INDEX, HOLD]), Scope::Events, "there are 3 tickets, but finished purchases have 5"),
        (
            losing(id, &[PURCHASE, HOLD, ENTRIES]),
            Scope::Shop,
            "billing has records of ID, but no event has such a purchase",
        ),
        (
            losing(id, &[PURCHASE, HOLD, PAYMENT]),
            Scope::Shop,
            "the ledger has records of ID, but no event has such a purchase",
        ),
        (sharing_a_ticket_of("gala"), Scope::Events, "have a ticket with the same id"),
        (sharing_a_ticket_of("ball"), Scope::Shop, "have a ticket with the same id"),
        (with_extra_ticket.concat(), Scope::Events, "ID has a ticket that it has not bought"),
    ];
    for (statements, scope, finding) in cases {
        for (service, sql) in &statements {
            assert!(databases.get_mut(service).unwrap().edit(sql).await, "{sql}");
        }
        assert_fails(shop, scope, &finding.replace("ID", &format!("…{}", &id[30..]))).await;
        restore(&mut databases, &SERVICES).await;
    }
}

/// Restores one, two or three databases from a backup that predates `buyer`'s last action.
async fn older_databases_are_found(shop: &QuietShop<'_>, backup: &mut Databases, buyer: &str) {
    let mut present = shop.databases().await;
    let choices = subsets(&SERVICES).into_iter().filter(|services| services.len() < SERVICES.len());
    for services in testkit::sample(choices, if thorough::enabled!() { usize::MAX } else { 2 }) {
        println!("restored: {services:?}");
        restore(backup, &services).await;
        assert_fails(shop, Scope::Shop, &shop.purchases[buyer][30..]).await;
        restore(&mut present, &services).await;
    }
    assert_eq!(shop.verdict(Scope::Shop).await.0, Verdict::Pass);
}

async fn tickets_in_a_purchase_of_an_unknown_event_are_found(shop: &mut QuietShop<'_>) {
    shop.buy("mistyped", "card_ok", &[("galla", 1)], None).await;
    assert_eq!(shop.verdict(Scope::Shop).await.0, Verdict::Pass);

    let sql = "update purchase set saga = (select saga from purchase where buyer = 'completed') \
        where buyer = 'mistyped'";
    assert!(shop.database("checkout").await.edit(sql).await);
    assert_fails(shop, Scope::Shop, &shop.purchases["mistyped"][30..]).await;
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

fn losing(id: &str, losses: &[Loss]) -> Vec<(&'static str, String)> {
    losses.iter().map(|(service, sql)| (*service, sql.replace("ID", &format!("'{id}'")))).collect()
}

/// Returns SQL that replaces one string with another in these services' rows for purchase `id`.
fn replacing(
    databases: &Databases,
    services: &[&'static str],
    id: &str,
    texts: [&str; 2],
) -> Vec<(&'static str, String)> {
    let in_service = |&service: &&'static str| {
        replacing_in(&databases[service], id, texts).into_iter().map(move |sql| (service, sql))
    };
    services.iter().flat_map(in_service).collect()
}

fn replacing_in(database: &Database, id: &str, [old, new]: [&str; 2]) -> Vec<String> {
    let mut statements = Vec::new();
    for table in &database.tables {
        for row in table.rows.iter().filter(|row| row.iter().flatten().any(|value| value == id)) {
            let this_row = table.keys_of(row).join(" and ");
            for (column, value) in table.columns.iter().zip(row) {
                let Some(value) = value.as_ref().filter(|value| value.contains(old)) else { continue };
                let value = literal(&Some(value.replace(old, new)));
                statements
                    .push(format!("update {} set {} = {value} where {this_row}", table.name, column.name));
            }
        }
    }
    statements
}

/// Returns all non-empty subsets.
fn subsets<T: Copy>(items: &[T]) -> Vec<Vec<T>> {
    let chosen =
        |bits: u32| (0..items.len()).filter(|at| bits & (1 << at) != 0).map(|at| items[at]).collect();
    (1..1 << items.len()).map(chosen).collect()
}
