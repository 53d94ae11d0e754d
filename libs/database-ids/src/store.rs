//! The SQL for the tables `database_id` and `database_start`. Both have rows about their own database, and
//! about the other services' databases.

use service_db::{Db, with_reader, with_tx, with_writer};

use crate::id::{DatabaseId, Service, StartId};

/// How many starts of its instances a database keeps. Of a partner's starts, it keeps only the latest.
pub(crate) const OWN_STARTS_KEPT: u32 = 100;

/// The content of both tables.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub(crate) databases: Vec<DatabaseId>,
    pub(crate) starts: Vec<StartId>,
}

/// What to add to the tables.
#[derive(Debug, Default)]
pub(crate) struct Additions {
    /// Each new id, with the one that it replaces.
    pub(crate) databases: Vec<(DatabaseId, Option<DatabaseId>)>,
    pub(crate) own_start: Option<StartId>,
    pub(crate) partner_start: Option<StartId>,
}

impl Additions {
    pub(crate) fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.own_start.is_none() && self.partner_start.is_none()
    }
}

impl Rows {
    pub(crate) fn database_of(&self, service: Service) -> Option<DatabaseId> {
        self.databases.iter().copied().find(|id| id.service == service)
    }
}

pub(crate) async fn read(db: &Db) -> sqlx::Result<Rows> {
    const SQL: &str = "select id from database_id union all select id from database_start order by 1";
    let texts: Vec<String> = with_reader!(db, c => sqlx::query_scalar(SQL).fetch_all(c).await)?;

    let mut rows = Rows::default();
    for text in texts {
        let invalid = || sqlx::Error::Decode(format!("{text:?} is not a valid id").into());
        match StartId::parse(&text) {
            Some(start) => rows.starts.push(start),
            None => rows.databases.push(DatabaseId::parse(&text).ok_or_else(invalid)?),
        }
    }
    Ok(rows)
}

/// Gives the database a new id, unless another instance has just done so.
pub(crate) async fn create_id(db: &Db, service: Service) -> sqlx::Result<()> {
    const SQL: &str = "insert into database_id (service, id) values ($1, $2) on conflict do nothing";
    let id = &DatabaseId::random(service).to_string();
    with_writer!(db, c => sqlx::query(SQL).bind(service.name()).bind(id).execute(c).await.map(drop))
}

/// Stores all additions, or none if another instance has meanwhile stored a different database.
pub(crate) async fn add(db: &Db, additions: &Additions) -> sqlx::Result<()> {
    const ADD_DATABASE: &str = "insert into database_id (service, id) values ($1, $2)
        on conflict (service) do update set id = excluded.id where database_id.id in ($2, $3)";
    const ADD_START: &str =
        "insert into database_start (id, database_id, number) values ($1, $2, $3) on conflict do nothing";
    const DELETE_STARTS: &str = "delete from database_start where database_id = $1 and number <= $2";

    db.write(|mut tx| async move {
        for (id, previous) in &additions.databases {
            let previous = previous.map(|id| id.to_string());
            let rows_changed = with_tx!(tx, c => {
                let query = sqlx::query(ADD_DATABASE).bind(id.service.name()).bind(id.to_string());
                query.bind(previous).execute(c).await.map(|done| done.rows_affected())
            })?;
            if rows_changed == 0 {
                return Ok(tx.rollback(()));
            }
        }

        for (start, kept) in [(additions.own_start, OWN_STARTS_KEPT), (additions.partner_start, 1)] {
            let Some(start) = start else { continue };
            let database = &start.database.to_string();
            let number = i64::from(start.number);
            with_tx!(tx, c => {
                let query = sqlx::query(ADD_START).bind(start.to_string()).bind(database).bind(number);
                query.execute(c).await.map(drop)
            })?;
            with_tx!(tx, c => {
                let query = sqlx::query(DELETE_STARTS).bind(database).bind(number - i64::from(kept));
                query.execute(c).await.map(drop)
            })?;
        }
        Ok(tx.commit(()))
    })
    .await
}
