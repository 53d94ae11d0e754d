//! The ways to sell a seat that lab 13 compares, with their SQL.
//!
//! A "counter" approach keeps the number of free seats in the event's row. A "count" approach counts the
//! tickets instead, and a "statement" approach counts and inserts in one statement.

use sqlx_postgres::PgConnection;

use crate::words::Text;

/// PostgreSQL's isolation levels. The first is its default.
pub(super) const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

pub(super) const CREATE_TABLES: &str =
    "create table event (event_id text primary key, available bigint not null);
    create table ticket (event_id text not null, seat bigint)";
/// Each event has one seat.
pub(super) const NEW_EVENT: &str = "insert into event (event_id, available) values ($1, 1)";

pub(super) const READ: &str = "select available from event where event_id = $1";
pub(super) const READ_AND_LOCK: &str = "select available from event where event_id = $1 for update";
pub(super) const WRITE: &str = "update event set available = $2 where event_id = $1";
pub(super) const WRITE_IF_FREE: &str =
    "update event set available = available - 1\nwhere event_id = $1 and available >= 1";
pub(super) const COUNT: &str = "select count(*) from ticket where event_id = $1";
pub(super) const INSERT: &str = "insert into ticket (event_id, seat) values ($1, $2)";
pub(super) const INSERT_IF_FREE: &str =
    "insert into ticket (event_id) select $1 where\n(select count(*) from ticket where event_id = $1) < 1";
const LOCK_AND_INSERT_IF_FREE: &str = "insert into ticket (event_id) select event_id from event
    where event_id = $1 and (select count(*) from ticket where event_id = $1) < 1 for update";
pub(super) const ADD_UNIQUE: &str = "alter table ticket add unique (event_id, seat)";
const ADD_CHECK: &str = "alter table event add check (available >= 0)";

/// One way to sell a seat, shown as one row in the lab's tables.
pub(super) struct Approach {
    pub(super) name: Text,
    /// A statement that adds a constraint to the tables before the sales.
    pub(super) constraint: Option<&'static str>,
    steps: Steps,
    /// The expected number of tickets at each of the [`LEVELS`]. Every run on PostgreSQL checks them.
    pub(super) expected_tickets: [i64; 3],
}

/// What a buyer does inside the transaction.
enum Steps {
    /// Reads the free seats with this statement, and writes that number minus one.
    Counter(&'static str),
    /// Lets the `update` decide.
    Condition,
    /// Counts the tickets, and inserts one for the next seat.
    Count { locks_event: bool },
    /// Runs only this `insert`.
    Statement(&'static str),
}

const COUNTER: Steps = Steps::Counter(READ);
const COUNTING: Steps = Steps::Count { locks_event: false };
const LOCKED_COUNTER: Steps = Steps::Counter(READ_AND_LOCK);
const LOCKED_COUNTING: Steps = Steps::Count { locks_event: true };
const LOCKED_STATEMENT: Steps = Steps::Statement(LOCK_AND_INSERT_IF_FREE);

/// Three groups: typical unprotected code, its fixes in recommended order, and fixes that can fail.
#[rustfmt::skip]
pub(super) static APPROACHES: [[Approach; 3]; 3] = [
    // name, steps, constraint, expected tickets at each isolation level
    [
        approach(["counter", "contador"], COUNTER, None, [2, 1, 1]),
        approach(["count", "conteo"], COUNTING, None, [2, 2, 1]),
        approach(["statement", "sentencia"], Steps::Statement(INSERT_IF_FREE), None, [2, 2, 1]),
    ],
    [
        approach(["counter + condition", "contador + condición"], Steps::Condition, None, [1, 1, 1]),
        approach(["count + unique", "conteo + unique"], COUNTING, Some(ADD_UNIQUE), [1, 1, 1]),
        approach(["counter + for update", "contador + for update"], LOCKED_COUNTER, None, [1, 1, 1]),
    ],
    [
        approach(["counter + check", "contador + check"], COUNTER, Some(ADD_CHECK), [2, 1, 1]),
        approach(["count + for update", "conteo + for update"], LOCKED_COUNTING, None, [1, 2, 1]),
        approach(["statement + for update", "sentencia + for update"], LOCKED_STATEMENT, None, [2, 2, 1]),
    ],
];

const fn approach(
    name: Text,
    steps: Steps,
    constraint: Option<&'static str>,
    expected_tickets: [i64; 3],
) -> Approach {
    Approach { name, constraint, steps, expected_tickets }
}

impl Approach {
    /// Inserts a ticket if this approach finds a free seat. The caller begins and ends the transaction.
    pub(super) async fn buy(&self, connection: &mut PgConnection, event: &str) -> sqlx::Result<()> {
        let query = |sql: &'static str| sqlx::query(sql).bind(event);
        let query_number = |sql: &'static str| sqlx::query_scalar::<_, i64>(sql).bind(event);

        // Only the "count" approaches give the ticket a seat number.
        let seat = match self.steps {
            Steps::Counter(read) => {
                let available = query_number(read).fetch_one(&mut *connection).await?;
                if available < 1 {
                    return Ok(());
                }
                query(WRITE).bind(available - 1).execute(&mut *connection).await?;
                None
            }
            Steps::Condition => {
                let update = query(WRITE_IF_FREE).execute(&mut *connection).await?;
                if update.rows_affected() == 0 {
                    return Ok(());
                }
                None
            }
            Steps::Count { locks_event } => {
                if locks_event {
                    query(READ_AND_LOCK).execute(&mut *connection).await?;
                }
                let sold = query_number(COUNT).fetch_one(&mut *connection).await?;
                if sold >= 1 {
                    return Ok(());
                }
                Some(sold + 1)
            }
            Steps::Statement(insert) => return query(insert).execute(connection).await.map(drop),
        };
        query(INSERT).bind(seat).execute(connection).await.map(drop)
    }
}
