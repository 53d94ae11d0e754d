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
/// The timeout for all queries of a snapshot together.
const SNAPSHOT_TIMEOUT: Duration = WAIT_MAX.saturating_mul(3);
/// Returning a connection to the pool closes those that have been idle for this long, because all instances
/// share the server's connection limit (100 by default).
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A connection that was used within this time gets no ping.
const PING_AFTER_IDLE: Duration = Duration::from_millis(5);
/// A connection is in steady use after this many consecutive uses, each within [`STEADY_PAUSE_MAX`] of the
/// one before.
const STEADY_USES_MIN: u32 = 16;
/// The longest gap that counts as steady use. It is shorter than server and proxy idle timeouts, and than the
/// workers' polling intervals in an idle shop.
const STEADY_PAUSE_MAX: Duration = Duration::from_millis(200);
/// The ping timeout. A firewall that has dropped a connection sends no response.
const PING_TIMEOUT: Duration = Duration::from_millis(500);
/// We assume that no firewall drops a connection that has been idle for less than this. If its ping times
/// out, the server is just busy, and a new connection would only add load.
const FIREWALL_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// The timeout for asking a server whether it accepts writes. If it expires, the pool reconnects.
const WRITABLE_CHECK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a connection marked [`Opened::is_short_lived`] may be reused.
const SHORT_LIFETIME: Duration = Duration::from_secs(1);

/// Connections to the same database.
pub(crate) struct Pool<C: Connection> {
    open: Box<dyn Fn() -> OpenFuture<C> + Send + Sync>,
    check: ReuseCheck<C>,
    primary: Arc<Primary>,
    connections_max: u32,
    /// One permit for each connection that may be checked out.
    slots: Arc<Semaphore>,
    /// A stack, with the most recently used connection last.
    idle: Mutex<Vec<IdleConnection<C>>>,
    /// Whether the database rejected a write, and no write probe has succeeded since.
    has_rejected_write: AtomicBool,
}

type OpenFuture<C> = BoxFuture<'static, sqlx::Result<Opened<C>>>;

/// How an idle connection is validated before reuse.
pub(crate) enum ReuseCheck<C> {
    /// SQLite: a connection cannot drop, but its files can be deleted.
    Files(Arc<Files>),
    /// PostgreSQL with one host: ping a connection that has been idle, unless it is in steady use.
    PingAfterPause,
    /// PostgreSQL with several hosts: before every use, this function must confirm that the server accepts
    /// writes.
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

struct IdleConnection<C> {
    connection: C,
    primary: Option<ServerId>,
    since: Instant,
    /// Set only for a connection marked [`Opened::is_short_lived`].
    expires_at: Option<Instant>,
    uses: ConsecutiveUses,
}

/// How often a connection was used again within [`STEADY_PAUSE_MAX`], since its last longer pause.
#[derive(Clone, Copy, Debug, Default)]
struct ConsecutiveUses(u32);

impl ConsecutiveUses {
    /// Counts a use after this idle time. Returns whether the connection needs a ping.
    fn record_use(&mut self, pause: Duration) -> bool {
        self.0 = if pause < STEADY_PAUSE_MAX { self.0.saturating_add(1) } else { 0 };
        pause >= PING_AFTER_IDLE && self.0 < STEADY_USES_MIN
    }
}

/// A connection checked out of a pool. Dropping it without calling `end` closes it, because its state is
/// unknown.
#[derive(Debug)]
pub struct PooledConnection<C: Connection> {
    connection: C,
    primary: Option<ServerId>,
    expires_at: Option<Instant>,
    uses: ConsecutiveUses,
    pool: Arc<Pool<C>>,
    slot: Slot,
}

impl<C: Connection> Pool<C> {
    /// Creates a pool for a SQLite file.
    pub(crate) fn for_sqlite(options: C::Options, connections_max: u32, files: Arc<Files>) -> Arc<Self>
    where
        C: 'static,
    {
        Self::new(connections_max, ReuseCheck::Files(files.clone()), Arc::default(), move || {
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
        check: ReuseCheck<C>,
        primary: Arc<Primary>,
        open: impl Fn() -> OpenFuture<C> + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            open: Box::new(open),
            check,
            primary,
            connections_max,
            slots: Arc::new(Semaphore::new(connections_max as usize)),
            idle: Mutex::default(),
            has_rejected_write: AtomicBool::new(false),
        })
    }

    /// Waits for a free slot, then reuses an idle connection or opens a new one.
    pub(crate) async fn acquire(self: &Arc<Self>) -> sqlx::Result<PooledConnection<C>> {
        let permit = timeout(WAIT_MAX, self.slots.clone().acquire_owned())
            .await
            .map_err(|_| sqlx::Error::PoolTimedOut)?
            .map_err(|_| sqlx::Error::PoolClosed)?;
        if let ReuseCheck::Files(files) = &self.check {
            files.check_if_due()?;
        }
        let has_server_session = !matches!(self.check, ReuseCheck::Files(_));
        let slot = Slot::new(permit, has_server_session);

        if let Some(IdleConnection { connection, primary, expires_at, uses, .. }) = self.take_idle().await {
            return Ok(PooledConnection { connection, primary, expires_at, uses, pool: self.clone(), slot });
        }

        let opened = match timeout(WAIT_MAX, (self.open)()).await {
            Ok(Ok(opened)) => opened,
            Ok(Err(error)) => {
                slot.release();
                return Err(error);
            }
            // The server may have begun a session, so the slot is dropped, which delays its release.
            Err(_) => return Err(sqlx::Error::PoolTimedOut),
        };
        Ok(PooledConnection {
            connection: opened.connection,
            primary: opened.primary,
            expires_at: opened.is_short_lived.then(|| Instant::now() + SHORT_LIFETIME),
            uses: ConsecutiveUses::default(),
            pool: self.clone(),
            slot,
        })
    }

    /// Returns the most recently used connection if it is still usable. Otherwise closes all idle
    /// connections, because the older ones will not be usable either.
    async fn take_idle(&self) -> Option<IdleConnection<C>> {
        let mut idle = self.idle().pop()?;
        let is_usable = idle.primary == self.primary.get()
            && idle.expires_at.is_none_or(|expires_at| Instant::now() < expires_at)
            && self.passes_check(&mut idle).await;
        if !is_usable {
            self.close_idle();
            return None;
        }
        Some(idle)
    }

    async fn passes_check(&self, idle: &mut IdleConnection<C>) -> bool {
        let idle_for = idle.since.elapsed();
        match self.check {
            ReuseCheck::Always(accepts_writes) => {
                matches!(
                    timeout(WRITABLE_CHECK_TIMEOUT, accepts_writes(&mut idle.connection)).await,
                    Ok(Ok(true))
                )
            }
            ReuseCheck::PingAfterPause => {
                let needs_ping = idle.uses.record_use(idle_for);
                if !needs_ping {
                    return true;
                }
                match timeout(PING_TIMEOUT, Box::pin(idle.connection.ping())).await {
                    Ok(result) => result.is_ok(),
                    Err(_) => idle_for < FIREWALL_TIMEOUT_MIN,
                }
            }
            // `acquire` has already checked the files.
            ReuseCheck::Files(_) => true,
        }
    }

    /// Warms up the pool: opens the missing connections, and resets the idle timers of the others.
    pub(crate) async fn fill(self: &Arc<Self>) -> sqlx::Result<()> {
        let warm_ups = (0..self.slots.available_permits()).map(async |_| {
            let pooled = self.acquire().await?;
            // Without a yield, the next future could get the same connection. Holding all of them until the
            // last one is open could block other callers.
            yield_now().await;
            pooled.end(true);
            Ok(())
        });
        join_all(warm_ups).await.into_iter().collect()
    }

    /// Waits until all connections are returned, then closes them.
    pub(crate) async fn close(&self) {
        let all_permits = self.slots.acquire_many(self.connections_max).await;
        self.slots.close();
        drop(all_permits);
        let idle = std::mem::take(&mut *self.idle());
        for IdleConnection { connection, .. } in idle {
            _ = connection.close().await;
        }
    }

    /// Whether no connection is open.
    pub(crate) fn is_empty(&self) -> bool {
        self.idle().is_empty() && self.slots.available_permits() == self.connections_max as usize
    }

    pub(crate) fn close_idle(&self) {
        self.idle().clear();
    }

    pub(crate) fn has_rejected_write(&self) -> bool {
        self.has_rejected_write.load(Relaxed)
    }

    /// Sets or clears the record of a rejected write, and returns its previous value.
    pub(crate) fn set_rejected_write(&self, has_rejected_write: bool) -> bool {
        self.has_rejected_write.swap(has_rejected_write, Relaxed)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<IdleConnection<C>>> {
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
        if !succeeded {
            idle.clear();
            return;
        }

        idle.retain(|connection| connection.since.elapsed() < IDLE_TIMEOUT);
        let Self { connection, primary, expires_at, uses, slot, .. } = self;
        idle.push(IdleConnection { connection, primary, since: Instant::now(), expires_at, uses });
        drop(idle);
        slot.release();
    }
}

/// Applies the database timeout to `work`. If the server's host disappears, neither a response nor an error
/// ever arrives.
pub async fn __in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(WAIT_MAX, work).await.map_err(|_| timed_out("the database did not respond in time"))?
}

/// Like `__in_time`, with a longer timeout, because a snapshot may read whole tables.
pub async fn __snapshot_in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(SNAPSHOT_TIMEOUT, work).await.map_err(|_| timed_out("the snapshot read timed out"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_use_ends_the_pings_and_a_pause_brings_them_back() {
        let mut uses = ConsecutiveUses::default();
        for _ in 0..2 {
            let pings = (0..100).filter(|_| uses.record_use(STEADY_PAUSE_MAX / 2)).count();
            assert_eq!(pings, STEADY_USES_MIN as usize - 1);
            assert!(uses.record_use(STEADY_PAUSE_MAX));
        }
        assert!(!uses.record_use(PING_AFTER_IDLE / 2));
    }
}
