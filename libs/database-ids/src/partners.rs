//! [`Partners`]: one instance's part of the check.
//!
//! Safety rests on the comparison in each call and response, because a database can be replaced at any
//! moment. The periodic comparison makes `/readyz` and the log tell the operator before a buyer notices.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::http::{HeaderMap, HeaderValue};
use futures::future::{BoxFuture, join_all, ready};
use parking_lot::Mutex;
use service_db::{Db, in_time};
use service_kit::{HeaderCheck, HttpService, Peer, Problem, ServiceArgs};
use tokio_util::sync::CancellationToken;

use crate::header::{HEADER, Ids};
use crate::id::{Accepted, Service};
use crate::known::Known;
use crate::mismatch::Mismatch;
use crate::store;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// An instance has up to two partners, and their instances soon send the same header.
const PASSED_HEADERS_MAX: usize = 8;

/// The database ids that an instance knows. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Partners(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    db: Db,
    instance: String,
    snapshot: Mutex<Arc<Snapshot>>,
    /// Held while the snapshot is replaced. So a slow read cannot undo a later one, and a burst of first
    /// requests writes only once.
    updating: tokio::sync::Mutex<()>,
    /// The result of the last periodic comparison.
    mismatch: Mutex<Option<Mismatch>>,
}

/// [`Known`], and what each sale needs of it.
#[derive(Debug)]
struct Snapshot {
    known: Known,
    header: HeaderValue,
    mismatch: Option<Mismatch>,
    /// The partners' headers that match and have nothing new. They need no parsing.
    passed: Mutex<Vec<HeaderValue>>,
}

impl Snapshot {
    fn new(known: Known) -> Arc<Self> {
        let header = known.ids.to_string().try_into().expect("ids are ASCII");
        Arc::new(Self { header, mismatch: known.mismatch(), passed: Mutex::default(), known })
    }
}

impl Partners {
    /// Reads the ids in the database of `service`.
    ///
    /// # Errors
    /// They cannot be read, or `--accept-databases` is invalid.
    pub async fn open(service: Service, db: &Db, args: &ServiceArgs) -> anyhow::Result<Self> {
        let accepted = Accepted::parse_setting(&args.accept.accept_databases)?;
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
        Ok(Self(Arc::new(Inner {
            db: db.clone(),
            instance: args.instance.clone(),
            snapshot: Mutex::new(Snapshot::new(known)),
            updating: tokio::sync::Mutex::default(),
            mismatch: Mutex::default(),
        })))
    }

    /// Adds the check to a service: it is not ready during a mismatch, and rejects requests.
    pub fn protect(&self, service: HttpService) -> HttpService {
        let service = service.ready_if("database ids", self.clone(), |partners| ready(partners.may_write()));
        service.checked_with(self.clone())
    }

    /// Compares the ids with those of the services that this one calls. Returns a task that repeats this.
    pub async fn watch(
        &self,
        callees: Vec<Peer>,
        shutdown: CancellationToken,
    ) -> impl Future<Output = ()> + use<> {
        self.compare_with(&callees).await;
        let partners = self.clone();
        async move {
            let compare = || async {
                let updating = partners.0.updating.lock().await;
                // Another instance may have stored an id. If the read fails, the check `database` says so.
                _ = partners.reread().await;
                drop(updating);
                partners.compare_with(&callees).await;
                Ok::<_, std::convert::Infallible>(())
            };
            service_kit::repeat(WATCH_INTERVAL, shutdown, compare).await;
        }
    }

    async fn compare_with(&self, callees: &[Peer]) {
        join_all(callees.iter().map(Peer::identify)).await;
        let reported = Ids::last_reported(callees);
        let snapshot = self.snapshot();
        let mismatch = if snapshot.known.is_replaced {
            snapshot.mismatch.clone()
        } else {
            Mismatch::between(&Vec::from_iter(reported.iter().chain([&snapshot.known.ids])))
        };

        let previous = std::mem::replace(&mut *self.0.mismatch.lock(), mismatch.clone());
        let instance = self.0.instance.as_str();
        match mismatch {
            _ if mismatch == previous => {}
            Some(reason) => {
                tracing::error!(service.instance = instance, %reason, "the databases do not match")
            }
            None => tracing::warn!(service.instance = instance, "the databases match again"),
        }
    }

    fn may_write(&self) -> Result<(), Mismatch> {
        let compared = self.0.mismatch.lock().clone();
        compared.or_else(|| self.snapshot().mismatch.clone()).map_or(Ok(()), Err)
    }

    /// Checks a partner's header. Before a write, it also stores the ids that are new.
    async fn meet(&self, header: &HeaderValue, is_write: bool) -> Result<(), Problem> {
        let Some(partner) = &header.to_str().ok().and_then(Ids::parse) else { return Ok(()) };
        let compare = |snapshot: &Snapshot| match Mismatch::between(&[&snapshot.known.ids, partner]) {
            Some(mismatch) => Err(mismatch),
            None => snapshot.mismatch.clone().map_or(Ok(()), Err),
        };

        // 1. Compare the ids.
        in_time(self.look_for_start(partner)).await.map_err(|error| service_db::problem(&error))?;
        let snapshot = self.snapshot();
        compare(&snapshot)?;
        if !is_write {
            return Ok(());
        }

        // 2. If all are stored, this header needs no further check until the snapshot is replaced.
        if snapshot.known.additions(Some(partner)).is_empty() {
            let mut passed = snapshot.passed.lock();
            if passed.len() < PASSED_HEADERS_MAX && snapshot.known.missing_start(partner).is_none() {
                passed.push(header.clone());
            }
            return Ok(());
        }

        // 3. Store them. Of two partners that race, the database stores one, so compare again.
        in_time(self.store(Some(partner))).await.map_err(|error| service_db::problem(&error))?;
        Ok(compare(&self.snapshot())?)
    }

    /// Records whether this database lacks the start that `partner` remembers. The record stays while that
    /// partner is silent.
    async fn look_for_start(&self, partner: &Ids) -> sqlx::Result<()> {
        let is_recorded =
            |known: &Known| known.missing_start(partner) == known.ids.lost.get(&partner.service()).copied();
        if is_recorded(&self.snapshot().known) {
            return Ok(());
        }

        let _updating = self.0.updating.lock().await;
        if is_recorded(&self.snapshot().known) {
            return Ok(());
        }
        self.reread().await?;
        self.change(|known| match known.missing_start(partner) {
            Some(start) => _ = known.ids.lost.insert(partner.service(), start),
            None => _ = known.ids.lost.remove(&partner.service()),
        });
        Ok(())
    }

    /// Stores this instance's start and the ids of `partner`, unless another request has done so.
    async fn store(&self, partner: Option<&Ids>) -> sqlx::Result<()> {
        let _updating = self.0.updating.lock().await;
        let snapshot = self.snapshot();
        let additions = snapshot.known.additions(partner);
        let is_mismatched = |partner| Mismatch::between(&[&snapshot.known.ids, partner]).is_some();
        if additions.is_empty() || partner.is_some_and(is_mismatched) {
            return Ok(());
        }

        store::add(&self.0.db, &additions).await?;
        self.change(|known| known.instance_start = additions.own_start.or(known.instance_start));
        self.reread().await
    }

    /// The caller must hold `updating`.
    async fn reread(&self) -> sqlx::Result<()> {
        match store::read(&self.0.db).await {
            Ok(rows) => self.change(|known| known.update(&rows)),
            // New connections are rejected, but the open ones could still write to the other database.
            Err(_) if self.0.db.is_replaced() => self.change(|known| known.is_replaced = true),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The caller must hold `updating`.
    fn change(&self, change: impl FnOnce(&mut Known)) {
        let mut known = self.snapshot().known.clone();
        change(&mut known);
        *self.0.snapshot.lock() = Snapshot::new(known);
    }

    fn snapshot(&self) -> Arc<Snapshot> {
        self.0.snapshot.lock().clone()
    }
}

impl HeaderCheck for Partners {
    fn add_headers(&self, headers: &mut HeaderMap) {
        headers.insert(HEADER, self.snapshot().header.clone());
    }

    fn check<'a>(&'a self, headers: &'a HeaderMap, is_write: bool) -> BoxFuture<'a, Result<(), Problem>> {
        if is_write && let Err(mismatch) = self.may_write() {
            return Box::pin(ready(Err(mismatch.into())));
        }
        match headers.get(HEADER) {
            Some(header) if !self.snapshot().passed.lock().contains(header) => {
                Box::pin(self.meet(header, is_write))
            }
            _ => Box::pin(ready(Ok(()))),
        }
    }

    /// Adds this instance's start, which the partner must store before it writes.
    fn prepare_write(&self) -> BoxFuture<'_, Result<(), Problem>> {
        match self.may_write() {
            Ok(()) if !self.snapshot().known.has_started() => Box::pin(async {
                in_time(self.store(None)).await.map_err(|error| service_db::problem(&error))
            }),
            result => Box::pin(ready(result.map_err(Problem::from))),
        }
    }
}
