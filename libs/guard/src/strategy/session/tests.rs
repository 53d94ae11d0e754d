//! Tests [`SessionPool`] against a fake server that records its calls. Tokio's clock is paused.

use std::sync::atomic::{AtomicBool, AtomicUsize};

use super::*;

/// Session deadlines follow the real clock, so advancing the paused one by this TTL expires no session.
const TTL: Duration = Duration::from_secs(3_600);

/// Numbers its sessions from 0. Tests set its flags to inject failures.
#[derive(Debug, Default)]
struct FakeServer {
    sessions_opened: AtomicUsize,
    ended_sessions: Mutex<Vec<String>>,
    /// The lock names in each keep-alive.
    keep_alives: Mutex<Vec<Vec<String>>>,
    retried_calls: AtomicUsize,
    reconnects: AtomicUsize,
    /// Makes keep-alives report that the session has ended.
    has_lost_sessions: AtomicBool,
    /// Makes lock requests wait forever.
    is_lock_taken: AtomicBool,
    should_fail_unlock: AtomicBool,
}

impl SessionServer for FakeServer {
    const STRATEGY: Strategy = Strategy::Etcd;
    const HAS_QUEUE: bool = true;

    fn ttl(&self) -> Duration {
        TTL
    }

    fn retried_calls(&self) -> usize {
        self.retried_calls.load(Relaxed)
    }

    fn reconnect(&self) {
        self.reconnects.fetch_add(1, Relaxed);
    }

    async fn open(&self) -> ServerResult<String> {
        Ok(self.sessions_opened.fetch_add(1, Relaxed).to_string())
    }

    async fn keep_alive(&self, _: &str, held: &[String]) -> ServerResult<bool> {
        self.keep_alives.lock().push(held.to_vec());
        Ok(!self.has_lost_sessions.load(Relaxed))
    }

    async fn lock(&self, _: &str, _: &[String]) -> ServerResult<Option<u64>> {
        if self.is_lock_taken.load(Relaxed) {
            std::future::pending::<()>().await;
        }
        Ok(None)
    }

    async fn unlock(&self, _: &str, _: &[String]) -> ServerResult<()> {
        if self.should_fail_unlock.load(Relaxed) { Err("no response".to_owned()) } else { Ok(()) }
    }

    async fn end(&self, session: &str, _: &[String]) -> ServerResult<()> {
        self.ended_sessions.lock().push(session.to_owned());
        Ok(())
    }
}

async fn lock(pool: &Arc<SessionPool<FakeServer>>) -> Result<Box<dyn HeldLock>, GuardError> {
    pool.lock(&["a".to_owned()], Duration::from_secs(1)).await
}

/// Advances time by just over one TTL, and returns the keep-alives sent meanwhile.
async fn keep_alives_in_one_ttl(server: &FakeServer) -> Vec<Vec<String>> {
    sleep(TTL + Duration::from_secs(1)).await;
    std::mem::take(&mut server.keep_alives.lock())
}

#[test]
fn a_waiting_request_notices_a_silent_server_within_3_seconds() {
    assert!(CHECK_INTERVAL + CALL_TIMEOUT < Duration::from_secs(3));
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_kept_alive_until_its_release_except_during_a_pause() {
    let pool = SessionPool::new(FakeServer::default());
    let held = lock(&pool).await.unwrap();

    // A holder sends four keep-alives per TTL.
    assert_eq!(keep_alives_in_one_ttl(&pool.server).await, [["a"]; 4]);

    let pause = held.pause_keep_alive();
    assert_eq!(keep_alives_in_one_ttl(&pool.server).await.len(), 0);

    drop(pause);
    assert_eq!(keep_alives_in_one_ttl(&pool.server).await, [["a"]; 4]);
    assert!(!held.is_lost());

    held.release().await;
    assert_eq!(keep_alives_in_one_ttl(&pool.server).await.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_lost_when_the_server_says_that_its_session_has_ended() {
    let pool = SessionPool::new(FakeServer::default());
    let held = lock(&pool).await.unwrap();

    pool.server.has_lost_sessions.store(true, Relaxed);
    assert_eq!(keep_alives_in_one_ttl(&pool.server).await.len(), 1);
    assert!(held.is_lost());
}

#[tokio::test(start_paused = true)]
async fn an_idle_session_is_used_again_only_while_it_has_half_of_its_time_left() {
    let pool = SessionPool::new(FakeServer::default());
    for _ in 0..2 {
        lock(&pool).await.unwrap().release().await;
    }
    assert_eq!(pool.server.sessions_opened.load(Relaxed), 1);

    pool.idle.lock()[0].set_alive_until(Instant::now() + TTL / 3);
    lock(&pool).await.unwrap().release().await;
    assert_eq!(pool.server.sessions_opened.load(Relaxed), 2);
}

/// If such a session were reused, a delayed call could acquire or release a lock on the next request's
/// behalf.
#[tokio::test(start_paused = true)]
async fn a_session_is_ended_after_a_repeated_call_a_failed_release_or_a_wait_without_a_grant() {
    let pool = SessionPool::new(FakeServer::default());
    let server = &pool.server;

    // Session 0: a call is retried while the lock is held.
    let held = lock(&pool).await.unwrap();
    server.retried_calls.fetch_add(1, Relaxed);
    held.release().await;
    assert_eq!(*server.ended_sessions.lock(), ["0"]);

    // Session 1: the release fails.
    server.should_fail_unlock.store(true, Relaxed);
    lock(&pool).await.unwrap().release().await;
    assert_eq!(*server.ended_sessions.lock(), ["0", "1"]);

    // Session 2: the lock wait times out.
    server.should_fail_unlock.store(false, Relaxed);
    server.is_lock_taken.store(true, Relaxed);
    assert_eq!(lock(&pool).await.map(drop), Err(GuardError::WaitTimeout));
    // The paused clock moves only when the background tasks have nothing left to do.
    sleep(CALL_TIMEOUT).await;
    assert_eq!(*server.ended_sessions.lock(), ["0", "1", "2"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_failed_call_reconnects_and_not_again_within_the_interval() {
    let pool = SessionPool::new(FakeServer::default());
    let reconnects_after_a_release = async || {
        lock(&pool).await.unwrap().release().await;
        pool.server.reconnects.load(Relaxed)
    };
    assert_eq!(reconnects_after_a_release().await, 0);

    pool.server.should_fail_unlock.store(true, Relaxed);
    assert_eq!(reconnects_after_a_release().await, 1);

    // Further failures reconnect only after the whole interval.
    sleep(RECONNECT_INTERVAL / 2).await;
    assert_eq!(reconnects_after_a_release().await, 1);
    sleep(RECONNECT_INTERVAL / 2).await;
    assert_eq!(reconnects_after_a_release().await, 2);
}
