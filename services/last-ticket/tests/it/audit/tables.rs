//! Reads, edits and restores a service's tables. It introspects the schema, so new columns are tested
//! automatically.

use sqlx::{AssertSqlSafe, Connection as _, Row as _};
use sqlx_postgres::PgConnection;
use sqlx_sqlite::SqliteConnection;

/// The length of PostgreSQL's error codes (SQLSTATE), whose first two characters are the class.
const SQLSTATE_LEN: usize = 5;
const CLASS_DATA_EXCEPTION: &str = "22";
const CLASS_CONSTRAINT_VIOLATION: &str = "23";
/// SQLite's primary result code for a violated constraint. It is the low byte of an extended code.
const SQLITE_CONSTRAINT: u32 = 19;

/// A table, with all values as text.
pub(super) struct Table {
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    pub(super) rows: Vec<Vec<Option<String>>>,
}

impl Table {
    /// Returns a condition for each column of the row's primary key.
    pub(super) fn key_conditions(&self, row: &[Option<String>]) -> Vec<String> {
        let keys = self.columns.iter().zip(row).filter(|(column, _)| column.is_key);
        keys.map(|(column, value)| format!("{} = {}", column.name, literal(value))).collect()
    }
}

pub(super) struct Column {
    pub(super) name: String,
    /// Whether it is part of the primary key.
    pub(super) is_key: bool,
    /// In lower case, as the database names it.
    pub(super) sql_type: String,
}

impl Column {
    /// Parses a result row of [`Connection::schema_query`].
    fn from_schema_row(row: &[Option<String>]) -> Self {
        let [_table, name, sql_type, key_marker] = row else { panic!("not a schema row: {row:?}") };
        Self {
            name: name.clone().unwrap(),
            is_key: key_marker.is_some(),
            sql_type: sql_type.as_ref().unwrap().to_lowercase(),
        }
    }
}

/// A service's database, with a snapshot of each table to restore from.
pub(super) struct Database {
    pub(super) tables: Vec<Table>,
    connection: Connection,
}

impl Database {
    pub(super) async fn open(url: &str) -> Self {
        let mut connection = Connection::open(url).await;
        let schema = connection.query_text(connection.schema_query()).await;

        // The schema has one row per column, which starts with the table's name.
        let mut tables = Vec::new();
        for table_schema in schema.chunk_by(|left, right| left[0] == right[0]) {
            let name = table_schema[0][0].clone().unwrap();
            let columns: Vec<_> = table_schema.iter().map(|row| Column::from_schema_row(row)).collect();

            let casts: Vec<_> =
                columns.iter().map(|column| format!("cast({} as text)", column.name)).collect();
            let select_rows = format!("select {} from {name} order by 1, 2", casts.join(", "));
            let rows = connection.query_text(&select_rows).await;

            let take_snapshot = format!("create temporary table copy_of_{name} as select * from {name}");
            connection.execute(&take_snapshot).await.unwrap();
            tables.push(Table { name, columns, rows });
        }
        Self { tables, connection }
    }

    /// Runs `sql`. Returns `false` if it violates a constraint or a column type.
    pub(super) async fn edit(&mut self, sql: &str) -> bool {
        match self.connection.execute(sql).await {
            Ok(rows) => {
                assert!(rows > 0, "the edit changes no row: {sql}");
                true
            }
            Err(error) => {
                let code = error.as_database_error().and_then(|error| error.code()).unwrap_or_default();
                let is_rejected = if code.len() == SQLSTATE_LEN {
                    code.starts_with(CLASS_DATA_EXCEPTION) || code.starts_with(CLASS_CONSTRAINT_VIOLATION)
                } else {
                    code.parse().is_ok_and(|code: u32| code & 0xff == SQLITE_CONSTRAINT)
                };
                assert!(is_rejected, "{sql}: {error}");
                false
            }
        }
    }

    /// Restores the snapshot. Alphabetical table order satisfies the foreign keys and triggers.
    ///
    /// The marks stay, because the shop would otherwise notice the restore, and reject the audit's requests.
    pub(super) async fn restore(&mut self) {
        let names = || self.tables.iter().map(|table| &table.name).filter(|name| *name != "database_start");
        let delete = names().rev().map(|name| format!("delete from {name};"));
        let insert = names().map(|name| {
            // Without `where true`, SQLite would parse `on` as the start of a join condition.
            format!("insert into {name} select * from copy_of_{name} where true on conflict do nothing;")
        });
        let sql = format!("begin; {} commit", delete.chain(insert).collect::<String>());
        self.connection.execute(&sql).await.unwrap();
    }
}

/// A direct connection to a service's database, on either engine.
pub(crate) enum Connection {
    Sqlite(SqliteConnection),
    Postgres(PgConnection),
}

impl Connection {
    pub(crate) async fn open(url: &str) -> Self {
        if url.starts_with("postgres") {
            return Self::Postgres(PgConnection::connect(url).await.unwrap());
        }
        let mut connection = Self::Sqlite(SqliteConnection::connect(url).await.unwrap());
        // Do not enforce foreign keys, just as the `sqlite3` shell does not.
        connection.execute("pragma synchronous = off; pragma foreign_keys = off").await.unwrap();
        connection
    }

    /// Runs a query whose columns are all text.
    pub(crate) async fn query_text(&mut self, sql: &str) -> Vec<Vec<Option<String>>> {
        // This is a macro because each engine has its own row type.
        macro_rules! fetch_rows {
            ($connection:expr) => {{
                let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all($connection).await.unwrap();
                rows.iter().map(|row| (0..row.len()).map(|index| row.get(index)).collect()).collect()
            }};
        }
        match self {
            Self::Sqlite(connection) => fetch_rows!(connection),
            Self::Postgres(connection) => fetch_rows!(connection),
        }
    }

    /// Runs statements, and returns the number of affected rows.
    async fn execute(&mut self, sql: &str) -> sqlx::Result<u64> {
        let sql = sqlx::raw_sql(AssertSqlSafe(sql));
        match self {
            Self::Sqlite(connection) => sql.execute(connection).await.map(|result| result.rows_affected()),
            Self::Postgres(connection) => sql.execute(connection).await.map(|result| result.rows_affected()),
        }
    }

    /// Returns a query with one row per column: its table, name, type, and `key` (in the primary key) or
    /// null.
    fn schema_query(&self) -> &'static str {
        match self {
            Self::Sqlite(_) => {
                "select t.name, c.name, c.type, case when c.pk > 0 then 'key' end
                 from sqlite_schema t, pragma_table_info(t.name) c
                 where t.type = 'table' and t.name not like '%migrations' and t.name not like 'sqlite%' order by t.name, c.cid"
            }
            Self::Postgres(_) => {
                "select t.relname::text, c.attname::text, format_type(c.atttypid, null),
                    (select 'key' from pg_index where indrelid = t.oid and indisprimary and c.attnum = any(indkey))
                 from pg_class t join pg_attribute c on c.attrelid = t.oid and c.attnum > 0 and not c.attisdropped
                 where t.relkind = 'r' and t.relnamespace = 'public'::regnamespace and t.relname not like '%migrations'
                 order by t.relname, c.attnum"
            }
        }
    }
}

/// Formats a value as an SQL literal.
pub(super) fn literal(value: &Option<String>) -> String {
    value.as_ref().map_or("null".to_owned(), |text| format!("'{}'", text.replace('\'', "''")))
}
