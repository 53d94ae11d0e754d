//! People copy the SQL of the manual, so all of it runs on PostgreSQL, with two programs in each order of
//! their steps.
//!
//! `pages.rs` finds the SQL, and `interleavings.rs` tries the orders. `shop.rs` is the manual's shop as a reader
//! would write it, and `scenarios.rs` has what happens to that shop and what must hold afterwards. `money.rs`
//! does the same for the faults of the card gateway in `gateway.rs`. `snippet.rs` judges the SQL of the other
//! pages.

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
use interleavings::Stage;
use money::{AfterError, CASES};
use pages::Recipes;
use scenarios::{STORIES, Story};
use shop::Way;

const WITHOUT_VERSION: &str =
    "update event set available = available - 1 where event_id = $event_id and available >= 1";

/// Without `THOROUGH`, this tries one pair of ways for each story, and another pair for the next story.
#[thorough::only]
#[tokio::test]
async fn seats_tickets_and_money_stay_right_whichever_two_recipes_meet() {
    // A story mostly waits for its database, so several run at once, each in its own one.
    const STORIES_AT_ONCE: usize = 4;
    if testkit::postgres().await.is_none() {
        return;
    }
    let judge = async |(number, story): (usize, &Story)| {
        let db = testkit::postgres().await.expect("another database");
        let (mut stage, recipes) = (Stage::new(&db).await, pages::recipes());
        tables::create_tables(&mut stage, &recipes).await;
        let pairs = story.pairs_of_ways();
        let sample = number % pairs.len();
        let mut tried = 0;
        for &ways in if thorough::enabled!() { &pairs[..] } else { &pairs[sample..=sample] } {
            let result = story.judge(&mut stage, &recipes, ways).await;
            tried += result.unwrap_or_else(|why| panic!("{}, with {ways:?}: {why}", story.name));
        }
        println!("{}: {tried} orders", story.name);
    };
    futures::stream::iter(STORIES.iter().enumerate()).for_each_concurrent(STORIES_AT_ONCE, &judge).await;
}

#[thorough::only]
#[tokio::test]
async fn the_job_ends_what_a_crash_at_any_step_has_left() {
    let Some(db) = testkit::postgres().await else { return };
    let (mut stage, recipes) = (Stage::new(&db).await, pages::recipes());
    tables::create_tables(&mut stage, &recipes).await;
    let crashes = scenarios::crash_at_each_step(&mut stage, &recipes).await.unwrap();
    assert!(crashes > 30, "{crashes}");
}

/// Each row takes one rule out of one block. It names the story that must then fail, and a word of the
/// finding.
#[thorough::only]
#[tokio::test]
async fn the_shop_fails_without_any_one_of_its_rules() {
    use Way::*;
    let Some(db) = testkit::postgres().await else { return };
    let mut stage = Stage::new(&db).await;
    let (relative, absolute) = ("available = available", "available = $available_read");
    let (version, rising) = (", version = version + 1", "by ascending event_id");
    let free_seats = "seat from free_seat where event_id = $event_id order by seat limit $quantity";
    let counted_seat = "count(*) + 1 as seat from ticket where event_id = $event_id";
    let plain = [Plain; 2];
    #[rustfmt::skip]
    let removals = [
        ("tables", "purchase,\n  primary key (event_id, seat),", "purchase,", "a careless sale", plain, "oversold"),
        ("tables", ", foreign key (event_id, seat) references seat\n);\ncreate index", "); create index", "a careless sale", plain, "oversold"),
        ("tables", " check (available >= 0)", "", "an update without its condition", plain, "negative"),
        ("tables", "unique (buyer, purchase_key)", "check (true)", "a double click", plain, "two purchases"),
        ("tables", "purchase_key text not null", "purchase_key text", "a purchase without a key", plain, "two purchases"),
        ("save", "cart = $cart", "true", "one key for two carts", plain, "another cart"),
        ("take", relative, absolute, "two seats", plain, "counter"),
        ("take", " and $quantity between 1 and available", "", "the last seat", plain, "check constraint"),
        ("take", "$quantity between 1 and available", "available >= $quantity", "a cart of nothing", plain, "has the tickets"),
        ("take", " and status = 'new'", "", "a double click", plain, "has the tickets"),
        ("take", rising, "", "opposite carts", plain, "deadlock"),
        ("take", version, "", "two seats", [Plain, Version], "outdated"),
        ("take", free_seats, counted_seat, "a seat in the middle comes back", plain, "no answer"),
        ("take", "seat = $seat", "false", "two seats", plain, "free seats"),
        ("refuse", "'refused'", "'new'", "the last seat", plain, "ends with"),
        ("refuse", " and status = 'new'", "", "a double click for a seat that comes back", plain, "has the tickets"),
        ("pay", " and status = 'reserved';", ";", "a late copy of a cancelled purchase", plain, "has the tickets"),
        ("invalid", " and status = 'reserved'", "", "an unknown card, twice", plain, "counter"),
        ("cancel", " and status = 'paid'", "", "two cancellations", plain, "counter"),
        ("cancel", relative, absolute, "a cancellation beside a purchase", plain, "counter"),
        ("cancel", rising, "", "a cancellation beside a purchase", plain, "deadlock"),
        ("cancel", version, "", "a cancellation beside a purchase", [Plain, Version], "outdated"),
        ("cancel", "seat from ticket where", "seat from ticket where false and", "two cancellations", plain, "free seats"),
        ("row", " for update", "", "two seats", [Plain, RowLock], "outdated"),
        ("serializable", "serializable", "read committed", "two seats", [Plain, Serializable], "outdated"),
        ("version-write", relative, absolute, "two seats", [WithoutVersion, Version], "counter"),
        ("version-write", " and version = $version_read", "", "two seats", [Version; 2], "outdated"),
        ("version-write", " and fencing_token <= $token", "", "two seats", [Version; 2], "older token"),
        ("token-read", " and fencing_token < $token", "", "two seats", [TokenFirst; 2], "older token"),
        ("token-write", relative, absolute, "two seats", [Plain, TokenFirst], "counter"),
        ("token-write", " and fencing_token = $token", "", "two seats", [TokenFirst; 2], "outdated"),
    ];
    let mut findings = Vec::new();
    for (block, rule, instead, story, ways, finding) in removals {
        let recipes = changed(block, rule, instead);
        tables::create_tables(&mut stage, &recipes).await;
        let result = Story::named(story).judge(&mut stage, &recipes, ways).await;
        if !result.as_ref().is_err_and(|why| why.contains(finding)) {
            findings.push(format!("{block} without `{rule}`: {result:?}"));
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

/// Returns the manual's blocks with one rule replaced.
fn changed(block: &str, rule: &str, instead: &str) -> Recipes {
    let mut recipes = pages::recipes();
    assert_eq!(recipes[block].matches(rule).count(), 1, "{block}: {rule}");
    recipes.insert(block.into(), recipes[block].replace(rule, instead));
    recipes
}

#[tokio::test]
async fn each_purchase_ends_with_tickets_with_its_money_or_in_the_list() {
    let Some(db) = testkit::postgres().await else { return };
    let (mut stage, recipes) = (Stage::new(&db).await, pages::recipes());
    tables::create_tables(&mut stage, &recipes).await;
    tables::watch_statuses(&mut stage).await;
    for (name, events, status) in CASES {
        let result = money::judge(&mut stage, &recipes, AfterError::ChangesNothing, events).await;
        assert_eq!(result, Ok(vec![status.to_string()]), "{name}");
    }
    let mut statuses = BTreeSet::new();
    for seed in 0..if thorough::enabled!() { 200 } else { 4 } {
        let events = money::generate(seed);
        let result = money::judge(&mut stage, &recipes, AfterError::ChangesNothing, &events).await;
        statuses.extend(result.unwrap_or_else(|why| panic!("seed {seed}: {why}, after {events:#?}")));
    }
    if thorough::enabled!() {
        let all = "cancelled cancelled* closed declined manual_refund* new paid refunded refused reserved \
            reserved*";
        assert_eq!(Vec::from_iter(statuses).join(" "), all, "the sequences must reach each status");
    }
}

/// Each row takes one rule out of one block, and names the case that must then fail, and a word of the
/// finding.
#[tokio::test]
async fn the_money_is_wrong_without_any_one_of_its_rules() {
    let Some(db) = testkit::postgres().await else { return };
    let mut stage = Stage::new(&db).await;
    tables::create_tables(&mut stage, &pages::recipes()).await;
    let (in_time, new_hour) = (" and now() < retry_until", ", retry_until = now() + interval '1 hour'");
    let keeps_first = "do nothing";
    let overwrites = |column: &str| format!("(buyer, purchase_key) do update set {column} = ${column}");
    #[rustfmt::skip]
    let removals: [(_, _, &str, _, _); _] = [
        ("save", keeps_first, &overwrites("card"), "a retry with another card", "reserved"),
        ("save", keeps_first, &overwrites("amount"), "a retry with another card", "reserved"),
        ("pay", in_time, "", "a forgotten key", "2 charges"),
        ("pay", "tries + 1", "1", "a 400 after a lost reply", "card that was charged"),
        ("rejected", "tries - 1", "tries", "an unknown card", "reserved"),
        ("rejected", "tries - 1", "0", "a late 400", "card that was charged"),
        ("invalid", " and tries = 0", "", "a 400 beside a paused try", "card that was charged"),
        ("take", "'1 hour'", "'25 hours'", "a forgotten key", "2 charges"),
        ("cancel", new_hour, "", "a late cancellation", "cancelled*"),
        ("refund", in_time, "", "a refund that is in the list", "refunded"),
        ("refund", " and status = 'cancelled';", ";", "a refund fails before it is saved", "1 kept"),
        ("job", "'reserved', ", "", "an error that is not saved", "reserved"),
        ("job", ", 'cancelled'", "", "a late cancellation", "cancelled"),
        ("webhook", "status = 'reserved'", "false", "a charge succeeds after its error", "reserved"),
        ("webhook", " and status = 'reserved'", "", "a late webhook of the charge", "tickets"),
        ("webhook", "status = 'declined'", "false", "a charge succeeds after the person", "1 kept"),
        ("webhook", " and status = 'declined'", "", "a late webhook of the charge", "not due"),
        ("webhook", ", 'refunded'", "", "a refund fails later", "1 kept"),
        ("webhook", "'cancelled', ", "", "a refund fails before it is saved", "1 kept"),
        ("webhook", " and status in ('cancelled', 'refunded')", "", "a webhook comes twice", "1 returned by hand"),
        ("list", "status = 'manual_refund' or ", "", "a refund fails later", "1 kept"),
        ("list", "'reserved', ", "", "a charge that fails for good", "is reserved"),
        ("list", ", 'cancelled'", "", "a refused refund", "1 kept"),
    ];
    let mut wrong_shops = Vec::from(removals.map(|(block, rule, instead, case, finding)| {
        (changed(block, rule, instead), AfterError::ChangesNothing, case, finding)
    }));
    for case in ["a retry while the key is in use", "an error that is not saved"] {
        wrong_shops.push((pages::recipes(), AfterError::Declines, case, "declined"));
    }
    for (row, (recipes, after_error, case, finding)) in wrong_shops.into_iter().enumerate() {
        let (_, events, status) = CASES.iter().find(|(name, ..)| *name == case).expect(case);
        let result = money::judge(&mut stage, &recipes, after_error, events).await;
        let found = result.map_or_else(|why| why, |statuses| statuses.concat());
        assert!(found != *status && found.contains(finding), "row {row}, {case}: {found}");
    }
}

#[tokio::test]
async fn each_snippet_sells_each_seat_once_also_beside_each_other_one() {
    let Some(db) = testkit::postgres().await else { return };
    let (mut stage, snippets) = (Stage::new(&db).await, pages::snippets());
    assert!(snippets.len() >= 3, "{snippets:#?}");
    let mut findings = Vec::new();
    for (sql, files) in &snippets {
        for other in snippets.keys().map(String::as_str).chain([WITHOUT_VERSION]) {
            if sql.contains("coupon") == other.contains("coupon")
                && let Err(why) = snippet::judge(&mut stage, [sql, other]).await
            {
                findings.push(format!("{files:?}\n{sql}\nbeside {other}\n{why}"));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n\n"));
}

#[tokio::test]
async fn the_race_of_the_readme_oversells_and_the_short_answer_does_not() {
    let Some(db) = testkit::postgres().await else { return };
    let mut stage = Stage::new(&db).await;
    let recipes = pages::recipes();
    let short = format!("{}{}", recipes["short-constraints"], recipes["short-sale"]);
    let without_condition = short.replace(" and available >= 1", "");
    let without_check = |sql: &str| sql.replace("available >= 0", "true");
    for (sql, finding) in [
        (&short, None),
        (&without_condition, None),
        (&without_check(&short), None),
        (&without_check(&without_condition), Some("one seat: too many")),
        (&short.replace("unique ", ""), Some("sent twice: too many")),
        (&recipes["race"], Some("one seat: too many")),
    ] {
        match (snippet::judge(&mut stage, [sql, sql]).await, finding) {
            (Ok(()), None) => {}
            (Err(why), Some(finding)) if why.contains(finding) => {}
            other => panic!("{sql}: {other:?}"),
        }
    }
}

/// Each combination of these parts of a write. It is right if it names its row, and notices an outdated read.
/// Beside a writer that raises no version, only a relative update with its condition is right.
#[thorough::only]
#[tokio::test]
async fn generated_writes_get_the_right_verdict() {
    let Some(db) = testkit::postgres().await else { return };
    let mut stage = Stage::new(&db).await;
    let conditions =
        ["event_id = $event_id", "available >= 1", "version = $version_read", "fencing_token <= $token"];
    for old_value in ["available", "$available_read"] {
        for chosen in 0..16 {
            let has = [0, 1, 2, 3].map(|bit| chosen >> bit & 1 == 1);
            let mut sql = format!(
                "update event set available = {old_value} - 1, version = version + 1, fencing_token = $token \
                 where true"
            );
            sql.extend(
                conditions.iter().zip(has).filter(|(_, has)| *has).map(|(part, _)| format!(" and {part}")),
            );
            let [has_id, has_stock, has_version, _] = has;
            let is_relative = has_stock && old_value == "available";
            for (other, is_right) in [(&*sql, has_version || is_relative), (WITHOUT_VERSION, is_relative)] {
                let verdict = snippet::judge(&mut stage, [&sql, other]).await;
                assert_eq!(verdict.is_ok(), has_id && is_right, "{sql}, beside {other}: {verdict:?}");
            }
        }
    }
}

#[tokio::test]
async fn the_mistakes_that_the_manual_warns_of_are_found() {
    let Some(db) = testkit::postgres().await else { return };
    let mut stage = Stage::new(&db).await;
    let insert = "insert into ticket (event_id, buyer) select $event_id, $buyer
        where (select count(*) from ticket where event_id = $event_id) < $capacity";
    let lock = "select capacity from event where event_id = $event_id for update";
    for (page, finding) in [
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
    ] {
        let sql = &pages::snippets_in(page)[0];
        let why = snippet::judge(&mut stage, [sql, sql]).await.expect_err(page);
        assert!(why.contains(finding), "{page}: {why}");
    }
}
