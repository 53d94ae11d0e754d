//! Judges a recipe: Ana and Ben run its statements in each possible order, and later buyers find out what is left.
//!
//! No lock keeps the two apart, because a holder can lose its lock at any moment.

use std::cell::Cell;
use std::time::Duration;

use sqlx::{AssertSqlSafe, Connection as _};
use sqlx_postgres::PgConnection;
use testkit::TestDb;
use tokio::sync::{Notify, Semaphore};
use tokio::time::timeout;

use super::buyer::Buyer;
use crate::support::SOON;

/// The tables that recipes may use. `stock` has the names of the example shops.
const TABLES: &str = "
    drop table if exists event, ticket, coupon cascade;
    create table event (event_id bigint primary key, capacity bigint, available bigint,
        version bigint default 0, fencing_token bigint default 0);
    create view stock as select event_id as id, available as seats, fencing_token as token from event;
    create table ticket (id bigserial, event_id bigint references event, seat bigint, buyer text, key text);
    create table coupon (code bigint, used boolean default false)";

/// The read of a recipe that shows only its write.
const READ: &str = "select available, version from event where event_id = $event_id";

/// After this time, PostgreSQL is asked whether a step waits for a lock.
const ASK_AFTER: Duration = Duration::from_millis(1);

/// Ana wants a seat of the event 1.
struct Case {
    name: &'static str,
    capacity: i64,
    /// The name and the event of the second buyer.
    second: (&'static str, i64),
    /// The seats that these two get, and whether one more buyer then gets one of the event 1 and of the event 2.
    sales: [usize; 3],
}

const LAST_SEAT: Case = Case { name: "one seat", capacity: 1, second: ("ben", 1), sales: [1, 0, 1] };
const TWO_EVENTS: Case = Case { name: "two events", capacity: 1, second: ("ben", 2), sales: [2, 0, 0] };
const TWO_SEATS: Case = Case { name: "two seats", capacity: 2, second: ("ben", 1), sales: [2, 0, 1] };
const RETRY: Case =
    Case { name: "one purchase, sent twice", capacity: 2, second: ("ana", 1), sales: [1, 1, 1] };

pub(super) struct Race {
    observer: PgConnection,
    /// The connections of the two buyers, with their process ids.
    sessions: [(PgConnection, i32); 2],
}

impl Race {
    pub(super) async fn new(db: &TestDb) -> Self {
        db.administer(&["create database {db}"]).await;
        let connect = async || {
            let mut connection = PgConnection::connect(db.url()).await.unwrap();
            sqlx::raw_sql("set synchronous_commit = off").execute(&mut connection).await.unwrap();
            let pid = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
            (connection, pid)
        };
        Self { observer: connect().await.0, sessions: [connect().await, connect().await] }
    }

    /// Returns the first case and order in which the recipe is wrong.
    pub(super) async fn judge(&mut self, sql: &str) -> Result<(), String> {
        let statements = sql.split(';').map(str::trim).filter(|statement| !statement.is_empty());
        let (once, each_time): (Vec<_>, _) = statements
            .partition(|statement| statement.starts_with("create") || statement.starts_with("alter"));
        self.execute(format!("{TABLES}; {}", once.join("; "))).await?;
        let steps = steps_of(&each_time);

        let mut cases = vec![LAST_SEAT, TWO_EVENTS];
        cases.extend((!sql.contains("coupon")).then_some(TWO_SEATS));
        cases.extend((sql.contains("$key") || sql.contains(":key")).then_some(RETRY));
        for case in cases {
            let mut tried: Vec<Vec<usize>> = Vec::new();
            for mut order in orders(steps.len()) {
                if tried.iter().any(|beginning| order.starts_with(beginning)) {
                    continue;
                }
                let sales = timeout(SOON, self.sell(&case, &steps, &mut order)).await.expect(sql)?;
                if sales != case.sales {
                    let what = if sales > case.sales { "too many" } else { "too few" };
                    return Err(format!("{}: {what} sales, {sales:?}, in the order {order:?}", case.name));
                }
                tried.push(order);
            }
        }
        Ok(())
    }

    async fn execute(&mut self, sql: String) -> Result<(), String> {
        let done = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.observer).await;
        done.map(drop).map_err(|error| format!("cannot run its setup: {error}"))
    }

    async fn sell(
        &mut self,
        case: &Case,
        steps: &[String],
        order: &mut Vec<usize>,
    ) -> Result<[usize; 3], String> {
        let Case { capacity, second: (name, event), .. } = *case;
        self.execute(format!(
            "delete from ticket; delete from event; delete from coupon; insert into coupon values (1), (2);
            insert into event values (1, {capacity}, {capacity}), (2, {capacity}, {capacity})"
        ))
        .await?;
        let ana = Buyer { name: "ana", event: 1, capacity, seat: 1, token: 7 };
        let buyers = [ana, Buyer { name, event, seat: capacity, token: 8, ..ana }];
        let has_seat = self.in_order(buyers, steps, order).await?;

        // A buyer who was refused tries again, with a new lock.
        let mut token = 8;
        let mut alone = async |buyer: Buyer| {
            token += 1;
            Buyer { token, ..buyer }.buy(&mut self.observer, steps, async || {}).await.map(usize::from)
        };
        let mut sold = 0;
        for (buyer, has_seat) in buyers.into_iter().zip(has_seat) {
            sold += if has_seat { 1 } else { alone(buyer).await? };
        }
        Ok([
            sold,
            alone(Buyer { name: "cleo", ..ana }).await?,
            alone(Buyer { name: "dan", event: 2, ..ana }).await?,
        ])
    }

    /// Begins each step when the one before has ended, or waits for a lock of the other buyer.
    ///
    /// Cuts `order` off where one buyer has finished, or cannot take a turn. Other orders with that beginning add nothing.
    async fn in_order(
        &mut self,
        buyers: [Buyer; 2],
        steps: &[String],
        order: &mut Vec<usize>,
    ) -> Result<[bool; 2], String> {
        let (turns, is_busy) = ([0, 0].map(Semaphore::new), [false, false].map(Cell::new));
        let step_ended = Notify::new();
        let buy = async |who: usize, connection: &mut PgConnection| {
            let turn = async || {
                is_busy[who].set(false);
                step_ended.notify_one();
                turns[who].acquire().await.unwrap().forget();
                is_busy[who].set(true);
            };
            let result = buyers[who].buy(connection, steps, turn).await;
            turns[who].close();
            step_ended.notify_one();
            result
        };
        let [(first, first_pid), (second, second_pid)] = &mut self.sessions;
        let direct = async {
            for (at, next) in order.clone().into_iter().enumerate() {
                if is_busy[next].get() || turns.iter().any(Semaphore::is_closed) {
                    order.truncate(at + 1);
                }
                is_busy[next].set(true);
                turns[next].add_permits(1);
                for who in [next, 1 - next] {
                    let pid = [*first_pid, *second_pid][who];
                    while is_busy[who].get() && !turns[who].is_closed() {
                        let is_slow = timeout(ASK_AFTER, step_ended.notified()).await.is_err();
                        if is_slow && waits(&mut self.observer, pid).await {
                            break;
                        }
                    }
                }
            }
        };
        let (first, second, ()) = tokio::join!(buy(0, first), buy(1, second), direct);
        Ok([first?, second?])
    }
}

async fn waits(observer: &mut PgConnection, pid: i32) -> bool {
    sqlx::query_scalar("select pg_blocking_pids($1) <> '{}'").bind(pid).fetch_one(observer).await.unwrap()
}

/// Returns the steps between which the other buyer can act. `begin` does nothing that others can notice, so it is part of
/// the next step.
fn steps_of(statements: &[&str]) -> Vec<String> {
    let mut steps = Vec::new();
    if statements.first().is_some_and(|first| first.contains("_read")) {
        steps.push(READ.to_owned());
    }
    // Even one statement is not visible at once: another buyer can act before its commit.
    let statements = if let &[only] = statements { &["begin", only, "commit"] } else { statements };
    let mut statements = statements.iter();
    while let Some(&statement) = statements.next() {
        steps.push(match statement.starts_with("begin") {
            true => format!("{statement}; {}", statements.next().unwrap()),
            false => statement.to_owned(),
        });
    }
    steps
}

/// Returns each order in which two buyers can take this many steps: 0 is Ana's turn, and 1 is Ben's.
fn orders(steps: usize) -> impl Iterator<Item = Vec<usize>> {
    let bits = (0..1_usize << (2 * steps)).filter(move |bits| bits.count_ones() as usize == steps);
    bits.map(move |bits| (0..2 * steps).map(|step| bits >> step & 1).collect())
}
