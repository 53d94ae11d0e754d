//! [`Pool`]: a connection pool that avoids a ping per query.
//!
//! sqlx's pool pings every returned connection, which adds a round trip to each query. This pool keeps a
//! connection if its last operation succeeded, and closes it otherwise. Decision 0026 compares the two.
//!
//! A server or proxy can close an idle connection, so the pool pings it before reuse. Otherwise the error
//! could surface during an autocommit statement, as an unknown outcome. A connection in steady use is not
//! pinged: that would double its round trips, and a server that stops under load interrupts statements
//! anyway.
//!
//! Only connections to the current primary are reused: see `primary.rs`.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};

use futures::future::{BoxFuture, join_all};
use parking_lot::{Mutex, MutexGuard};
use sqlx::{ConnectOptions as _, Connection};
use tokio::{sync::Semaphore, task::yield_now, time::timeout};

use crate::{
    errors::{out_of_date, timed_out},
    primary::{Primary, ServerId},
    slot::Slot,
    sqlite::files::Files,
};

/// The timeout for acquiring a connection, and again for the server's response. It exceeds `lock_timeout`,
/// whose error is more informative.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);
/// Idle connections are closed after this long, because all instances share the server's default limit of
/// 100.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// A connection that was used within this time gets no ping.
const TRUSTED_FOR: Duration = Duration::from_millis(5);
/// A connection is in steady use after this many consecutive uses, each within [`STEADY_PAUSE_MAX`] of the
/// one before.
const STEADY_AFTER: u32 = 16;
/// The longest gap that counts as steady use. It is shorter than server and proxy idle timeouts, and than the
/// workers' polling intervals in an idle shop.
const STEADY_PAUSE_MAX: Duration = Duration::from_millis(200);
/// The ping timeout. A firewall that has dropped a connection sends no response.
const PING_MAX: Duration = Duration::from_millis(500);
/// No firewall drops a connection that has been idle for less than this. If its ping times out, the server is
/// just busy, and a new connection would only add load.
const FIREWALL_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The timeout for asking a server whether it accepts writes. If it expires, the pool reconnects.
const CHECK_MAX: Duration = Duration::from_secs(1);
/// How long a connection marked [`Opened::is_short_lived`] may be reused.
const SHORT_LIFETIME: Duration = Duration::from_secs(1);

/// Connections to the same database.
pub(crate) struct Pool<C: Connection> {
    open: Box<dyn Fn() -> Opening<C> + Send + Sync>,
    check: Check<C>,
    primary: Arc<Primary>,
    connections_max: u32,
    free: Arc<Semaphore>,
    idle: Mutex<Vec<Idle<C>>>,
    /// Whether the database rejected a write, and no write probe has succeeded since.
    has_rejected_write: AtomicBool,
}

type Opening<C> = BoxFuture<'static, sqlx::Result<Opened<C>>>;

/// How an idle connection is validated before reuse.
pub(crate) enum Check<C> {
    /// SQLite: a connection cannot drop, but its files can be deleted.
    Files(Arc<Files>),
    PingAfterPause,
    /// Before every use, this function must confirm that the server accepts writes.
    Always(fn(&mut C) -> BoxFuture<'_, sqlx::Result<bool>>),
}

/// A new connection.
pub(crate) struct Opened<C> {
    pub(crate) connection: C,
    /// Whether it must be replaced soon. A read-only session can stay read-only after its database accepts
    /// writes again.
    pub(crate) is_short_lived: bool,
    /// The primary when the connection was opened. It is not reused once the primary changes.
    pub(crate) primary: Option<ServerId>,
}

struct Idle<C> {
    connection: C,
    primary: Option<ServerId>,
    since: Instant,
    expires: Option<Instant>,
    uses: ConsecutiveUses,
}

/// How often a connection was used again within [`STEADY_PAUSE_MAX`], since its last longer pause.
#[derive(Clone, Copy, Debug, Default)]
struct ConsecutiveUses(u32);

impl ConsecutiveUses {
    /// Counts a use after this idle time. Returns whether the connection needs a ping.
    fn count(&mut self, pause: Duration) -> bool {
        self.0 = if pause < STEADY_PAUSE_MAX { self.0.saturating_add(1) } else { 0 };
        pause >= TRUSTED_FOR && self.0 < STEADY_AFTER
    }
}

/// A connection checked out of a pool. Dropping it without calling `end` closes it, because its state is
/// unknown.
#[derive(Debug)]
pub struct PooledConnection<C: Connection> {
    connection: C,
    primary: Option<ServerId>,
    expires: Option<Instant>,
    uses: ConsecutiveUses,
    pool: Arc<Pool<C>>,
    slot: Slot,
}

impl<C: Connection> Pool<C> {
    /// Creates a pool for a SQLite file.
    pub(crate) fn local(options: C::Options, connections_max: u32, files: Arc<Files>) -> Arc<Self>
    where
        C: 'static,
    {
        Self::new(connections_max, Check::Files(files.clone()), Arc::default(), move || {
            let options = options.clone();
            let files = files.clone();
            Box::pin(async move {
                files.check()?;
                Ok(Opened { connection: options.connect().await?, is_short_lived: false, primary: None })
            })
        })
    }

    pub(crate) fn new(
        connections_max: u32,
        check: Check<C>,
        primary: Arc<Primary>,
        open: impl Fn() -> Opening<C> + Send + Sync + 'static,
    ) -> Arc<Self> {
        let open = Box::new(open);
        let free = Arc::new(Semaphore::new(connections_max as usize));
        Arc::new(Self {
            open,
            check,
            primary,
            connections_max,
            free,
            idle: Mutex::default(),
            has_rejected_write: false.into(),
        })
    }

    /// Waits for a free slot, then reuses an idle connection or opens a new one.
    pub(crate) async fn acquire(self: &Arc<Self>) -> sqlx::Result<PooledConnection<C>> {
        let permit = timeout(WAIT_MAX, self.free.clone().acquire_owned()).await;
        let permit = permit.map_err(|_| sqlx::Error::PoolTimedOut)?.map_err(|_| sqlx::Error::PoolClosed)?;
        if let Check::Files(files) = &self.check {
            files.check_if_due()?;
        }
        let is_on_server = !matches!(self.check, Check::Files(_));
        let slot = Slot::new(permit, is_on_server);
        let (connection, primary, expires, uses) = match self.take_idle().await {
            Some(Idle { connection, primary, expires, uses, .. }) => (connection, primary, expires, uses),
            None => {
                let opened = match timeout(WAIT_MAX, (self.open)()).await {
                    Ok(Ok(opened)) => opened,
                    Ok(Err(refused)) => {
                        slot.free();
                        return Err(refused);
                    }
                    Err(_) => return Err(sqlx::Error::PoolTimedOut),
                };
                let expires = opened.is_short_lived.then(|| Instant::now() + SHORT_LIFETIME);
                (opened.connection, opened.primary, expires, ConsecutiveUses::default())
            }
        };
        Ok(PooledConnection { connection, primary, expires, uses, pool: self.clone(), slot })
    }

    /// Returns the most recently used connection if it is still usable. Otherwise closes all idle
    /// connections, because the older ones will not be usable either.
    async fn take_idle(&self) -> Option<Idle<C>> {
        let mut idle = self.idle().pop()?;
        let is_usable = idle.primary == self.primary.get()
            && idle.expires.is_none_or(|expires| Instant::now() < expires)
            && self.passes_check(&mut idle).await;
        if !is_usable {
            self.close_idle();
        }
        is_usable.then_some(idle)
    }

    async fn passes_check(&self, idle: &mut Idle<C>) -> bool {
        let idle_for = idle.since.elapsed();
        match self.check {
            Check::Always(accepts_writes) => {
                matches!(timeout(CHECK_MAX, accepts_writes(&mut idle.connection)).await, Ok(Ok(true)))
            }
            Check::PingAfterPause if idle.uses.count(idle_for) => {
                match timeout(PING_MAX, Box::pin(idle.connection.ping())).await {
                    Ok(answer) => answer.is_ok(),
                    Err(_) => idle_for < FIREWALL_TIMEOUT_MIN,
                }
            }
            Check::PingAfterPause | Check::Files(_) => true,
        }
    }

    /// Warms up the pool: opens the missing connections, and resets the idle timers of the others.
    pub(crate) async fn fill(self: &Arc<Self>) -> sqlx::Result<()> {
        let uses = (0..self.free.available_permits()).map(async |_| {
            let pooled = self.acquire().await?;
            // Without a yield, the next future could get the same connection. Holding all of them until the
            // last one is open could block other callers.
            yield_now().await;
            pooled.end(true);
            Ok(())
        });
        join_all(uses).await.into_iter().collect()
    }

    /// Waits until all connections are returned, then closes them.
    pub(crate) async fn close(&self) {
        let all = self.free.acquire_many(self.connections_max).await;
        self.free.close();
        drop(all);
        let idle = std::mem::take(&mut *self.idle());
        for Idle { connection, .. } in idle {
            _ = connection.close().await;
        }
    }

    /// Whether no connection is open.
    pub(crate) fn is_empty(&self) -> bool {
        self.idle().is_empty() && self.free.available_permits() == self.connections_max as usize
    }

    pub(crate) fn close_idle(&self) {
        self.idle().clear();
    }

    pub(crate) fn has_rejected_write(&self) -> bool {
        self.has_rejected_write.load(Relaxed)
    }

    /// Returns the previous value.
    pub(crate) fn set_rejected_write(&self, has_rejected_write: bool) -> bool {
        self.has_rejected_write.swap(has_rejected_write, Relaxed)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Idle<C>>> {
        self.idle.lock()
    }
}

impl<C: Connection> fmt::Debug for Pool<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").field("connections_max", &self.connections_max).finish_non_exhaustive()
    }
}

impl<C: Connection> PooledConnection<C> {
    /// Returns the underlying connection.
    pub fn connection(&mut self) -> &mut C {
        &mut self.connection
    }

    /// Fails if another server has become the primary since this connection was opened. The new primary would
    /// not have this connection's writes.
    pub(crate) fn ensure_on_primary(&self) -> sqlx::Result<()> {
        if self.pool.primary.has_replaced(self.primary) { Err(out_of_date()) } else { Ok(()) }
    }

    /// Returns the connection to the pool if its operation succeeded. Otherwise closes it and all idle
    /// connections, because a server restart would have broken those too.
    pub fn end(self, succeeded: bool) {
        let mut idle = self.pool.idle();
        idle.retain(|idle| succeeded && idle.since.elapsed() < IDLE_MAX);
        if succeeded {
            let Self { connection, primary, expires, uses, slot, .. } = self;
            idle.push(Idle { connection, primary, since: Instant::now(), expires, uses });
            drop(idle);
            slot.free();
        }
    }
}

/// Applies the database timeout to `work`. If the server's host disappears, neither a response nor an error
/// ever arrives.
pub async fn __in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(WAIT_MAX, work).await.map_err(|_| timed_out("the database did not respond in time"))?
}

/// Like `__in_time`, with a longer timeout, because a snapshot may read whole tables.
pub async fn __snapshot_in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(3 * WAIT_MAX, work).await.map_err(|_| timed_out("the snapshot read timed out"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_use_ends_the_pings_and_a_pause_brings_them_back() {
        let mut uses = ConsecutiveUses::default();
        for _ in 0..2 {
            let pings = (0..100).filter(|_| uses.count(STEADY_PAUSE_MAX / 2)).count();
            assert_eq!(pings, STEADY_AFTER as usize - 1);
            assert!(uses.count(STEADY_PAUSE_MAX));
        }
        assert!(!uses.count(TRUSTED_FOR / 2));
    }
}
