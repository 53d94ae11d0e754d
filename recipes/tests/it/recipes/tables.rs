//! Creates and fills the tables of the manual's shop (docs/sql-shop.md), and checks that their seats, tickets
//! and counters agree.

use std::collections::HashSet;

use super::interleavings::{Harness, Row};
use super::pages::{Recipes, status_transitions};
use super::shop::{Program, World};

/// A test-only trigger that detects a paused holder writing after its successor.
const REJECT_OLDER_TOKENS: &str = "
    create function watch() returns trigger language plpgsql as $$ begin
        if new.fencing_token < old.fencing_token then raise 'an older token was accepted'; end if;
        return new;
    end $$;
    create trigger watch before update on event for each row execute function watch()";

pub(super) async fn create_tables(harness: &mut Harness, recipes: &Recipes) {
    let drop_all =
        "drop table if exists ticket, free_seat, seat, purchase, event; drop function if exists watch";
    harness
        .solo_session()
        .write(&format!("{drop_all}; {}; {REJECT_OLDER_TOKENS}", recipes["tables"]))
        .await
        .unwrap();
}

/// Installs a trigger that rejects any status transition missing from the manual's table.
pub(super) async fn enforce_status_transitions(harness: &mut Harness) {
    let allowed = status_transitions().join("', '");
    let sql = format!(
        "create function unlisted() returns trigger language plpgsql as $$ begin
            raise 'the table does not say that % can become %', old.status, new.status;
        end $$;
        create trigger unlisted before update of status on purchase for each row
        when (old.status || '>' || new.status not in ('{allowed}')) execute function unlisted()"
    );
    harness.solo_session().write(&sql).await.unwrap();
}

/// Empties the tables, and opens the events 1 and 2.
pub(super) async fn open_events(harness: &mut Harness, recipes: &Recipes, seats: i64) {
    let deletes =
        ["ticket", "purchase", "free_seat", "seat", "event"].map(|table| format!("delete from {table};"));
    harness.solo_session().write(&deletes.concat()).await.unwrap();
    for event in [1, 2] {
        Program::new(harness.solo_session(), recipes, &World::default()).open(event, seats).await.unwrap();
    }
}

/// Whether an event's `available` counter must agree with its tickets.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Counter {
    MustMatch,
    /// SQL that ignores the manual's rules may have corrupted it.
    MayDrift,
}

/// Checks that the free seats, tickets and purchases agree. Returns the buyers' purchases, sorted by status.
pub(super) async fn check_seats(
    harness: &mut Harness,
    seats: i64,
    counter: Counter,
) -> Result<Vec<Row>, String> {
    const EVENTS: &str =
        "select available, (select count(*) from ticket t where t.event_id = e.event_id) as sold,
        (select count(*) from free_seat f where f.event_id = e.event_id) as free from event e";
    const PURCHASES: &str = "select id, buyer, cart, status, (select jsonb_object_agg(event_id, count) from
            (select event_id, count(*) from ticket where purchase_id = id group by 1) t) as tickets
        from purchase order by status";

    for event in harness.solo_session().read(EVENTS).await.unwrap() {
        let [available, sold, free] =
            ["available", "sold", "free"].map(|name| event[name].parse::<i64>().unwrap());
        if sold > seats {
            return Err(format!("oversold: {event:?}"));
        }
        if available < 0 {
            return Err(format!("negative stock: {event:?}"));
        }
        if available + sold != seats && counter == Counter::MustMatch {
            return Err(format!("the counter disagrees with the tickets: {event:?}"));
        }
        if free + sold != seats {
            return Err(format!("the free seats disagree with the tickets: {event:?}"));
        }
    }

    let mut purchases = harness.solo_session().read(PURCHASES).await.unwrap();
    // Each buyer uses a single purchase key.
    let buyers: HashSet<_> = purchases.iter().map(|purchase| &purchase["buyer"]).collect();
    if buyers.len() < purchases.len() {
        return Err("one key has two purchases".into());
    }

    // Eve's purchases come from SQL that deliberately ignores the manual's rules.
    purchases.retain(|purchase| purchase["buyer"] != "eve");
    for purchase in &purchases {
        let has_seats = matches!(purchase["status"].as_str(), "reserved" | "paid");
        let expected_tickets = has_seats.then_some(&purchase["cart"]);
        if purchase.get("tickets") != expected_tickets {
            return Err(format!("it has the tickets of another status or cart: {purchase:?}"));
        }
    }
    Ok(purchases)
}
