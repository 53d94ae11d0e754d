//! [`Partners`]: one instance's part of the check.
//!
//! Safety rests on the comparison in each call and response, because a database can be replaced at any
//! moment. The periodic comparison makes `/readyz` and the log tell the operator before a buyer notices, and
//! delivers the marks after the last sale.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use axum::http::{HeaderMap, HeaderValue};
use futures::future::{BoxFuture, join_all, ready};
use parking_lot::Mutex;
use service_core::problem::Problem;
use service_db::{Db, in_time};
use service_kit::args::ServiceArgs;
use service_kit::header_check::HeaderCheck;
use service_kit::peer::Peer;
use service_kit::service::HttpService;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::cache::Cache;
use crate::header::{HEADER, Ids};
use crate::id::{Accepted, Service};
use crate::mismatch::Mismatch;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// The limit for the passed headers, and for the queued ones. An instance has up to two partners, each with a
/// few instances. A header that finds no room comes again with the next call or health check.
const HEADERS_MAX: usize = 16;

/// The database ids that an instance knows. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Partners(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    cache: Cache,
    instance: String,
    /// Whether a write with a partner has ended since the last renewal began.
    has_unmarked_writes: AtomicBool,
    /// The headers with a renewed mark, which no request waits for.
    queue: Mutex<Vec<Ids>>,
    queued: Notify,
    /// The result of the last periodic comparison.
    mismatch: Mutex<Option<Mismatch>>,
}

impl Partners {
    /// Reads the ids in the database of `service`.
    ///
    /// # Errors
    /// They cannot be read, or `--accept-databases` is invalid.
    pub async fn open(service: Service, db: &Db, args: &ServiceArgs) -> anyhow::Result<Self> {
        let accepted = Accepted::parse_setting(&args.accept.accept_databases)?;
        Ok(Self::new(Cache::open(service, db, accepted).await?, &args.instance))
    }

    fn new(cache: Cache, instance: &str) -> Self {
        Self(Arc::new(Inner {
            cache,
            instance: instance.to_owned(),
            has_unmarked_writes: AtomicBool::new(false),
            queue: Mutex::default(),
            queued: Notify::new(),
            mismatch: Mutex::default(),
        }))
    }

    /// Adds the check to a service: it is not ready during a mismatch, and rejects requests.
    pub fn protect(&self, service: HttpService) -> HttpService {
        let service = service.ready_if("database ids", self.clone(), |partners| ready(partners.may_write()));
        service.checked_with(self.clone())
    }

    /// Compares the ids with those of the services that this one calls. Returns a task that repeats this, and
    /// renews and stores the marks.
    pub async fn watch(
        &self,
        callees: Vec<Peer>,
        shutdown: CancellationToken,
    ) -> impl Future<Output = ()> + use<> {
        self.compare_with(&callees).await;
        let partners = self.clone();
        async move {
            let compare = || async {
                partners.tick().await;
                partners.compare_with(&callees).await;
                Ok::<_, !>(())
            };
            let follow_queue = async {
                loop {
                    partners.0.queued.notified().await;
                    partners.process_queue().await;
                }
            };
            tokio::join!(
                service_kit::tasks::repeat(WATCH_INTERVAL, shutdown.clone(), compare),
                shutdown.run_until_cancelled(follow_queue),
            );
        }
    }

    /// Rereads the ids, and renews the mark after a sale or an accepted loss. The next tick retries after an
    /// error, which the readiness check `database` reports.
    async fn tick(&self) {
        let Inner { cache, has_unmarked_writes, .. } = &*self.0;
        if cache.tick().await.is_ok()
            && self.may_write().is_ok()
            && (has_unmarked_writes.swap(false, SeqCst) || cache.snapshot().known.must_follow_accepted_loss())
            && cache.renew().await.is_err()
        {
            has_unmarked_writes.store(true, SeqCst);
        }
    }

    /// Looks for the marks that the queued headers report, and stores those that they offer. After an error,
    /// the next health check queues the header again.
    async fn process_queue(&self) {
        let headers = std::mem::take(&mut *self.0.queue.lock());
        for partner in &headers {
            if self.0.cache.record_report(partner).await.is_ok() && self.may_write().is_ok() {
                _ = self.0.cache.store_renewal(partner).await;
            }
        }
    }

    async fn compare_with(&self, callees: &[Peer]) {
        join_all(callees.iter().map(Peer::identify)).await;
        let reported = Ids::last_reported(callees);
        let snapshot = self.0.cache.snapshot();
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
        compared.or_else(|| self.0.cache.snapshot().mismatch.clone()).map_or(Ok(()), Err)
    }

    /// Checks a partner's header. Only the first contact and the first write wait for the database.
    async fn meet(&self, header: &HeaderValue, is_write: bool) -> Result<(), Problem> {
        let Some(partner) = header.to_str().ok().and_then(Ids::parse) else { return Ok(()) };
        let cache = &self.0.cache;
        let problem = |error| service_db::problem(&error);

        // 1. Look for the mark that the partner has stored. Once one is confirmed, an unknown mark is usually
        //    another instance's renewal.
        let known = &cache.snapshot().known;
        let is_first_write = is_write && known.is_first_write(&partner);
        if is_first_write || !known.ids.confirmed.contains_key(&partner.service()) {
            in_time(cache.record_report(&partner)).await.map_err(problem)?;
        } else {
            cache.record_report_if_known(&partner);
        }

        // 2. Store the ids before the first write. Of two partners that race, the database stores one, so
        //    compare afterwards.
        if is_first_write {
            in_time(cache.store_for_write(Some(&partner))).await.map_err(problem)?;
        }
        let snapshot = cache.snapshot();
        snapshot.compare(&partner)?;

        // 3. This header needs no further check until the snapshot is replaced.
        let known = &snapshot.known;
        if is_write && !known.is_first_write(&partner) {
            push_if_room(&snapshot.passed, header.clone());
        }

        // 4. Leave the rest to the background.
        if known.must_reread_for(&partner) || !known.rows_for_renewal(&partner).is_empty() {
            push_if_room(&self.0.queue, partner);
            self.0.queued.notify_one();
        }
        Ok(())
    }
}

fn push_if_room<T: PartialEq>(list: &Mutex<Vec<T>>, header: T) {
    let mut list = list.lock();
    if list.len() < HEADERS_MAX && !list.contains(&header) {
        list.push(header);
    }
}

impl HeaderCheck for Partners {
    fn add_headers(&self, headers: &mut HeaderMap) {
        headers.insert(HEADER, self.0.cache.snapshot().header.clone());
    }

    fn is_from_partner(&self, headers: &HeaderMap) -> bool {
        headers.contains_key(HEADER)
    }

    fn check<'a>(&'a self, headers: &'a HeaderMap, is_write: bool) -> BoxFuture<'a, Result<(), Problem>> {
        if is_write && let Err(mismatch) = self.may_write() {
            return Box::pin(ready(Err(mismatch.into())));
        }
        match headers.get(HEADER) {
            Some(header) if !self.0.cache.snapshot().passed.lock().contains(header) => {
                Box::pin(self.meet(header, is_write))
            }
            _ => Box::pin(ready(Ok(()))),
        }
    }

    /// Adds this instance's start mark, which the partner must store before it writes.
    fn prepare_write(&self) -> BoxFuture<'_, Result<(), Problem>> {
        match self.may_write() {
            Ok(()) if !self.0.cache.snapshot().known.has_started() => Box::pin(async {
                in_time(self.0.cache.store_for_write(None)).await.map_err(|error| service_db::problem(&error))
            }),
            result => Box::pin(ready(result.map_err(Problem::from))),
        }
    }

    fn finish_write(&self) {
        self.0.has_unmarked_writes.store(true, SeqCst);
    }
}

#[cfg(test)]
mod tests;
