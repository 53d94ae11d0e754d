//! `redis` and `redis-checked`: a key in Redis that expires.
//!
//! **How it works.** `SET name value NX PX ttl` creates a key with a random value, unless the key exists.
//! Redis deletes the key after its time to live, so the lock of a crashed holder becomes free. A Lua script
//! extends the key, and another one deletes it, each only if it still has the holder's value: otherwise a
//! late holder would delete the lock of the next one. Redis has no queue for locks, so a request that waits
//! tries again after a short random pause.
//!
//! **What it guarantees.** Cheap, best-effort mutual exclusion. There is no fencing token, and the write of
//! `redis` checks nothing. `redis-checked` compares the row's version, so no seat is sold twice, even if two
//! requests hold the lock.
//!
//! **What breaks `redis`.** A holder that is paused for longer than the key lives continues to write, and a
//! seat is sold twice. Redis also replicates asynchronously, so a failover can lose a held lock. "Redlock"
//! uses five servers to survive a failover, but does not help with pauses. Use such a lock to avoid duplicate
//! work, not to protect money.
//!
//! **Source.**
//! [Redis: Distributed Locks](https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/) and
//! Martin Kleppmann,
//! [How to do distributed locking](https://martin.kleppmann.com/2016/02/08/how-to-do-distributed-locking.html)

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use kit_text::input::with_scheme;
use parking_lot::Mutex;
use rand::RngExt as _;
use redis::aio::{ConnectionManager, ConnectionManagerConfig};
use redis::{Client, RedisResult, Script};
use service_core::retries::Attempts;
use ticketing_types::Strategy;

use super::session::{CALL_TIMEOUT, ServerResult, SessionServer};

// In each script, KEYS are the lock names, ARGV[1] is the holder's random id, and ARGV[2] is the TTL in ms.

/// Sets all keys or none. A key with the same value is from an earlier attempt whose response was lost.
const LOCK_SCRIPT: &str = "
for i, key in ipairs(KEYS) do
  if not redis.call('set', key, ARGV[1], 'nx', 'px', ARGV[2]) and redis.call('get', key) ~= ARGV[1] then
    for before = 1, i - 1 do redis.call('del', KEYS[before]) end
    return false
  end
end
return true";
/// Extends the TTL of the holder's keys. Returns whether it still held all of them.
const EXTEND_SCRIPT: &str = "
local extended = 0
for _, key in ipairs(KEYS) do
  if redis.call('get', key) == ARGV[1] then extended = extended + redis.call('pexpire', key, ARGV[2]) end
end
return extended == #KEYS";
/// Deletes the holder's keys.
const UNLOCK_SCRIPT: &str = "
for _, key in ipairs(KEYS) do
  if redis.call('get', key) == ARGV[1] then redis.call('del', key) end
end
return true";
/// Attempts per call. After Redis restarts, the first only discovers the closed connection, and the next
/// reconnects.
const ATTEMPTS_MAX: u32 = 3;
/// The longest random delay between attempts to acquire a held lock.
const RETRY_DELAY_MAX: Duration = Duration::from_millis(10);

/// A client of one Redis server. All requests share one multiplexed connection.
pub(crate) struct Redis {
    client: Client,
    connection: Arc<Mutex<ConnectionManager>>,
    /// Set by an error that a new connection may fix, such as a rejected login or READONLY after a failover.
    /// The redis crate keeps returning these errors without reconnecting.
    needs_reconnect: AtomicBool,
    ttl: Duration,
}

impl Redis {
    /// Creates a client that connects on first use.
    pub(crate) fn new(url: &str, ttl: Duration) -> RedisResult<Self> {
        let client = Client::open(with_scheme("redis", url))?;
        let connection = Arc::new(Mutex::new(connect_lazily(&client)?));
        Ok(Self { client, connection, needs_reconnect: AtomicBool::new(false), ttl })
    }

    /// Runs one of the Lua scripts on the keys `names`, and returns its result.
    async fn run_script(&self, script: &str, holder_id: &str, names: &[String]) -> ServerResult<bool> {
        let mut connection = self.connection.lock().clone();
        let script = Script::new(script);
        let mut invocation = script.prepare_invoke();
        invocation.key(names).arg(holder_id).arg(self.ttl.as_millis() as u64);

        let mut attempts = Attempts::few(ATTEMPTS_MAX);
        loop {
            let error = match invocation.invoke_async(&mut connection).await {
                Ok(succeeded) => return Ok(succeeded),
                Err(error) => error,
            };
            let is_disconnected = error.is_io_error() && !error.is_timeout();
            if is_disconnected && attempts.again().await {
                continue;
            }
            if !error.is_io_error() {
                self.needs_reconnect.store(true, Relaxed);
            }
            return Err(error.to_string());
        }
    }
}

fn connect_lazily(client: &Client) -> RedisResult<ConnectionManager> {
    let config = ConnectionManagerConfig::new()
        .set_number_of_retries(1)
        // This includes TLS and the login.
        .set_connection_timeout(Some(CALL_TIMEOUT))
        .set_response_timeout(Some(CALL_TIMEOUT));
    ConnectionManager::new_lazy_with_config(client.clone(), config)
}

/// Tests a connection by running the lock script with no keys. Unlike PING, this needs no ACL permission
/// beyond those for locking.
async fn probe(mut connection: ConnectionManager) -> RedisResult<()> {
    Script::new(LOCK_SCRIPT).invoke_async(&mut connection).await
}

impl std::fmt::Debug for Redis {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Redis").finish_non_exhaustive()
    }
}

impl SessionServer for Redis {
    const STRATEGY: Strategy = Strategy::Redis;
    const HAS_QUEUE: bool = false;

    fn ttl(&self) -> Duration {
        self.ttl
    }

    fn needs_reconnect(&self) -> bool {
        self.needs_reconnect.load(Relaxed)
    }

    /// Replaces the connection at once if Redis has returned an error. After an I/O error or a timeout,
    /// probes both the old connection and a new one, and keeps whichever responds first. If Redis pauses
    /// for longer than [`CALL_TIMEOUT`], the old connection's probe fails, so the new one can win.
    ///
    /// The old one is preferred, because a single connection keeps each unlock behind its lock request. On a
    /// new one, the unlock can overtake a timed-out lock request, whose key then remains until it expires.
    fn reconnect(&self) {
        let Ok(new_connection) = connect_lazily(&self.client) else { return };
        if self.needs_reconnect.swap(false, Relaxed) {
            *self.connection.lock() = new_connection;
            return;
        }

        let connection = self.connection.clone();
        let old_connection = connection.lock().clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                Ok(()) = probe(old_connection) => {}
                Ok(()) = probe(new_connection.clone()) => *connection.lock() = new_connection,
                else => {}
            }
        });
    }

    /// Redis has no sessions, so the id is just the random value to store in the keys.
    async fn open(&self) -> ServerResult<String> {
        Ok(format!("{:032x}", rand::random::<u128>()))
    }

    async fn keep_alive(&self, holder_id: &str, held: &[String]) -> ServerResult<bool> {
        self.run_script(EXTEND_SCRIPT, holder_id, held).await
    }

    async fn lock(&self, holder_id: &str, names: &[String]) -> ServerResult<Option<u64>> {
        while !self.run_script(LOCK_SCRIPT, holder_id, names).await? {
            let delay = rand::rng().random_range(Duration::ZERO..RETRY_DELAY_MAX);
            tokio::time::sleep(delay).await;
        }
        Ok(None)
    }

    async fn unlock(&self, holder_id: &str, names: &[String]) -> ServerResult<()> {
        self.run_script(UNLOCK_SCRIPT, holder_id, names).await.map(|_| ())
    }

    async fn end(&self, holder_id: &str, names: &[String]) -> ServerResult<()> {
        self.unlock(holder_id, names).await
    }
}
