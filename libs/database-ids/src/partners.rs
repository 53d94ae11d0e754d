//! [`Partners`]: one instance's part of the check.
//!
//! Safety rests on the comparison in each call and response, because a database can be replaced at any
//! moment. The periodic comparison makes `/readyz` and the log tell the operator before a buyer notices.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::http::{HeaderMap, HeaderValue};
use futures::future::{BoxFuture, join_all, ready};
use parking_lot::Mutex;
use service_db::{Db, with_reader, with_writer};
use service_kit::peer::CallCheck;
use service_kit::service::RequestCheck;
use service_kit::{HttpService, Peer, Problem, ServiceArgs};
use tokio_util::sync::CancellationToken;

use crate::ids::{HEADER, Ids, Mismatch, last_reported, service_of};

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Stores a partner's id, unless another request or instance has stored one since `$3` was read.
const REMEMBER: &str = "insert into database_id (service, id) values ($1, $2)
    on conflict (service) do update set id = excluded.id where database_id.id = $3";

/// The database ids that an instance knows. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Partners(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    db: Db,
    service: &'static str,
    instance: String,
    /// The ids of `--accept-databases`.
    accepted: Vec<String>,
    known: Mutex<Arc<Known>>,
    /// The result of the last periodic comparison.
    mismatch: Mutex<Option<Mismatch>>,
}

/// The table `database_id`, as last read.
#[derive(Debug)]
struct Known {
    by_service: BTreeMap<String, String>,
    ids: Ids,
    header: HeaderValue,
}

impl Partners {
    /// Reads the ids in the database of `service`.
    ///
    /// # Errors
    /// They cannot be read.
    pub async fn open(service: &'static str, db: &Db, args: &ServiceArgs) -> anyhow::Result<Self> {
        let accepted: Vec<_> = args.accept.accept_databases.iter().map(|id| id.trim().to_owned()).collect();
        let known = Known::read(db, service, &accepted).await.context("cannot read the database's id")?;
        // Calls carry the cached id, so it must stay that of the database in use.
        db.pin(format!("select id from database_id where service = '{service}'"), known.ids.own.clone());
        Ok(Self(Arc::new(Inner {
            db: db.clone(),
            service,
            instance: args.instance.clone(),
            accepted,
            known: Mutex::new(known),
            mismatch: Mutex::default(),
        })))
    }

    /// Adds the check to a service: it is not ready during a mismatch, and rejects requests.
    pub fn protect(&self, service: HttpService) -> HttpService {
        let service =
            service.ready_if("database ids", self.clone(), |partners| ready(partners.last_comparison()));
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
                // Another instance may have stored an id. If the read fails, the check `database` says so.
                _ = partners.reload().await;
                partners.compare_with(&callees).await;
                Ok::<_, std::convert::Infallible>(())
            };
            service_kit::repeat(WATCH_INTERVAL, shutdown, compare).await;
        }
    }

    async fn compare_with(&self, callees: &[Peer]) {
        join_all(callees.iter().map(Peer::identify)).await;
        let mut instances = Vec::from_iter(last_reported(callees));
        instances.push(self.known().ids.clone());

        let mismatch = Mismatch::between(&instances);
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

    /// Checks a partner's ids. Before a write, it also stores the partner's id, if that is new.
    async fn meet(&self, headers: &HeaderMap, is_write: bool) -> Result<(), Problem> {
        let Some(theirs) = &Ids::from_headers(headers) else { return Ok(()) };
        let service = service_of(&theirs.own);
        let known = self.known();
        if let Some(mismatch) = Mismatch::between(&[&known.ids, theirs]) {
            return Err(mismatch.into());
        }
        let stored = known.by_service.get(service).map(String::as_str);
        if !is_write || stored == Some(&theirs.own) {
            return Ok(());
        }

        // Boxed, because only the first sale gets here.
        let remember = Box::pin(async {
            with_writer!(self.0.db, c => {
                sqlx::query(REMEMBER).bind(service).bind(&theirs.own).bind(stored).execute(c).await.map(drop)
            })?;
            self.reload().await
        });
        let known = remember.await.map_err(|error| service_db::problem(&error))?;
        // Of two partners that race, the database has stored one.
        Mismatch::between(&[&known.ids, theirs]).map_or(Ok(()), |mismatch| Err(mismatch.into()))
    }

    async fn reload(&self) -> sqlx::Result<Arc<Known>> {
        let known = Known::read(&self.0.db, self.0.service, &self.0.accepted).await?;
        *self.0.known.lock() = known.clone();
        Ok(known)
    }

    fn known(&self) -> Arc<Known> {
        self.0.known.lock().clone()
    }

    fn last_comparison(&self) -> Result<(), Mismatch> {
        self.0.mismatch.lock().clone().map_or(Ok(()), Err)
    }
}

impl CallCheck for Partners {
    fn add_headers(&self, request: &mut HeaderMap) {
        request.insert(HEADER, self.known().header.clone());
    }

    fn check<'a>(&'a self, response: &'a HeaderMap, is_write: bool) -> BoxFuture<'a, Result<(), Problem>> {
        Box::pin(self.meet(response, is_write))
    }
}

impl RequestCheck for Partners {
    /// Rejects a request from a mismatched caller, and every write while the callees do not match.
    fn check<'a>(&'a self, request: &'a HeaderMap, is_write: bool) -> BoxFuture<'a, Result<(), Problem>> {
        match self.last_comparison() {
            Err(mismatch) if is_write => Box::pin(ready(Err(mismatch.into()))),
            _ => CallCheck::check(self, request, is_write),
        }
    }

    fn add_headers(&self, response: &mut HeaderMap) {
        CallCheck::add_headers(self, response);
    }
}

impl Known {
    async fn read(db: &Db, service: &str, accepted: &[String]) -> sqlx::Result<Arc<Self>> {
        let rows: Vec<(String, String)> =
            with_reader!(db, c => sqlx::query_as("select service, id from database_id").fetch_all(c).await)?;
        let mut by_service = BTreeMap::from_iter(rows);
        let own = by_service.remove(service).ok_or(sqlx::Error::RowNotFound)?;

        // An accepted id only adds an alternative to a stored one, so a mistyped one changes nothing.
        let alternatives = accepted.iter().filter(|id| by_service.contains_key(service_of(id)));
        let ids = Ids { own, partners: by_service.values().chain(alternatives).cloned().collect() };
        let header = ids.to_string().try_into().map_err(|error| sqlx::Error::Decode(Box::new(error)))?;
        Ok(Arc::new(Self { by_service, ids, header }))
    }
}
