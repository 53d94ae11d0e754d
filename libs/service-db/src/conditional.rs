//! [`ConditionalWrite`]: a conditional update, plus inserts that happen only if it changes a row.
//!
//! Each critical section of the shop ends like this: "if the stock is as I read it, take the seats and
//! insert the hold". Other requests wait for the lock meanwhile, so all of it is sent in one round
//! trip. The service gives the `update` and the rows, and this file joins them. For SQLite:
//!
//! ```sql
//! update event set … where event_id = $1 and available > 0;
//! insert into ticket (event_id) select $2 where changes() > 0
//! ```
//!
//! And for PostgreSQL, where `changed` has one row if the update succeeds, and none otherwise:
//!
//! ```sql
//! with changed as (update event set … where event_id = $1 and available > 0 returning 1),
//!      row_0 as (insert into ticket (event_id) select $2 from changed)
//! select 1 from changed
//! ```

use serde_json::value::{RawValue, to_raw_value};
use sqlx::{AssertSqlSafe, types::Json};
use timestamp::Timestamp;

use crate::{Db, Engine, Tx, tx, with_tx};

/// A statement that changes at most one row, and the rows to insert atomically with that change.
///
/// ```
/// use service_db::{ConditionalWrite, NewRow};
/// let sql = "update event set available = available - 1 where event_id = $id and available > 0";
/// let sale = ConditionalWrite::new(sql)
///     .bind("id", "gala")
///     .then_insert([NewRow::of("ticket").set("event_id", "gala")]);
/// ```
#[derive(Debug)]
#[must_use = "nothing is written until `.commit()` or `.run()`"]
pub struct ConditionalWrite {
    statement: &'static str,
    parameters: Vec<(&'static str, Value)>,
    rows: Vec<NewRow>,
}

/// A row to insert.
#[derive(Debug)]
pub struct NewRow {
    table: &'static str,
    columns: Vec<(&'static str, Value)>,
}

/// The value of a parameter or of a column. `None` is SQL's null, which has a type in PostgreSQL.
#[derive(Debug)]
pub enum Value {
    Text(Option<String>),
    Integer(Option<i64>),
    Time(Option<Timestamp>),
    Json(Box<RawValue>),
}

impl ConditionalWrite {
    /// Takes a statement whose parameters have names, such as `$event_id`.
    pub fn new(statement: &'static str) -> Self {
        Self { statement, parameters: Vec::new(), rows: Vec::new() }
    }

    /// Sets the parameter `$name`. A parameter that the statement does not use is not sent.
    pub fn bind(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.parameters.push((name, value.into()));
        self
    }

    /// Adds rows that are inserted if the statement changes a row.
    pub fn then_insert(mut self, rows: impl IntoIterator<Item = NewRow>) -> Self {
        self.rows.extend(rows);
        self
    }

    /// Writes and commits atomically, in one round trip. Returns whether the statement changed a row.
    pub async fn commit(&self, db: &Db) -> sqlx::Result<bool> {
        // On PostgreSQL, the query is one statement, so it needs no `begin` or `commit`. On SQLite, its
        // statements run together inside the transaction of a group commit.
        db.__write(/* is_single_statement */ true, |mut tx| async move {
            let has_changed = self.run(&mut tx).await?;
            Ok(tx.commit(has_changed))
        })
        .await
    }

    /// Writes as part of a longer transaction. Returns whether the statement changed a row.
    pub async fn run(&self, tx: &mut Tx) -> sqlx::Result<bool> {
        let engine = match tx.__inner() {
            tx::Inner::Sqlite(_) => Engine::Sqlite,
            tx::Inner::Postgres { .. } => Engine::Postgres,
        };
        let (sql, values) = self.to_sql(engine)?;

        // The macro compiles this block once for each engine. `c` is the connection.
        with_tx!(tx, c => {
            let mut query = sqlx::query(AssertSqlSafe(sql));
            for value in values {
                query = match value {
                    Value::Text(text) => query.bind(text),
                    Value::Integer(number) => query.bind(number),
                    Value::Time(time) => query.bind(time),
                    Value::Json(json) => query.bind(Json(json)),
                };
            }
            query.execute(c).await.map(|done| done.rows_affected() > 0)
        })
    }

    /// Returns the SQL with numbered parameters, and their values. No value becomes part of the text.
    fn to_sql(&self, engine: Engine) -> sqlx::Result<(String, Vec<&Value>)> {
        let (statement, mut values) = self.number_parameters()?;
        let inserts = self.rows.iter().map(|row| row.insert_sql(&mut values));
        let sql = match engine {
            Engine::Sqlite => join_for_sqlite(statement, inserts),
            Engine::Postgres => join_for_postgres(&statement, inserts),
        };
        Ok((sql, values))
    }

    /// Replaces each `$name` of the statement with `$1`, `$2`, …
    fn number_parameters(&self) -> sqlx::Result<(String, Vec<&Value>)> {
        let mut parts = self.statement.split('$');
        let mut sql = parts.next().unwrap_or_default().to_owned();
        let mut values = Vec::new();
        for part in parts {
            // Each part is a parameter's name, followed by the SQL up to the next `$`.
            let rest = part.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
            let name = &part[..part.len() - rest.len()];
            // SQLite would use null for a missing parameter, without an error.
            let Some((_, value)) = self.parameters.iter().find(|(bound, _)| *bound == name) else {
                return Err(sqlx::Error::InvalidArgument(format!("the parameter ${name} has no value")));
            };
            values.push(value);
            sql += &format!("${}{rest}", values.len());
        }
        Ok((sql, values))
    }
}

/// Appends the inserts. `changes()` is the number of rows that the previous statement wrote.
fn join_for_sqlite(statement: String, inserts: impl Iterator<Item = String>) -> String {
    let mut sql = statement;
    for insert in inserts {
        sql.extend(["\n; ", &insert, " where changes() > 0"]);
    }
    sql
}

/// Makes one statement, in which each insert selects from the row that was changed.
fn join_for_postgres(statement: &str, inserts: impl Iterator<Item = String>) -> String {
    let mut sql = format!("with changed as ({statement}\n returning 1)");
    for (index, insert) in inserts.enumerate() {
        sql += &format!(", row_{index} as ({insert} from changed)");
    }
    sql + " select 1 from changed"
}

impl NewRow {
    /// Starts building a row for this table.
    pub fn of(table: &'static str) -> Self {
        Self { table, columns: Vec::new() }
    }

    pub fn set(mut self, column: &'static str, value: impl Into<Value>) -> Self {
        self.columns.push((column, value.into()));
        self
    }

    /// Returns the insert without its condition, and appends its parameters to `values`.
    fn insert_sql<'a>(&'a self, values: &mut Vec<&'a Value>) -> String {
        let mut columns = Vec::new();
        let mut parameters = Vec::new();
        for (column, value) in &self.columns {
            values.push(value);
            columns.push(*column);
            parameters.push(format!("${}", values.len()));
        }
        format!("insert into {} ({}) select {}", self.table, columns.join(", "), parameters.join(", "))
    }
}

impl Value {
    /// Returns the value for a JSON column.
    pub fn json(data: &impl serde::Serialize) -> Self {
        Self::Json(to_raw_value(data).expect("plain data with string keys"))
    }
}

/// Implements `From<T>` and `From<Option<T>>` for [`Value`].
macro_rules! value_from {
    ($type:ty => $variant:ident) => {
        impl From<Option<$type>> for Value {
            fn from(value: Option<$type>) -> Self {
                Self::$variant(value.map(Into::into))
            }
        }

        impl From<$type> for Value {
            fn from(value: $type) -> Self {
                Some(value).into()
            }
        }
    };
}

value_from!(&str => Text);
value_from!(i64 => Integer);
value_from!(u32 => Integer);
value_from!(Timestamp => Time);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_without_a_value_is_an_error() {
        let write = ConditionalWrite::new("update t set a = $a where b = $a_read").bind("a", 1_i64);
        let error = write.number_parameters().expect_err("`$a_read` has no value");
        assert!(error.to_string().contains("$a_read"));

        let write = write.bind("a_read", 0_i64).bind("unused", "x");
        let (sql, values) = write.number_parameters().expect("every parameter has a value");
        assert_eq!(sql, "update t set a = $1 where b = $2");
        assert_eq!(values.len(), 2);
    }
}
