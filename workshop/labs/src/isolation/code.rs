//! The ways to sell a seat that lab 13 compares, with their SQL.

use sqlx_postgres::PgConnection;

use crate::words::Text;

/// PostgreSQL's isolation levels. The first is its default.
pub(super) const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];

pub(super) const TABLES: &str = "create table event (event_id text primary key, available bigint not null);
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
pub(super) const UNIQUE: &str = "alter table ticket add unique (event_id, seat)";
const CHECK: &str = "alter table event add check (available >= 0)";

/// One way to sell a seat, shown as one row in the lab's tables.
pub(super) struct Code {
    pub(super) name: Text,
    pub(super) constraint: Option<&'static str>,
    steps: Steps,
    /// The expected number of tickets at each of the [`LEVELS`]. Every run on PostgreSQL checks them.
    pub(super) known: [i64; 3],
}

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

/// The page's three tables: typical code, its fixes in recommended order, and fixes that can fail.
#[rustfmt::skip]
pub(super) static CODES: [[Code; 3]; 3] = [
    [
        code(["counter", "contador"], COUNTER, None, [2, 1, 1]),
        code(["count", "conteo"], COUNTING, None, [2, 2, 1]),
        code(["statement", "sentencia"], Steps::Statement(INSERT_IF_FREE), None, [2, 2, 1]),
    ],
    [
        code(["counter + condition", "contador + condición"], Steps::Condition, None, [1, 1, 1]),
        code(["count + unique", "conteo + unique"], COUNTING, Some(UNIQUE), [1, 1, 1]),
        code(["counter + for update", "contador + for update"], Steps::Counter(READ_AND_LOCK), None, [1, 1, 1]),
    ],
    [
        code(["counter + check", "contador + check"], COUNTER, Some(CHECK), [2, 1, 1]),
        code(["count + for update", "conteo + for update"], Steps::Count { locks_event: true }, None, [1, 2, 1]),
        code(["statement + for update", "sentencia + for update"], Steps::Statement(LOCK_AND_INSERT_IF_FREE), None, [2, 2, 1]),
    ],
];

const fn code(name: Text, steps: Steps, constraint: Option<&'static str>, known: [i64; 3]) -> Code {
    Code { name, constraint, steps, known }
}

impl Code {
    /// Inserts a ticket if the code finds a free seat. The caller begins and ends the transaction.
    pub(super) async fn buy(&self, buyer: &mut PgConnection, event: &str) -> sqlx::Result<()> {
        let query = |sql: &'static str| sqlx::query(sql).bind(event);
        let number = |sql: &'static str| sqlx::query_scalar::<_, i64>(sql).bind(event);
        let seat = match self.steps {
            Steps::Counter(read) => {
                let available = number(read).fetch_one(&mut *buyer).await?;
                if available < 1 {
                    return Ok(());
                }
                query(WRITE).bind(available - 1).execute(&mut *buyer).await?;
                None
            }
            Steps::Condition => {
                if query(WRITE_IF_FREE).execute(&mut *buyer).await?.rows_affected() == 0 {
                    return Ok(());
                }
                None
            }
            Steps::Count { locks_event } => {
                if locks_event {
                    query(READ_AND_LOCK).execute(&mut *buyer).await?;
                }
                let sold = number(COUNT).fetch_one(&mut *buyer).await?;
                if sold >= 1 {
                    return Ok(());
                }
                Some(sold + 1)
            }
            Steps::Statement(insert) => return query(insert).execute(buyer).await.map(drop),
        };
        query(INSERT).bind(seat).execute(buyer).await.map(drop)
    }
}
