//! Runs the statements of a recipe for one buyer, as the manual tells an application to.
//!
//! A parameter is `$name` or `:name`. A `select` of the column `x` sets the parameter `x_read`. The buyer stops if a read
//! finds no free seat, if a write changes no row, or if a constraint or the isolation level refuses a statement.

use std::collections::BTreeMap;

use sqlx::{AssertSqlSafe, Column as _, Row as _};
use sqlx_postgres::PgConnection;

/// Serialization failure, unique violation and check violation.
const REFUSALS: [&str; 3] = ["40001", "23505", "23514"];

#[derive(Clone, Copy)]
pub(super) struct Buyer {
    pub(super) name: &'static str,
    pub(super) event: i64,
    pub(super) capacity: i64,
    /// For recipes in which buyers choose their seat.
    pub(super) seat: i64,
    pub(super) token: i64,
}

type Parameters = BTreeMap<String, String>;

impl Buyer {
    /// Returns whether the buyer got a seat. Waits for `turn` before each step.
    pub(super) async fn buy(
        self,
        connection: &mut PgConnection,
        steps: &[String],
        turn: impl AsyncFn(),
    ) -> Result<bool, String> {
        let mut parameters = self.parameters();
        for step in steps {
            turn().await;
            let result = match run(connection, step, &mut parameters).await {
                Ok(true) => continue,
                Ok(false) => Ok(false),
                Err(sqlx::Error::Database(error)) if REFUSALS.contains(&&*error.code().unwrap()) => Ok(false),
                Err(error) => Err(format!("cannot run `{step}`: {error}")),
            };
            sqlx::raw_sql("rollback").execute(&mut *connection).await.unwrap();
            return result;
        }
        Ok(true)
    }

    fn parameters(self) -> Parameters {
        let numbers =
            [("capacity", self.capacity), ("seat", self.seat), ("token", self.token), ("quantity", 1)];
        let ids = ["event_id", "event", "code", "1"].map(|name| (name, self.event));
        let numbers = numbers.into_iter().chain(ids).map(|(name, number)| (name, number.to_string()));
        let texts = [("buyer", format!("'{}'", self.name)), ("key", "'order-1'".to_owned())];
        numbers.chain(texts).map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

/// Returns whether the buyer continues.
async fn run(connection: &mut PgConnection, step: &str, parameters: &mut Parameters) -> sqlx::Result<bool> {
    // In reverse order, `$event_id` comes before `$event`.
    let sql = parameters.iter().rev().fold(step.to_owned(), |sql, (name, value)| {
        sql.replace(&format!("${name}"), value).replace(&format!(":{name}"), value)
    });
    let (query, statement) = (sqlx::raw_sql(AssertSqlSafe(sql)), step.rsplit("; ").next().unwrap());
    if !statement.starts_with("select") {
        return Ok(query.execute(connection).await?.rows_affected() > 0 || statement == "commit");
    }
    for row in query.fetch_all(connection).await? {
        for column in row.columns() {
            let value: Option<i64> = row.try_get_unchecked(column.ordinal())?;
            match (column.name(), value) {
                ("available" | "seats", Some(..=0)) | ("earlier_ticket", Some(_)) => return Ok(false),
                (name, Some(value)) => _ = parameters.insert(format!("{name}_read"), value.to_string()),
                (_, None) => {}
            }
        }
    }
    Ok(true)
}
