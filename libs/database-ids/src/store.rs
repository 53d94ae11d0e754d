//! The SQL for the tables `database_id` and `database_start`, which has the marks. Both have rows about their
//! own database, and about the other services' databases.

use service_db::{Db, Tx, with_reader, with_tx, with_writer};

use crate::id::{DatabaseId, Mark, Service};

/// How many marks a database keeps about itself. A series has at most two: its first and its last. Of a
/// partner's marks, it keeps only the latest.
const OWN_MARKS_KEPT: i64 = 200;

/// The content of both tables.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub(crate) databases: Vec<DatabaseId>,
    pub(crate) marks: Vec<Mark>,
}

/// The marks that one instance has added.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Series {
    /// This row stays, so a renewal never raises the number below which marks count as deleted.
    first: Mark,
    pub(crate) last: Mark,
}

/// The next mark of this database.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnMark {
    pub(crate) database: DatabaseId,
    /// The series to continue.
    pub(crate) series: Option<Series>,
    /// The mark's number must exceed this, and those of all stored marks.
    pub(crate) number_floor: i64,
}

/// What to store from a partner's header.
#[derive(Debug, Default)]
pub(crate) struct PartnerRows {
    /// Each new id, with the one that it replaces.
    pub(crate) databases: Vec<(DatabaseId, Option<DatabaseId>)>,
    pub(crate) mark: Option<PartnerMark>,
}

/// A partner's latest mark, and the confirmed one that it replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PartnerMark {
    pub(crate) latest: Mark,
    pub(crate) previous: Option<Mark>,
}

impl PartnerRows {
    pub(crate) fn is_empty(&self) -> bool {
        self.databases.is_empty() && self.mark.is_none()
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
        match Mark::parse(&text) {
            Some(mark) => rows.marks.push(mark),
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

/// Stores both in one transaction, or nothing if another instance has meanwhile stored a different database.
/// Returns the series of the new mark, if there is one.
pub(crate) async fn add(db: &Db, own: Option<OwnMark>, rows: &PartnerRows) -> sqlx::Result<Option<Series>> {
    const ADD_DATABASE: &str = "insert into database_id (service, id) values ($1, $2)
        on conflict (service) do update set id = excluded.id where database_id.id in ($2, $3)";

    db.write(|mut tx| async move {
        for (id, previous) in &rows.databases {
            let previous = previous.map(|id| id.to_string());
            let rows_changed = with_tx!(tx, c => {
                let query = sqlx::query(ADD_DATABASE).bind(id.service.name()).bind(id.to_string());
                query.bind(previous).execute(c).await.map(|done| done.rows_affected())
            })?;
            if rows_changed == 0 {
                return Ok(tx.rollback(None));
            }
        }

        if let Some(mark) = rows.mark {
            replace_partner_mark(&mut tx, mark).await?;
        }
        let series = match own {
            Some(own) => Some(add_own_mark(&mut tx, own).await?),
            None => None,
        };
        Ok(tx.commit(series))
    })
    .await
}

/// Changes nothing if another instance has meanwhile stored a mark, which the partner has not confirmed.
async fn replace_partner_mark(tx: &mut Tx, mark: PartnerMark) -> sqlx::Result<()> {
    let PartnerMark { latest, previous } = mark;
    let is_unchanged = match previous {
        Some(previous) => delete(tx, previous).await?,
        None => highest_number(tx, latest.database).await?.is_none(),
    };
    if is_unchanged {
        insert(tx, latest, 1).await?;
    }
    Ok(())
}

/// Continues the series if the database still has its last mark. Otherwise the database was restored, and a
/// later mark of that series would hide the loss.
async fn add_own_mark(tx: &mut Tx, own: OwnMark) -> sqlx::Result<Series> {
    let highest = highest_number(tx, own.database).await?;
    let number = highest.unwrap_or(0).max(own.number_floor).saturating_add(1);

    let series = match own.series {
        Some(Series { first, last }) if delete(tx, last).await? => {
            // The deletion has also checked that the mark was there. The first one must stay.
            if first == last {
                insert(tx, first, OWN_MARKS_KEPT).await?;
            }
            Series { first, last: last.renewed(number) }
        }
        _ => {
            let first = Mark::random(own.database, number);
            Series { first, last: first }
        }
    };
    insert(tx, series.last, OWN_MARKS_KEPT).await?;
    Ok(series)
}

async fn highest_number(tx: &mut Tx, database: DatabaseId) -> sqlx::Result<Option<i64>> {
    const SQL: &str = "select max(number) from database_start where database_id = $1";
    with_tx!(tx, c => sqlx::query_scalar(SQL).bind(database.to_string()).fetch_one(c).await)
}

/// Returns whether the mark was there.
async fn delete(tx: &mut Tx, mark: Mark) -> sqlx::Result<bool> {
    const SQL: &str = "delete from database_start where id = $1";
    let id = mark.to_string();
    with_tx!(tx, c => sqlx::query(SQL).bind(id).execute(c).await.map(|done| done.rows_affected() > 0))
}

/// Inserts a mark, and deletes all but the latest `kept` marks of its database.
async fn insert(tx: &mut Tx, mark: Mark, kept: i64) -> sqlx::Result<()> {
    const INSERT: &str =
        "insert into database_start (id, database_id, number) values ($1, $2, $3) on conflict do nothing";
    const DELETE_OLDEST: &str = "delete from database_start where database_id = $1 and number < (
        select number from database_start where database_id = $1 order by number desc limit 1 offset $2)";

    let database = &mark.database.to_string();
    with_tx!(tx, c => {
        let query = sqlx::query(INSERT).bind(mark.to_string()).bind(database).bind(mark.number);
        query.execute(c).await.map(drop)
    })?;
    with_tx!(tx, c => sqlx::query(DELETE_OLDEST).bind(database).bind(kept - 1).execute(c).await.map(drop))
}
