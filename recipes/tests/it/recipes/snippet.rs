//! Verifies a snippet, a piece of SQL in the documentation that sells a seat. Two buyers, Ana and Ben, run it
//! in every interleaving, and later buyers check which seats are left.
//!
//! There is no mutual exclusion, because a holder can lose its lock at any moment. A `select` of the column
//! `x` sets the parameter `x_read`. A buyer stops if a read finds no free seat, if a write changes no row, or
//! if a constraint or the isolation level rejects a statement.

use super::interleavings::{Harness, Interleavings, Row, Session, error_code, substitute_parameters};
use super::pages::statements;

/// The tables that snippets may use. The view `stock` is `event` with the example shops' column names.
const TABLES: &str = "
    drop table if exists event, ticket, coupon cascade;
    create table event (event_id bigint primary key, capacity bigint, available bigint,
        version bigint default 0, fencing_token bigint default 0);
    create view stock as select event_id as id, available as seats, fencing_token as token from event;
    create table ticket (id bigserial, event_id bigint references event, seat bigint, buyer text, key text,
        purchase_key text);
    create table coupon (code bigint, used boolean default false)";

/// The implied read for a snippet that shows only its write.
const IMPLIED_READ: &str = "select available, version from event where event_id = $event_id";

const DUMP_TABLES: &str = "select array(select e::text from event e order by 1) as events,
    array(select (event_id, seat, buyer)::text from ticket order by 1) as tickets,
    array(select c::text from coupon c order by 1) as coupons";

/// Serialization failure, unique violation and check violation.
const REJECTION_CODES: [&str; 3] = ["40001", "23505", "23514"];

/// A race between Ana, who wants a seat at event 1, and a second buyer.
struct Case {
    name: &'static str,
    capacity: i64,
    /// The name and the event of the second buyer.
    second: (&'static str, i64),
    /// The expected sales: to these two together, then to one more buyer at event 1, and to one at event 2.
    sales: [usize; 3],
}

const LAST_SEAT: Case = Case { name: "one seat", capacity: 1, second: ("ben", 1), sales: [1, 0, 1] };
const TWO_EVENTS: Case = Case { name: "two events", capacity: 1, second: ("ben", 2), sales: [2, 0, 0] };
const TWO_SEATS: Case = Case { name: "two seats", capacity: 2, second: ("ben", 1), sales: [2, 0, 1] };
const RETRY: Case =
    Case { name: "one purchase, sent twice", capacity: 2, second: ("ana", 1), sales: [1, 1, 1] };

/// Runs the first snippet as Ana and the second as Ben. The error names the first failing case and
/// interleaving.
pub(super) async fn verify(harness: &mut Harness, snippets: [&str; 2]) -> Result<(), String> {
    let is_setup = |statement: &String| statement.starts_with("create") || statement.starts_with("alter");
    let mut setup = vec![TABLES.to_owned()];
    setup.extend(statements(snippets[0]).into_iter().filter(is_setup));
    harness
        .solo_session()
        .write(&setup.join("; "))
        .await
        .map_err(|error| format!("cannot run its setup: {error}"))?;
    let steps = snippets.map(|sql| {
        let all = statements(sql);
        steps_of(&all.iter().filter(|statement| !is_setup(statement)).map(String::as_str).collect::<Vec<_>>())
    });

    let mut cases = vec![LAST_SEAT, TWO_EVENTS];
    // A coupon can be used only once, so it has no equivalent of a second seat.
    if !snippets[0].contains("coupon") {
        cases.push(TWO_SEATS);
    }
    let uses_purchase_key = snippets.iter().all(|sql| sql.contains("$key") || sql.contains(":key"));
    if uses_purchase_key {
        cases.push(RETRY);
    }

    for case in cases {
        let mut interleavings = Interleavings::new(DUMP_TABLES);
        while interleavings.advance() {
            let sales = sell(harness, &case, &steps, &mut interleavings).await?;
            if sales != case.sales {
                let direction = if sales > case.sales { "too many" } else { "too few" };
                return Err(format!(
                    "{}: {direction} sales, {sales:?}, in the order {:?}",
                    case.name, interleavings.current
                ));
            }
        }
    }
    Ok(())
}

/// Runs a case in the current interleaving. Returns the sales, in the order of [`Case::sales`].
async fn sell(
    harness: &mut Harness,
    case: &Case,
    steps: &[Vec<String>; 2],
    interleavings: &mut Interleavings,
) -> Result<[usize; 3], String> {
    let Case { capacity, second: (name, event), .. } = *case;
    let restock = format!(
        "delete from ticket; delete from event; delete from coupon; insert into coupon values (1), (2);
        insert into event values (1, {capacity}, {capacity}), (2, {capacity}, {capacity})"
    );
    harness.solo_session().write(&restock).await.unwrap();

    let ana = Buyer { name: "ana", event: 1, capacity, seat: 1, token: 7, steps: &steps[0] };
    let second = Buyer { name, event, seat: capacity, token: ana.token + 1, steps: &steps[1], ..ana };
    let buyers = [ana, second];
    let race_results =
        harness.run_interleaved(interleavings, async |side, session| buyers[side].buy(session).await).await;

    // A rejected buyer retries with a new fencing token.
    let mut token = second.token;
    let mut buy_alone = async |buyer: Buyer<'_>| {
        token += 1;
        Buyer { token, ..buyer }.buy(harness.solo_session()).await.map(usize::from)
    };
    let mut sold = 0;
    for (buyer, has_seat) in buyers.into_iter().zip(race_results) {
        sold += if has_seat? { 1 } else { buy_alone(buyer).await? };
    }

    let later_at_event_1 = buy_alone(Buyer { name: "cleo", ..ana }).await?;
    let later_at_event_2 = buy_alone(Buyer { name: "dan", event: 2, ..ana }).await?;
    Ok([sold, later_at_event_1, later_at_event_2])
}

#[derive(Clone, Copy)]
struct Buyer<'a> {
    name: &'static str,
    event: i64,
    capacity: i64,
    /// For snippets in which buyers choose their seat.
    seat: i64,
    /// The fencing token.
    token: i64,
    steps: &'a [String],
}

impl Buyer<'_> {
    /// Returns whether the buyer got a seat.
    async fn buy(self, mut session: Session<'_>) -> Result<bool, String> {
        let mut values = self.values();
        for step in self.steps {
            session.wait_until_scheduled().await;
            let result = match run_step(&mut session, step, &mut values).await {
                Ok(true) => continue,
                Ok(false) => Ok(false),
                Err(error) if REJECTION_CODES.contains(&error_code(&error).as_str()) => Ok(false),
                Err(error) => Err(format!("cannot run `{step}`: {error}")),
            };
            session.write("rollback").await.unwrap();
            return result;
        }
        Ok(true)
    }

    /// Returns the parameter values, under each name that a snippet may use.
    fn values(self) -> Row {
        let numbers =
            [("capacity", self.capacity), ("seat", self.seat), ("token", self.token), ("quantity", 1)];
        // The event also serves as the coupon `$code`, and as the positional parameter `$1`.
        let ids = ["event_id", "event", "code", "1"].map(|name| (name, self.event));
        let numbers = numbers.into_iter().chain(ids).map(|(name, number)| (name, number.to_string()));
        let texts = [("buyer", format!("'{}'", self.name)), ("key", "'order-1'".to_owned())];
        numbers.chain(texts).map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// Runs a step, and adds what it reads to `values`. Returns whether the buyer continues.
async fn run_step(session: &mut Session<'_>, step: &str, values: &mut Row) -> sqlx::Result<bool> {
    let sql = substitute_parameters(step, values);

    // Skip a leading `begin`.
    let statement = step.rsplit("; ").next().unwrap();
    if !statement.starts_with("select") {
        let rows_changed = session.write(&sql).await?;
        return Ok(rows_changed > 0 || statement == "commit");
    }
    for (name, value) in session.read(&sql).await?.into_iter().flatten() {
        if matches!(&*name, "available" | "seats") && value.parse::<i64>().unwrap() <= 0 {
            return Ok(false);
        }
        values.insert(format!("{name}_read"), value);
    }
    Ok(true)
}

/// Returns the steps between which the other buyer can act. `begin` does nothing that others can notice, so
/// it is part of the next step.
fn steps_of(statements: &[&str]) -> Vec<String> {
    let mut steps = Vec::new();
    if statements.first().is_some_and(|first| first.contains("_read")) {
        steps.push(IMPLIED_READ.to_owned());
    }
    // Even one statement is not visible at once: another buyer can act before its commit.
    let statements = if let &[only] = statements { &["begin", only, "commit"] } else { statements };
    let mut statements = statements.iter();
    while let Some(&statement) = statements.next() {
        if statement.starts_with("begin") {
            steps.push(format!("{statement}; {}", statements.next().unwrap()));
        } else {
            steps.push(statement.to_owned());
        }
    }
    steps
}
