//! People copy the SQL of the manual, so each recipe runs on PostgreSQL: with two buyers and two events, in each order.
//!
//! `pages.rs` finds the recipes, `buyer.rs` runs one as an application would, and `race.rs` judges it.

mod buyer;
mod pages;
mod race;

use race::Race;

#[tokio::test]
async fn each_recipe_of_the_manual_sells_each_seat_once_unless_it_is_marked_as_wrong() {
    let Some(db) = testkit::postgres().await else { return };
    let (mut race, recipes) = (Race::new(&db).await, pages::recipes());
    assert!(recipes.len() >= 10, "{recipes:#?}");
    let mut findings = Vec::new();
    for (recipe, files) in recipes {
        match (race.judge(&recipe.sql).await, recipe.is_marked_wrong) {
            (Ok(()), false) => {}
            (Err(why), true) if why.contains("too many") => {}
            (result, _) => findings.push(format!("{files:?}\n{recipe:?}\n{result:?}")),
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n\n"));
}

/// Each combination of these parts of a write. It is right if it names its row, and notices an outdated read.
#[tokio::test]
async fn generated_writes_get_the_right_verdict() {
    let Some(db) = testkit::postgres().await else { return };
    let mut race = Race::new(&db).await;
    let conditions =
        ["event_id = $event_id", "available >= 1", "version = $version_read", "fencing_token <= $token"];
    for old_value in ["available", "$available_read"] {
        for chosen in 0..16 {
            let has = [0, 1, 2, 3].map(|bit| chosen >> bit & 1 == 1);
            let mut sql = format!(
                "update event set available = {old_value} - 1, version = version + 1, fencing_token = $token where true"
            );
            sql.extend(
                conditions.iter().zip(has).filter(|(_, has)| *has).map(|(part, _)| format!(" and {part}")),
            );
            let [has_id, has_stock, has_version, _] = has;
            let is_right = has_id && (has_version || has_stock && old_value == "available");
            let verdict = race.judge(&sql).await;
            assert_eq!(verdict.is_ok(), is_right, "{sql}: {verdict:?}");
        }
    }
}

#[tokio::test]
async fn the_mistakes_that_the_manual_warns_of_are_found() {
    let Some(db) = testkit::postgres().await else { return };
    let mut race = Race::new(&db).await;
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
        (&format!("```sql\nbegin isolation level repeatable read; {lock}; {insert}; commit;\n```"), "too many"),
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
        let why = race.judge(&pages::recipes_in(page)[0].sql).await.expect_err(page);
        assert!(why.contains(finding), "{page}: {why}");
    }
}
