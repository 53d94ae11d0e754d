//! [`Cache`]: keeps an instance's [`Known`] ids in step with its database. A sale reads only the cache.

use std::sync::Arc;

use anyhow::Context as _;
use axum::http::HeaderValue;
use parking_lot::Mutex;
use service_db::Db;

use crate::header::Ids;
use crate::id::{Accepted, Service};
use crate::known::Known;
use crate::mismatch::Mismatch;
use crate::store::{self, OwnMark, PartnerRows, Series};

#[derive(Debug)]
pub(crate) struct Cache {
    db: Db,
    snapshot: Mutex<Arc<Snapshot>>,
    /// Held during a read, so that a slow one cannot undo a later one.
    reading: tokio::sync::Mutex<()>,
    /// The series that this instance continues. Held during a write, so that a burst of first requests
    /// writes only once.
    series: tokio::sync::Mutex<Option<Series>>,
}

/// [`Known`], and what each sale needs of it.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) known: Known,
    pub(crate) header: HeaderValue,
    pub(crate) mismatch: Option<Mismatch>,
    /// The partners' headers with which a write may proceed. They need no parsing.
    pub(crate) passed: Mutex<Vec<HeaderValue>>,
}

impl Snapshot {
    fn new(known: Known) -> Arc<Self> {
        let header = known.ids.to_string().try_into().expect("ids are ASCII");
        Arc::new(Self { header, mismatch: known.mismatch(), passed: Mutex::default(), known })
    }

    pub(crate) fn compare(&self, partner: &Ids) -> Result<(), Mismatch> {
        Mismatch::between(&[&self.known.ids, partner]).or_else(|| self.mismatch.clone()).map_or(Ok(()), Err)
    }
}

impl Cache {
    /// Reads the ids in the database of `service`.
    pub(crate) async fn open(service: Service, db: &Db, accepted: Vec<Accepted>) -> anyhow::Result<Self> {
        let mut rows = store::read(db).await.context("cannot read the database's id")?;
        // A database whose tables were emptied is a new one.
        if rows.database_of(service).is_none() {
            store::create_id(db, service).await.context("cannot give the database an id")?;
            rows = store::read(db).await.context("cannot read the database's id")?;
        }
        let own = rows.database_of(service).context("the database has no id")?;

        // Calls carry the cached id, so it must stay that of the database in use.
        db.pin(format!("select id from database_id where service = '{service}'"), own.to_string());
        let mut known = Known::new(own, accepted);
        known.update(&rows);
        let snapshot = Mutex::new(Snapshot::new(known));
        Ok(Self { db: db.clone(), snapshot, reading: Default::default(), series: Default::default() })
    }

    pub(crate) fn snapshot(&self) -> Arc<Snapshot> {
        self.snapshot.lock().clone()
    }

    /// Rereads the ids, which another instance or a restore may have changed.
    pub(crate) async fn tick(&self) -> sqlx::Result<()> {
        self.change(Known::tick);
        self.reread_and(|_| {}).await
    }

    /// Records which mark `partner` has stored, unless that needs the database.
    pub(crate) fn record_report_if_known(&self, partner: &Ids) {
        let may_record = |known: &Known| known.has_new_report(partner) && !known.must_reread_for(partner);
        if may_record(&self.snapshot().known) {
            // A read may have finished in between.
            self.change(|known| {
                if may_record(known) {
                    known.record_report(partner);
                }
            });
        }
    }

    /// Records which mark `partner` has stored, and so whether this database has lost it.
    pub(crate) async fn record_report(&self, partner: &Ids) -> sqlx::Result<()> {
        if self.snapshot().known.must_reread_for(partner) {
            let _reading = self.reading.lock().await;
            // Of a burst of requests, only the first reads.
            if self.snapshot().known.must_reread_for(partner) {
                return self.read_and(|known| known.record_report(partner)).await;
            }
        }
        self.record_report_if_known(partner);
        Ok(())
    }

    /// Stores this instance's start mark and the ids of `partner`, unless another request has done so.
    pub(crate) async fn store_for_write(&self, partner: Option<&Ids>) -> sqlx::Result<()> {
        let mut series = self.series.lock().await;
        let snapshot = self.snapshot();
        let rows = match partner {
            Some(partner) if snapshot.compare(partner).is_err() => return Ok(()),
            Some(partner) => snapshot.known.rows_for_write(partner),
            None => PartnerRows::default(),
        };
        if snapshot.known.has_started() {
            return self.store_rows(&rows).await;
        }

        let start = self.add_mark(&mut series, &rows).await?;
        self.reread_and(|known| start.into_iter().for_each(|start| known.set_start(start.last))).await
    }

    /// Stores the latest mark of `partner`, if the two match.
    pub(crate) async fn store_renewal(&self, partner: &Ids) -> sqlx::Result<()> {
        let _writing = self.series.lock().await;
        let snapshot = self.snapshot();
        match snapshot.compare(partner) {
            Ok(()) => self.store_rows(&snapshot.known.rows_for_renewal(partner)).await,
            Err(_) => Ok(()),
        }
    }

    /// Adds a mark that follows all commits so far.
    pub(crate) async fn renew(&self) -> sqlx::Result<()> {
        let mut series = self.series.lock().await;
        self.add_mark(&mut series, &PartnerRows::default()).await?;
        self.reread_and(|_| {}).await
    }

    async fn add_mark(
        &self,
        series: &mut Option<Series>,
        rows: &PartnerRows,
    ) -> sqlx::Result<Option<Series>> {
        let known = &self.snapshot().known;
        // After an error, the last mark of the series is unknown, so the next attempt begins a new one.
        let own =
            OwnMark { database: known.ids.own, series: series.take(), number_floor: known.number_floor() };
        *series = store::add(&self.db, Some(own), rows).await?;
        Ok(*series)
    }

    async fn store_rows(&self, rows: &PartnerRows) -> sqlx::Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        store::add(&self.db, None, rows).await?;
        self.reread_and(|_| {}).await
    }

    async fn reread_and(&self, then: impl FnOnce(&mut Known)) -> sqlx::Result<()> {
        let _reading = self.reading.lock().await;
        self.read_and(then).await
    }

    /// Reads the rows, and publishes them together with the change `then`. The caller must hold `reading`.
    async fn read_and(&self, then: impl FnOnce(&mut Known)) -> sqlx::Result<()> {
        match store::read(&self.db).await {
            Ok(rows) => self.change(|known| {
                known.update(&rows);
                then(known);
            }),
            // New connections are rejected, but the open ones could still write to the other database.
            Err(_) if self.db.is_replaced() => self.change(|known| known.is_replaced = true),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    fn change(&self, change: impl FnOnce(&mut Known)) {
        let mut snapshot = self.snapshot.lock();
        let mut known = snapshot.known.clone();
        change(&mut known);
        *snapshot = Snapshot::new(known);
    }
}
