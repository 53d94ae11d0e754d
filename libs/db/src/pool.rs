//! [`Pool`]: connections that are lent to one caller after the other.
//!
//! The pool of sqlx sends a ping for each connection that is returned, which costs a round trip for each
//! query. This pool keeps a connection whose last work succeeded, and closes all others. Decision 0026
//! compares the two.
//!
//! A server or a proxy can close a connection that is idle. So one that was idle gets a ping before it is
//! lent: after a statement that commits, the same error would be an unknown outcome. A connection in steady
//! use gets none. That would double its round trips, and a server that stops under load interrupts statements
//! in any case.
//!
//! Only connections to the current primary are lent: see `primary.rs`.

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

/// How long a caller waits for a connection, and then for its server: longer than `lock_timeout`, whose error
/// tells more.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(10);
/// A connection that was not used for so long is closed: a server allows a hundred of them, for all
/// instances.
const IDLE_MAX: Duration = Duration::from_secs(60);
/// A connection that was used within this time gets no ping.
const TRUSTED_FOR: Duration = Duration::from_millis(5);
/// A connection is in steady use after so many uses in a row, each within [`STEADY_PAUSE_MAX`] of the one
/// before.
const STEADY_AFTER: u32 = 16;
/// Shorter than the idle timeouts of servers and proxies, and than the pauses of the workers in a shop
/// without buyers.
const STEADY_PAUSE_MAX: Duration = Duration::from_millis(200);
/// How long the answer to a ping may take. A firewall that has forgotten a connection sends none.
const PING_MAX: Duration = Duration::from_millis(500);
/// No firewall forgets a connection sooner. Until then, a late answer means a busy server, which needs no
/// further connections.
const REMEMBERED_FOR: Duration = Duration::from_secs(1);
/// How long a server may take to say that it accepts writes. After that, a new connection finds out.
const CHECK_MAX: Duration = Duration::from_secs(1);
/// How long a makeshift connection is used.
const MAKESHIFT_FOR: Duration = Duration::from_secs(1);

/// Connections to the same database.
pub(crate) struct Pool<C: Connection> {
    open: Box<dyn Fn() -> Opening<C> + Send + Sync>,
    check: Check<C>,
    primary: Arc<Primary>,
    connections_max: u32,
    free: Arc<Semaphore>,
    idle: Mutex<Vec<Idle<C>>>,
    /// Whether the database has refused a write, and no trial has succeeded since.
    has_refused: AtomicBool,
}

type Opening<C> = BoxFuture<'static, sqlx::Result<Opened<C>>>;

/// How an open connection is tested before it is lent.
pub(crate) enum Check<C> {
    /// A file cannot close a connection, but it can be deleted.
    Files(Arc<Files>),
    PingAfterPause,
    /// Each time, this function must say that the server accepts writes.
    Always(fn(&mut C) -> BoxFuture<'_, sqlx::Result<bool>>),
}

/// A new connection.
pub(crate) struct Opened<C> {
    pub(crate) connection: C,
    /// Whether it must be replaced soon. A read-only session can remain one after its database accepts writes
    /// again.
    pub(crate) is_makeshift: bool,
    /// The primary when it was opened. It is lent only while that remains the same.
    pub(crate) primary: Option<ServerId>,
}

struct Idle<C> {
    connection: C,
    primary: Option<ServerId>,
    since: Instant,
    expires: Option<Instant>,
    uses: UsesInARow,
}

/// How often a connection was used again within [`STEADY_PAUSE_MAX`], since its last longer pause.
#[derive(Clone, Copy, Debug, Default)]
struct UsesInARow(u32);

impl UsesInARow {
    /// Counts a use after this pause. Returns whether it needs a ping.
    fn count(&mut self, pause: Duration) -> bool {
        self.0 = if pause < STEADY_PAUSE_MAX { self.0.saturating_add(1) } else { 0 };
        pause >= TRUSTED_FOR && self.0 < STEADY_AFTER
    }
}

/// A connection. Dropped, it is closed: what it was doing is not known.
#[derive(Debug)]
pub struct Lent<C: Connection> {
    connection: C,
    primary: Option<ServerId>,
    expires: Option<Instant>,
    uses: UsesInARow,
    pool: Arc<Pool<C>>,
    slot: Slot,
}

impl<C: Connection> Pool<C> {
    /// Creates a pool for a file.
    pub(crate) fn local(options: C::Options, connections_max: u32, files: Arc<Files>) -> Arc<Self>
    where
        C: 'static,
    {
        Self::new(connections_max, Check::Files(files.clone()), Arc::default(), move || {
            let options = options.clone();
            let files = files.clone();
            Box::pin(async move {
                files.check()?;
                Ok(Opened { connection: options.connect().await?, is_makeshift: false, primary: None })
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
            has_refused: false.into(),
        })
    }

    /// Waits for a connection that is free, or opens one.
    pub(crate) async fn lend(self: &Arc<Self>) -> sqlx::Result<Lent<C>> {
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
                let expires = opened.is_makeshift.then(|| Instant::now() + MAKESHIFT_FOR);
                (opened.connection, opened.primary, expires, UsesInARow::default())
            }
        };
        Ok(Lent { connection, primary, expires, uses, pool: self.clone(), slot })
    }

    /// Returns the connection that was used last, if it is still usable. If it is not, the older ones are not
    /// either.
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
                    Err(_) => idle_for < REMEMBERED_FOR,
                }
            }
            Check::PingAfterPause | Check::Files(_) => true,
        }
    }

    /// Uses each connection that is not lent: opens it if it is missing, and otherwise keeps it from being
    /// closed as idle.
    pub(crate) async fn fill(self: &Arc<Self>) -> sqlx::Result<()> {
        let uses = (0..self.free.available_permits()).map(async |_| {
            let lent = self.lend().await?;
            // Otherwise the next use could get the same connection. To keep all until the last is open could
            // block other callers.
            yield_now().await;
            lent.end(true);
            Ok(())
        });
        join_all(uses).await.into_iter().collect()
    }

    /// Waits for the connections that are lent, and closes all.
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

    pub(crate) fn has_refused(&self) -> bool {
        self.has_refused.load(Relaxed)
    }

    /// Returns the value before.
    pub(crate) fn set_refused(&self, has_refused: bool) -> bool {
        self.has_refused.swap(has_refused, Relaxed)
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

impl<C: Connection> Lent<C> {
    /// The connection itself.
    pub fn connection(&mut self) -> &mut C {
        &mut self.connection
    }

    /// Fails if another server has become the primary since this connection was opened. That server lacks
    /// what it writes.
    pub(crate) fn ensure_on_primary(&self) -> sqlx::Result<()> {
        if self.pool.primary.has_replaced(self.primary) { Err(out_of_date()) } else { Ok(()) }
    }

    /// Returns the connection to the pool if its work succeeded. If not, the pool closes all that are not in
    /// use: a server that restarts has closed them, too.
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

/// Limits how long `work` waits for its server. If the server's machine has disappeared, no answer and no
/// error ever comes.
pub async fn __in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(WAIT_MAX, work).await.map_err(|_| timed_out("the database did not respond in time"))?
}

/// Does the same with a longer limit, because a snapshot may read whole tables.
pub async fn __snapshot_in_time<T>(work: impl Future<Output = sqlx::Result<T>>) -> sqlx::Result<T> {
    timeout(3 * WAIT_MAX, work).await.map_err(|_| timed_out("the snapshot read timed out"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steady_use_ends_the_pings_and_a_pause_brings_them_back() {
        let mut uses = UsesInARow::default();
        for _ in 0..2 {
            let pings = (0..100).filter(|_| uses.count(STEADY_PAUSE_MAX / 2)).count();
            assert_eq!(pings, STEADY_AFTER as usize - 1);
            assert!(uses.count(STEADY_PAUSE_MAX));
        }
        assert!(!uses.count(TRUSTED_FOR / 2));
    }
}
