//! Reads, edits and restores a service's tables. It introspects the schema, so new columns are tested
//! automatically.

use sqlx::{AssertSqlSafe, Connection as _, Row as _};
use sqlx_postgres::PgConnection;
use sqlx_sqlite::SqliteConnection;

/// A table, with all values as text.
pub(super) struct Table {
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    pub(super) rows: Vec<Vec<Option<String>>>,
}

impl Table {
    /// Returns a condition for each column of the row's primary key.
    pub(super) fn keys_of(&self, row: &[Option<String>]) -> Vec<String> {
        let keys = self.columns.iter().zip(row).filter(|(column, _)| column.is_key);
        keys.map(|(column, value)| format!("{} = {}", column.name, literal(value))).collect()
    }
}

pub(super) struct Column {
    pub(super) name: String,
    /// Whether it is a part of the primary key.
    pub(super) is_key: bool,
    /// In lower case, as the database names it.
    pub(super) sql_type: String,
}

/// A service's database, with a snapshot of each table to restore from.
pub(super) struct Database {
    pub(super) tables: Vec<Table>,
    connection: Connection,
}

impl Database {
    pub(super) async fn open(url: &str) -> Self {
        let mut connection = Connection::open(url).await;
        let columns = connection.texts(connection.list_of_columns()).await;
        let mut tables = Vec::new();
        for columns in columns.chunk_by(|one, other| one[0] == other[0]) {
            let name = columns[0][0].clone().unwrap();
            let column = |row: &Vec<Option<String>>| Column {
                name: row[1].clone().unwrap(),
                sql_type: row[2].as_ref().unwrap().to_lowercase(),
                is_key: row[3].is_some(),
            };
            let columns: Vec<_> = columns.iter().map(column).collect();
            let values: Vec<_> =
                columns.iter().map(|column| format!("cast({} as text)", column.name)).collect();
            let rows =
                connection.texts(&format!("select {} from {name} order by 1, 2", values.join(", "))).await;
            connection
                .run(&format!("create temporary table copy_of_{name} as select * from {name}"))
                .await
                .unwrap();
            tables.push(Table { name, columns, rows });
        }
        Self { tables, connection }
    }

    /// Runs `sql`. Returns `false` if it violates a constraint or a column type.
    pub(super) async fn edit(&mut self, sql: &str) -> bool {
        match self.connection.run(sql).await {
            Ok(rows) => {
                assert!(rows > 0, "it changes nothing: {sql}");
                true
            }
            Err(error) => {
                let code = error.as_database_error().and_then(|error| error.code()).unwrap_or_default();
                // The classes "data exception" and "constraint violation" of PostgreSQL, and
                // SQLITE_CONSTRAINT.
                let is_refusal = match code.len() {
                    5 => code.starts_with("22") || code.starts_with("23"),
                    _ => code.parse().is_ok_and(|code: u32| code & 0xff == 19),
                };
                assert!(is_refusal, "{sql}: {error}");
                false
            }
        }
    }

    /// Restores the snapshot. Alphabetical table order satisfies the foreign keys and triggers.
    pub(super) async fn restore(&mut self) {
        let names = || self.tables.iter().map(|table| &table.name);
        let delete = names().rev().map(|name| format!("delete from {name};"));
        let insert = names().map(|name| {
            format!("insert into {name} select * from copy_of_{name} where true on conflict do nothing;")
        });
        let sql = format!("begin; {} commit", delete.chain(insert).collect::<String>());
        self.connection.run(&sql).await.unwrap();
    }
}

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
        connection.run("pragma synchronous = off; pragma foreign_keys = off").await.unwrap();
        connection
    }

    /// Runs a query whose columns are all text.
    pub(crate) async fn texts(&mut self, sql: &str) -> Vec<Vec<Option<String>>> {
        macro_rules! on {
            ($connection:expr) => {{
                let rows = sqlx::raw_sql(AssertSqlSafe(sql)).fetch_all($connection).await.unwrap();
                rows.iter().map(|row| (0..row.len()).map(|at| row.get(at)).collect()).collect()
            }};
        }
        match self {
            Self::Sqlite(connection) => on!(connection),
            Self::Postgres(connection) => on!(connection),
        }
    }

    async fn run(&mut self, sql: &str) -> sqlx::Result<u64> {
        let sql = sqlx::raw_sql(AssertSqlSafe(sql));
        match self {
            Self::Sqlite(connection) => sql.execute(connection).await.map(|done| done.rows_affected()),
            Self::Postgres(connection) => sql.execute(connection).await.map(|done| done.rows_affected()),
        }
    }

    /// Returns a query for the table, name and type of each column, and a fourth value if it is in the
    /// primary key.
    fn list_of_columns(&self) -> &'static str {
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

pub(super) fn literal(value: &Option<String>) -> String {
    value.as_ref().map_or("null".to_owned(), |text| format!("'{}'", text.replace('\'', "''")))
}
