//! Runs each pair of the steps of docs/sql-checkout.md in every interleaving. Ana holds one of two seats, and
//! each buyer may have one.

use std::assert_matches;

use futures::StreamExt as _;

use self::Action::*;
use super::interleavings::{Harness, Interleavings, Row, Session, substitute_parameters};
use super::pages::{self, Recipes, statements};
use super::{mutated, tables};

const SEATS: i64 = 2;
const STATE: &str = "select buyer, purchase_key, status, (select available from event where event_id = 1),
    (select count(*) from ticket where purchase_id = id) as tickets,
    (select count(*) from delivery where purchase_id = id) as deliveries from purchase order by 1, 2";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Action {
    /// Steps 1 and 2, for this buyer and key.
    Hold(&'static str, &'static str),
    /// The webhook or the return page reports Ana's payment.
    Fulfil,
    /// The job runs after Ana's hold has ended.
    Expire,
    Cancel,
}

const ACTIONS: [Action; 7] =
    [Fulfil, Expire, Cancel, Hold("ana", "1"), Hold("ana", "2"), Hold("ben", "1"), Hold("ben", "2")];
/// What can have happened to Ana's hold before.
const HISTORIES: [&[Action]; 4] = [&[], &[Fulfil], &[Expire], &[Expire, Hold("cleo", "1")]];

/// The mistakes that the page warns of, and that are not in its SQL.
#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    CountsBeforeUpdate,
    CancelsPaidFirst,
}

/// One process of the shop, as a reader would write it.
struct Program<'a> {
    session: Session<'a>,
    recipes: &'a Recipes,
    mistake: Mistake,
    values: Row,
}

impl<'a> Program<'a> {
    fn new(session: Session<'a>, recipes: &'a Recipes, mistake: Mistake) -> Self {
        let values = [
            ("event_id", "1"),
            ("quantity", "1"),
            ("limit", "1"),
            ("amount", "1"),
            ("card", "''"),
            ("cart", r#"'{"1": 1}'"#),
            ("charge_id", "'pi_1'"),
        ];
        Self {
            session,
            recipes,
            mistake,
            values: Row::from(values.map(|(name, it)| (name.into(), it.into()))),
        }
    }

    fn block<const N: usize>(&self, name: &str) -> [String; N] {
        statements(&self.recipes[name]).try_into().expect(name)
    }

    async fn write(&mut self, sql: &str) -> sqlx::Result<u64> {
        self.session.wait_until_scheduled().await;
        self.session.write(&substitute_parameters(sql, &self.values)).await
    }

    async fn read(&mut self, sql: &str) -> sqlx::Result<Vec<Row>> {
        self.session.wait_until_scheduled().await;
        self.session.read(&substitute_parameters(sql, &self.values)).await
    }

    fn set(&mut self, name: &str, text: &str) {
        self.values.insert(name.to_owned(), format!("'{text}'"));
    }

    async fn run(&mut self, actions: &[Action]) -> Result<(), String> {
        for &action in actions {
            if let Err(error) = self.act(action).await {
                self.session.write("rollback").await.unwrap();
                return Err(error.to_string());
            }
        }
        Ok(())
    }

    async fn act(&mut self, action: Action) -> sqlx::Result<()> {
        let ana =
            self.session.read("select id from purchase where buyer = 'ana' and purchase_key = '1'").await?;
        ana.iter().for_each(|purchase| self.set("id", &purchase["id"]));
        let ([expire], [_, cancel, ..]) = (self.block("expire"), self.block::<6>("cancel"));
        match action {
            Hold(buyer, key) => self.hold(buyer, key).await?,
            Fulfil => _ = self.write(&self.block::<1>("fulfil")[0]).await?,
            Expire => {
                for purchase in self.read(&self.block::<1>("ended")[0]).await? {
                    self.set("id", &purchase["id"]);
                    self.release(&expire).await?;
                }
            }
            Cancel => {
                let updates = if self.mistake == Mistake::CancelsPaidFirst {
                    [cancel, expire]
                } else {
                    [expire, cancel]
                };
                for update in updates {
                    self.release(&update).await?;
                }
            }
        }
        Ok(())
    }

    async fn hold(&mut self, buyer: &str, key: &str) -> sqlx::Result<()> {
        self.set("buyer", buyer);
        self.set("key", key);
        let [save, find] = self.block("save");
        let purchase = self.read(&format!("{save}; {find}")).await?;
        self.set("id", &purchase[0]["id"]);

        let ([begin, reserve, update, select, insert, delete, commit], [limit]) =
            (self.block("take"), self.block("limit"));
        if self.write(&format!("{begin}; {reserve}")).await? == 0 {
            return self.session.write("rollback").await.map(drop);
        }
        let mut counted =
            if self.mistake == Mistake::CountsBeforeUpdate { self.read(&limit).await? } else { Vec::new() };
        let has_seat = self.write(&update).await? > 0;
        if has_seat && counted.is_empty() {
            counted = self.read(&limit).await?;
        }
        if !has_seat || counted[0]["is_allowed"] == "f" {
            self.session.write("rollback").await?;
            return self.write(&self.block::<1>("refuse")[0]).await.map(drop);
        }
        let seats = self.session.read(&substitute_parameters(&select, &self.values)).await?;
        self.set("seat", &seats[0]["seat"]);
        self.write(&format!("{insert}; {delete}; {commit}")).await.map(drop)
    }

    /// Runs the cancellation transaction, with this as its first `update`.
    async fn release(&mut self, change_status: &str) -> sqlx::Result<()> {
        let [begin, _, update, free, delete, commit] = self.block("cancel");
        if self.write(&format!("{begin}; {change_status}")).await? == 0 {
            return self.session.write("rollback").await.map(drop);
        }
        self.write(&update).await?;
        self.write(&format!("{free}; {delete}; {commit}")).await.map(drop)
    }
}

async fn create_tables(harness: &mut Harness, recipes: &Recipes) {
    harness.solo_session().write("drop table if exists delivery").await.unwrap();
    tables::create_tables(harness, recipes).await;
    harness.solo_session().write(&recipes["delivery"]).await.unwrap();
}

/// Returns the number of interleavings.
async fn verify(
    harness: &mut Harness,
    recipes: &Recipes,
    mistake: Mistake,
    history: &[Action],
    sides: [Action; 2],
) -> Result<usize, String> {
    let mut interleavings = Interleavings::new(STATE);
    let mut count = 0;
    while interleavings.advance() {
        harness.solo_session().write("delete from delivery").await.unwrap();
        tables::open_events(harness, recipes, SEATS).await;
        let mut setup = Program::new(harness.solo_session(), recipes, mistake);
        setup.run(&[Hold("ana", "1")]).await?;
        setup.write("update purchase set retry_until = now()").await.unwrap();
        setup.run(history).await?;

        let run = async |side: usize, session: Session<'_>| {
            Program::new(session, recipes, mistake).run(&[sides[side]]).await
        };
        let [first, second] = harness.run_interleaved(&mut interleavings, run).await;
        first.and(second)?;
        check(harness, &[history, &sides].concat()).await?;
        count += 1;
    }
    Ok(count)
}

async fn check(harness: &mut Harness, actions: &[Action]) -> Result<(), String> {
    let purchases = harness.solo_session().read(STATE).await.unwrap();
    let number = |purchase: &Row, column: &str| purchase[column].parse::<i64>().unwrap();
    let tickets_of = |buyer: &str| {
        purchases.iter().filter(|it| it["buyer"].contains(buyer)).map(|it| number(it, "tickets")).sum::<i64>()
    };
    let ana = &purchases[0];
    let (status, has) = (ana["status"].as_str(), |action| actions.contains(&action));
    let has_seat = |purchase: &Row| matches!(purchase["status"].as_str(), "reserved" | "paid");

    let rules = [
        ("the counter agrees with the tickets", number(ana, "available") + tickets_of("") == SEATS),
        (
            "only a held or paid order has a seat",
            purchases.iter().all(|it| number(it, "tickets") == i64::from(has_seat(it))),
        ),
        ("each buyer keeps the limit", tickets_of("ana") <= 1 && tickets_of("ben") <= 1),
        ("a payment gets its ticket or its refund", has(Fulfil) == matches!(status, "paid" | "cancelled")),
        ("a paid order has one delivery", status != "paid" || number(ana, "deliveries") == 1),
        ("a late payment has no delivery", has(Cancel) || status == "paid" || number(ana, "deliveries") == 0),
        ("a cancellation releases the seat", !has(Cancel) || !has_seat(ana)),
        ("an ended hold does not stay", !has(Expire) || status != "reserved"),
        ("a new hold stays", purchases[1..].iter().all(|it| it["status"] != "expired")),
    ];
    rules
        .iter()
        .find(|(_, holds)| !holds)
        .map_or(Ok(()), |(rule, _)| Err(format!("not true: {rule}, in {purchases:?}")))
}

#[tokio::test]
#[ignore = "slow"]
async fn the_rules_of_a_checkout_hold_when_any_two_of_its_steps_run_concurrently() {
    let verify_all = async |history: &[Action]| {
        let Some(db) = testkit::postgres().await else { return };
        let (mut harness, recipes) = (Harness::new(&db).await, pages::recipes());
        create_tables(&mut harness, &recipes).await;
        for (index, first) in ACTIONS.into_iter().enumerate() {
            for &second in &ACTIONS[index..] {
                let result = verify(&mut harness, &recipes, Mistake::None, history, [first, second]).await;
                assert_matches!(result, Ok(2..), "{history:?}, then {first:?} and {second:?}: {result:?}");
            }
        }
    };
    futures::stream::iter(HISTORIES).for_each_concurrent(None, &verify_all).await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_checkout_fails_without_any_one_of_its_rules() {
    let Some(db) = testkit::postgres().await else { return };
    let mut harness = Harness::new(&db).await;
    let tabs = [Hold("ben", "1"), Hold("ben", "2")];
    let without = |block, rule, replacement| (mutated(block, rule, replacement), Mistake::None);

    // Columns: the shop, the history, the two sides, and the expected error.
    #[rustfmt::skip]
    let cases: [(_, &[Action], _, _); _] = [
        (without("fulfil", " and status in ('reserved', 'expired')", ""), &[], [Fulfil; 2], "duplicate key"),
        (without("fulfil", ", 'expired')", ")"), &[], [Fulfil, Expire], "its ticket or its refund"),
        (without("fulfil", "then 'cancelled'", "then 'paid'"), &[], [Fulfil, Expire], "has a seat"),
        (without("fulfil", " where status = 'paid'", ""), &[], [Fulfil, Expire], "has no delivery"),
        (without("expire", " and status = 'reserved'", ""), &[], [Expire; 2], "counter"),
        (without("expire", "status = 'reserved'", "status <> 'expired'"), &[], [Fulfil, Expire], "its refund"),
        (without("ended", " and retry_until <= now()", ""), &[], [Expire, tabs[0]], "a new hold stays"),
        (without("limit", " + $quantity", ""), &[Expire], tabs, "limit"),
        ((pages::recipes(), Mistake::CountsBeforeUpdate), &[Expire], tabs, "limit"),
        ((pages::recipes(), Mistake::CancelsPaidFirst), &[], [Fulfil, Cancel], "releases the seat"),
    ];
    for (row, ((recipes, mistake), history, sides, expected)) in cases.into_iter().enumerate() {
        create_tables(&mut harness, &recipes).await;
        let result = verify(&mut harness, &recipes, mistake, history, sides).await;
        assert!(result.as_ref().is_err_and(|error| error.contains(expected)), "row {row}: {result:?}");
    }
}
