//! Tests the manual's SQL, which people copy. It runs on PostgreSQL, against crashes, gateway faults and the
//! possible interleavings of two clients.
//!
//! `pages.rs` extracts the SQL, and `interleavings.rs` enumerates the interleavings. `shop.rs` is the
//! manual's shop as a reader would write it, and `scenarios.rs` has its scenarios and invariants. `money.rs`
//! tests the shop against faults of the payment gateway in `gateway.rs`. `checkout.rs` tests the page on
//! holds, and `snippet.rs` the SQL on the other pages.

mod checkout;
mod gateway;
mod interleavings;
mod money;
mod pages;
mod payment;
mod scenarios;
mod shop;
mod snippet;
mod tables;

use std::collections::BTreeSet;

use futures::StreamExt as _;
use interleavings::Harness;
use money::{AfterError, CASES};
use pages::Recipes;
use scenarios::{SCENARIOS, Scenario};
use shop::Technique;

/// A correct sale that does not increment the version. Snippets must also be correct when they race with it.
const WITHOUT_VERSION: &str =
    "update event set available = available - 1 where event_id = $event_id and available >= 1";

/// CI's safety stage runs this without `THOROUGH`. Each scenario then tries only one pair of techniques,
/// chosen in rotation.
#[tokio::test]
#[ignore = "slow"]
async fn the_invariants_hold_when_any_two_recipes_run_concurrently() {
    // A scenario mostly waits for PostgreSQL, so several run at once, each in its own database.
    const SCENARIOS_AT_ONCE: usize = 4;
    if testkit::postgres().await.is_none() {
        return;
    }
    let verify = async |(index, scenario): (usize, &Scenario)| {
        let db = testkit::postgres().await.expect("another database");
        let mut harness = Harness::new(&db).await;
        let recipes = pages::recipes();
        tables::create_tables(&mut harness, &recipes).await;
        let pairs = scenario.technique_pairs();
        let sample = index % pairs.len();
        let selected_pairs = if testkit::is_thorough() { &pairs[..] } else { &pairs[sample..=sample] };

        let mut run_count = 0;
        for &techniques in selected_pairs {
            let result = scenario.verify(&mut harness, &recipes, techniques).await;
            run_count +=
                result.unwrap_or_else(|error| panic!("{}, with {techniques:?}: {error}", scenario.name));
        }
        println!("{}: {run_count} orders", scenario.name);
    };
    futures::stream::iter(SCENARIOS.iter().enumerate()).for_each_concurrent(SCENARIOS_AT_ONCE, &verify).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_job_recovers_from_a_crash_at_any_step() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let recipes = pages::recipes();
    tables::create_tables(&mut harness, &recipes).await;
    let crashes = scenarios::crash_at_each_step(&mut harness, &recipes).await.unwrap();
    assert!(crashes > 30, "{crashes}");
}

/// Mutation test: each row removes one safeguard from a SQL block, and names the scenario that must fail and
/// an expected error substring.
#[tokio::test]
#[ignore = "slow"]
async fn the_shop_fails_without_any_one_of_its_rules() {
    use Technique::*;
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let relative = "available = available";
    let absolute = "available = $available_read";
    let version = ", version = version + 1";
    let lock_order = "by ascending event_id";
    let free_seats = "seat from free_seat where event_id = $event_id order by seat limit $quantity";
    let counted_seat = "count(*) + 1 as seat from ticket where event_id = $event_id";
    let plain = [Plain; 2];

    // Columns: block, rule, replacement, scenario, techniques, expected error.
    #[rustfmt::skip]
    let mutations = [
        ("tables", "purchase,\n  primary key (event_id, seat),", "purchase,", "a careless \
            sale", plain, "oversold"),
        ("tables", ", foreign key (event_id, seat) references seat\n);\ncreate index", "); create index", "a \
            careless sale", plain, "oversold"),
        ("tables", " check (available >= 0)", "", "an update without its condition", plain, "negative"),
        ("tables", "unique (buyer, purchase_key)", "check (true)", "a double click", plain, "two purchases"),
        ("tables", "purchase_key text not null", "purchase_key text", "a purchase without a \
            key", plain, "two purchases"),
        ("save", "cart = $cart", "true", "one key for two carts", plain, "another cart"),
        ("take", relative, absolute, "two seats", plain, "counter"),
        ("take", " and $quantity between 1 and available", "", "the last seat", plain, "check constraint"),
        ("take", "$quantity between 1 and available", "available >= $quantity", "a cart of \
            nothing", plain, "has the tickets"),
        ("take", " and status = 'new'", "", "a double click", plain, "has the tickets"),
        ("take", lock_order, "", "opposite carts", plain, "deadlock"),
        ("take", version, "", "two seats", [Plain, Version], "outdated"),
        ("take", free_seats, counted_seat, "a seat in the middle comes back", plain, "no response"),
        ("take", "seat = $seat", "false", "two seats", plain, "free seats"),
        ("refuse", "'refused'", "'new'", "the last seat", plain, "ends with"),
        ("refuse", " and status = 'new'", "", "a double click for a seat that comes back", plain, "has the \
            tickets"),
        ("pay", " and status = 'reserved';", ";", "a late copy of a cancelled purchase", plain, "has the \
            tickets"),
        ("invalid", " and status = 'reserved'", "", "an unknown card, twice", plain, "counter"),
        ("cancel", " and status = 'paid'", "", "two cancellations", plain, "counter"),
        ("cancel", relative, absolute, "a cancellation beside a purchase", plain, "counter"),
        ("cancel", lock_order, "", "a cancellation beside a purchase", plain, "deadlock"),
        ("cancel", version, "", "a cancellation beside a purchase", [Plain, Version], "outdated"),
        ("cancel", "seat from ticket where", "seat from ticket where false and", "two \
            cancellations", plain, "free seats"),
        ("row", " for update", "", "two seats", [Plain, RowLock], "outdated"),
        ("serializable", "serializable", "read committed", "two seats", [Plain, Serializable], "outdated"),
        ("version-write", relative, absolute, "two seats", [WithoutVersion, Version], "counter"),
        ("version-write", " and version = $version_read", "", "two seats", [Version; 2], "outdated"),
        ("version-write", " and fencing_token <= $token", "", "two seats", [Version; 2], "older token"),
        ("token-read", " and fencing_token < $token", "", "two seats", [TokenFirst; 2], "older token"),
        ("token-write", relative, absolute, "two seats", [Plain, TokenFirst], "counter"),
        ("token-write", " and fencing_token = $token", "", "two seats", [TokenFirst; 2], "outdated"),
    ];
    let mut failures = Vec::new();
    for (block, rule, replacement, scenario, techniques, expected) in mutations {
        let recipes = mutated(block, rule, replacement);
        tables::create_tables(&mut harness, &recipes).await;
        let result = Scenario::named(scenario).verify(&mut harness, &recipes, techniques).await;
        if !result.as_ref().is_err_and(|error| error.contains(expected)) {
            failures.push(format!("{block} without `{rule}`: {result:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Returns the manual's blocks with one rule replaced.
fn mutated(block: &str, rule: &str, replacement: &str) -> Recipes {
    let mut recipes = pages::recipes();
    assert_eq!(recipes[block].matches(rule).count(), 1, "{block}: {rule}");
    recipes.insert(block.into(), recipes[block].replace(rule, replacement));
    recipes
}

#[tokio::test]
async fn each_purchase_ends_with_tickets_or_no_net_charge_or_a_manual_review() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let recipes = pages::recipes();
    tables::create_tables(&mut harness, &recipes).await;
    tables::enforce_status_transitions(&mut harness).await;

    // The fixed cases.
    for (name, events, status) in CASES {
        let result = money::verify(&mut harness, &recipes, AfterError::ChangesNothing, events).await;
        assert_eq!(result, Ok(vec![status.to_string()]), "{name}");
    }

    // Random sequences of events.
    let mut statuses = BTreeSet::new();
    let seed_count = if testkit::is_thorough() { 200 } else { 4 };
    for seed in 0..seed_count {
        let events = money::generate(seed);
        let result = money::verify(&mut harness, &recipes, AfterError::ChangesNothing, &events).await;
        statuses.extend(result.unwrap_or_else(|error| panic!("seed {seed}: {error}, after {events:#?}")));
    }
    if testkit::is_thorough() {
        let all = "cancelled cancelled* closed declined manual_refund* new paid refunded refused reserved \
            reserved*";
        assert_eq!(Vec::from_iter(statuses).join(" "), all, "the sequences must reach each status");
    }
}

/// Mutation test: each row removes one safeguard from a SQL block, and names the case that must fail and a
/// substring of its result.
#[tokio::test]
async fn the_money_is_wrong_without_any_one_of_its_rules() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    tables::create_tables(&mut harness, &pages::recipes()).await;
    let deadline_check = " and now() < retry_until";
    let deadline_reset = ", retry_until = now() + interval '1 hour'";
    let keeps_first = "do nothing";
    let overwrites = |column: &str| format!("(buyer, purchase_key) do update set {column} = ${column}");

    // Columns: block, rule, replacement, case, expected result. A `*` marks a purchase listed for review.
    #[rustfmt::skip]
    let mutations: [(_, _, &str, _, _); _] = [
        ("save", keeps_first, &overwrites("card"), "a retry with another card", "reserved"),
        ("save", keeps_first, &overwrites("amount"), "a retry with another card", "reserved"),
        ("pay", deadline_check, "", "a forgotten key", "2 charges"),
        ("pay", "tries + 1", "1", "a 400 after a lost reply", "card that was charged"),
        ("rejected", "tries - 1", "tries", "an unknown card", "reserved"),
        ("rejected", "tries - 1", "0", "a late 400", "card that was charged"),
        ("invalid", " and tries = 0", "", "a 400 beside a paused try", "card that was charged"),
        ("take", "'1 hour'", "'25 hours'", "a forgotten key", "2 charges"),
        ("cancel", deadline_reset, "", "a late cancellation", "cancelled*"),
        ("refund", deadline_check, "", "a refund that is in the list", "refunded"),
        ("refund", " and status = 'cancelled';", ";", "a refund fails before it is saved", "1 kept"),
        ("job", "'reserved', ", "", "an error that is not saved", "reserved"),
        ("job", ", 'cancelled'", "", "a late cancellation", "cancelled"),
        ("webhook", "status = 'reserved'", "false", "a charge succeeds after its error", "reserved"),
        ("webhook", " and status = 'reserved'", "", "a late webhook of the charge", "tickets"),
        ("webhook", "status = 'declined'", "false", "a charge succeeds after the person", "1 kept"),
        ("webhook", " and status = 'declined'", "", "a late webhook of the charge", "not due"),
        ("webhook", ", 'refunded'", "", "a refund fails later", "1 kept"),
        ("webhook", "'cancelled', ", "", "a refund fails before it is saved", "1 kept"),
        ("webhook", " and status in ('cancelled', 'refunded')", "", "a webhook comes twice", "1 returned by \
            hand"),
        ("list", "status = 'manual_refund' or ", "", "a refund fails later", "1 kept"),
        ("list", "'reserved', ", "", "a charge that fails for good", "is reserved"),
        ("list", ", 'cancelled'", "", "a refused refund", "1 kept"),
    ];
    let mut mutants = Vec::from(mutations.map(|(block, rule, replacement, case, expected)| {
        (mutated(block, rule, replacement), AfterError::ChangesNothing, case, expected)
    }));

    // These two mutants keep the SQL, but handle gateway errors wrongly.
    for case in ["a retry while the key is in use", "an error that is not saved"] {
        mutants.push((pages::recipes(), AfterError::Declines, case, "declined"));
    }

    for (row, (recipes, after_error, case, expected)) in mutants.into_iter().enumerate() {
        let (_, events, status) = CASES.iter().find(|(name, ..)| *name == case).expect(case);
        let result = money::verify(&mut harness, &recipes, after_error, events).await;
        let actual = match result {
            Ok(statuses) => statuses.concat(),
            Err(error) => error,
        };
        assert_ne!(actual, *status, "row {row}, {case}: {actual}");
        assert!(actual.contains(expected), "row {row}, {case}: {actual}");
    }
}

#[tokio::test]
async fn each_pair_of_snippets_sells_each_seat_once() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let snippets = pages::snippets();
    assert!(snippets.len() >= 3, "{snippets:#?}");
    let mut failures = Vec::new();
    for (sql, files) in &snippets {
        for other in snippets.keys().map(String::as_str).chain([WITHOUT_VERSION]) {
            // A coupon snippet and a seat snippet use different tables, so they cannot race.
            if sql.contains("coupon") == other.contains("coupon")
                && let Err(error) = snippet::verify(&mut harness, [sql, other]).await
            {
                failures.push(format!("{files:?}\n{sql}\nbeside {other}\n{error}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[tokio::test]
async fn the_race_of_the_readme_oversells_and_the_short_answer_does_not() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let recipes = pages::recipes();
    let short = format!("{}{}", recipes["short-constraints"], recipes["short-sale"]);
    let without_condition = short.replace(" and available >= 1", "");
    let without_check = |sql: &str| sql.replace("available >= 0", "true");
    // Columns: the SQL, and a substring of its expected failure, if any.
    let cases = [
        (&short, None),
        (&without_condition, None),
        (&without_check(&short), None),
        (&without_check(&without_condition), Some("one seat: too many")),
        (&short.replace("unique ", ""), Some("sent twice: too many")),
        (&recipes["race"], Some("one seat: too many")),
    ];
    for (sql, expected) in cases {
        match (snippet::verify(&mut harness, [sql, sql]).await, expected) {
            (Ok(()), None) => {}
            (Err(error), Some(expected)) if error.contains(expected) => {}
            other => panic!("{sql}: {other:?}"),
        }
    }
}

/// Tries every combination of these clauses. A write is correct if it targets its row and detects a stale
/// read. Against a writer that does not increment the version, only a relative update with a stock condition
/// is correct.
#[tokio::test]
#[ignore = "slow"]
async fn generated_writes_get_the_right_verdict() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let conditions =
        ["event_id = $event_id", "available >= 1", "version = $version_read", "fencing_token <= $token"];
    for old_value in ["available", "$available_read"] {
        // Each bit of the mask selects one condition.
        for mask in 0..(1 << conditions.len()) {
            let selected = [0, 1, 2, 3].map(|bit| mask & (1 << bit) != 0);
            let mut sql = format!(
                "update event set available = {old_value} - 1, version = version + 1, fencing_token = $token \
                 where true"
            );
            for (condition, is_selected) in conditions.iter().zip(selected) {
                if is_selected {
                    sql += &format!(" and {condition}");
                }
            }

            let [has_id, has_stock, has_version, _] = selected;
            let is_guarded_decrement = has_stock && old_value == "available";
            let rivals =
                [(&*sql, has_version || is_guarded_decrement), (WITHOUT_VERSION, is_guarded_decrement)];
            for (other, is_right) in rivals {
                let verdict = snippet::verify(&mut harness, [&sql, other]).await;
                assert_eq!(verdict.is_ok(), has_id && is_right, "{sql}, beside {other}: {verdict:?}");
            }
        }
    }
}

#[tokio::test]
async fn the_mistakes_that_the_manual_warns_of_are_found() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let insert = "insert into ticket (event_id, buyer) select $event_id, $buyer
        where (select count(*) from ticket where event_id = $event_id) < $capacity";
    let lock = "select capacity from event where event_id = $event_id for update";
    // Columns: Markdown with faulty SQL, and a substring of its expected failure.
    let cases = [
        ("`update stock set seats = seats - 1\nwhere seats >= 1`", "too few"),
        ("`update report set …, token = $1 where id = $2 and token <= $1`", "cannot run"),
        ("each write says `… and fencing_token <= {token}`", "cannot run"),
        (
            "```sql\nbegin; insert into ticket (event_id) values ($event_id);
            select available from event where event_id = $event_id for update;
            update event set available = $available_read - 1 where event_id = $event_id; commit;\n```",
            "deadlock",
        ),
        (&format!("`{insert}`"), "too many"),
        (&format!(
            "```sql\nbegin isolation level repeatable read; {lock}; {insert}; commit;\n```"
        ), "too many"),
        (
            "```sql\nalter table event add check (available >= 0);
            update event set available = $available_read - 1 where event_id = $event_id;\n```",
            "too many",
        ),
        (
            "```sql\nupdate event set available = available - 1 where event_id = $event_id and available >= 1;
            insert into ticket (buyer, key) values ($buyer, $key);\n```",
            "one purchase, sent twice: too many",
        ),
    ];
    for (page, expected) in cases {
        let sql = &pages::snippets_in(page)[0];
        let error = snippet::verify(&mut harness, [sql, sql]).await.expect_err(page);
        assert!(error.contains(expected), "{page}: {error}");
    }
}
