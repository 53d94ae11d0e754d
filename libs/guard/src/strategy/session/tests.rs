//! Tests [`SessionPool`] against a fake server that records its calls. Tokio's clock is paused.

use std::sync::atomic::{AtomicBool, AtomicUsize};

use super::*;

/// Long enough that no session expires during a test: session deadlines follow the real clock.
const TTL: Duration = Duration::from_secs(3_600);

#[derive(Debug, Default)]
struct FakeServer {
    opened: AtomicUsize,
    ended: Mutex<Vec<String>>,
    /// The lock names in each keep-alive.
    kept_alive: Mutex<Vec<Vec<String>>>,
    retried_calls: AtomicUsize,
    reconnects: AtomicUsize,
    has_lost_sessions: AtomicBool,
    is_lock_taken: AtomicBool,
    does_unlock_fail: AtomicBool,
}

impl LockServer for FakeServer {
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
        Ok(self.opened.fetch_add(1, Relaxed).to_string())
    }

    async fn keep_alive(&self, _: &str, held: &[String]) -> ServerResult<bool> {
        self.kept_alive.lock().push(held.to_vec());
        Ok(!self.has_lost_sessions.load(Relaxed))
    }

    async fn lock(&self, _: &str, _: &[String]) -> ServerResult<Option<u64>> {
        if self.is_lock_taken.load(Relaxed) {
            std::future::pending::<()>().await;
        }
        Ok(None)
    }

    async fn unlock(&self, _: &str, _: &[String]) -> ServerResult<()> {
        if self.does_unlock_fail.load(Relaxed) { Err("no answer".to_owned()) } else { Ok(()) }
    }

    async fn end(&self, session: &str, _: &[String]) -> ServerResult<()> {
        self.ended.lock().push(session.to_owned());
        Ok(())
    }
}

async fn lock(sessions: &Arc<SessionPool<FakeServer>>) -> Result<Box<dyn HeldLock>, GuardError> {
    sessions.lock(&["a".to_owned()], Duration::from_secs(1)).await
}

/// Advances time by just over one TTL, and returns the keep-alives sent meanwhile.
async fn keep_alives_in_one_ttl(server: &FakeServer) -> Vec<Vec<String>> {
    sleep(TTL + Duration::from_secs(1)).await;
    std::mem::take(&mut server.kept_alive.lock())
}

#[test]
fn a_waiting_request_notices_a_silent_server_within_3_seconds() {
    assert!(CHECK_EVERY + CALL_TIMEOUT < Duration::from_secs(3));
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_kept_alive_until_its_release_except_during_a_pause() {
    let sessions = SessionPool::new(FakeServer::default());
    let held = lock(&sessions).await.unwrap();
    assert_eq!(keep_alives_in_one_ttl(&sessions.server).await, [["a"]; 4]);

    let pause = held.pause_keep_alive();
    assert_eq!(keep_alives_in_one_ttl(&sessions.server).await.len(), 0);
    drop(pause);
    assert_eq!(keep_alives_in_one_ttl(&sessions.server).await, [["a"]; 4]);
    assert!(!held.is_lost());

    held.release().await;
    assert_eq!(keep_alives_in_one_ttl(&sessions.server).await.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_lock_is_lost_when_the_server_says_that_its_session_has_ended() {
    let sessions = SessionPool::new(FakeServer::default());
    let held = lock(&sessions).await.unwrap();
    sessions.server.has_lost_sessions.store(true, Relaxed);
    assert_eq!(keep_alives_in_one_ttl(&sessions.server).await.len(), 1);
    assert!(held.is_lost());
}

#[tokio::test(start_paused = true)]
async fn an_idle_session_is_used_again_only_while_it_has_half_of_its_time_left() {
    let sessions = SessionPool::new(FakeServer::default());
    for _ in 0..2 {
        lock(&sessions).await.unwrap().release().await;
    }
    assert_eq!(sessions.server.opened.load(Relaxed), 1);

    sessions.idle.lock()[0].set_alive_until(Instant::now() + TTL / 3);
    lock(&sessions).await.unwrap().release().await;
    assert_eq!(sessions.server.opened.load(Relaxed), 2);
}

/// If such a session were reused, a delayed call could acquire or release a lock on the next request's
/// behalf.
#[tokio::test(start_paused = true)]
async fn a_session_is_ended_after_a_repeated_call_a_failed_release_or_a_wait_without_a_grant() {
    let sessions = SessionPool::new(FakeServer::default());
    let server = &sessions.server;

    let held = lock(&sessions).await.unwrap();
    server.retried_calls.fetch_add(1, Relaxed);
    held.release().await;
    assert_eq!(*server.ended.lock(), ["0"]);

    server.does_unlock_fail.store(true, Relaxed);
    lock(&sessions).await.unwrap().release().await;
    assert_eq!(*server.ended.lock(), ["0", "1"]);

    server.does_unlock_fail.store(false, Relaxed);
    server.is_lock_taken.store(true, Relaxed);
    assert_eq!(lock(&sessions).await.map(drop), Err(GuardError::WaitTimeout));
    // The paused clock moves only when the background tasks have nothing left to do.
    sleep(CALL_TIMEOUT).await;
    assert_eq!(*server.ended.lock(), ["0", "1", "2"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_failed_call_reconnects_and_not_again_within_the_interval() {
    let sessions = SessionPool::new(FakeServer::default());
    let reconnects_after_a_release = async || {
        lock(&sessions).await.unwrap().release().await;
        sessions.server.reconnects.load(Relaxed)
    };
    assert_eq!(reconnects_after_a_release().await, 0);
    sessions.server.does_unlock_fail.store(true, Relaxed);
    assert_eq!(reconnects_after_a_release().await, 1);
    sleep(RECONNECT_EVERY / 2).await;
    assert_eq!(reconnects_after_a_release().await, 1);
    sleep(RECONNECT_EVERY / 2).await;
    assert_eq!(reconnects_after_a_release().await, 2);
}
