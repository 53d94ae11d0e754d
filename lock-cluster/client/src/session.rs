//! The session of a client, and the task that keeps it alive.
//!
//! The task ends when the session is lost, when the client closes, or when the session was retired and its
//! last attempt has finished. In the last two cases it closes the session in the cluster, which releases
//! everything it still holds.
//!
//! A session is the lease that owns the locks. It is *lost* once it may have expired, and *retired* once it
//! accepts no new acquire attempts. [`rules::Session`] makes these decisions; this module adds the clock and
//! the I/O.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use lock_api::Call;
use lock_core::{AcquireId, Label, SessionId};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::clock;
use crate::rules;
use crate::transport::{CallOutcome, Transport};

/// Bounds on a keep-alive's hedging delay, after which another member is also asked. Within these bounds, it
/// is a quarter of the TTL.
const HEDGE_AFTER_MIN: Duration = Duration::from_millis(250);
const HEDGE_AFTER_MAX: Duration = Duration::from_millis(1_500);
/// The timeout for a close, on top of the measured response time. If the close fails, the session expires.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How often the clock is polled. Timers stop during system suspend, so a single timer for the deadline would
/// fire too late.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A session shared by its keep-alive task and all its grants, which can wait for its state to change.
#[derive(Debug)]
pub(crate) struct SharedSession {
    pub(crate) id: SessionId,
    state: watch::Sender<State>,
}

#[derive(Debug)]
struct State {
    rules: rules::Session,
    /// How many [`KeepAlivePause`]s exist.
    pauses: usize,
}

impl SharedSession {
    pub(crate) fn new(rules: rules::Session) -> Self {
        Self { id: rules.id(), state: watch::Sender::new(State { rules, pauses: 0 }) }
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&rules::Session) -> T) -> T {
        read(&self.state.borrow().rules)
    }

    /// Updates the session's state, and wakes waiting tasks if a deadline changed.
    pub(crate) fn update<T>(&self, update: impl FnOnce(&mut rules::Session) -> T) -> T {
        let mut result = None;
        self.state.send_if_modified(|State { rules, .. }| {
            let deadlines_before = (rules.lost_at(), rules.keep_alive_at());
            result = Some(update(rules));
            deadlines_before != (rules.lost_at(), rules.keep_alive_at())
        });
        result.expect("the change was made")
    }

    /// Begins an attempt, unless the session accepts no more.
    pub(crate) fn begin(&self) -> Option<AcquireId> {
        self.update(|rules| rules.begin(clock::now()))
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.read(rules::Session::lost_at).saturating_sub(clock::now())
    }

    /// Checks the clock directly: right after a process pause, no task has recorded the loss yet.
    pub(crate) fn is_lost(&self) -> bool {
        self.read(|rules| rules.is_lost(clock::now()))
    }

    /// Completes when the session is lost.
    pub(crate) async fn lost(&self) {
        self.wait_until(|state| state.rules.is_lost(clock::now())).await;
    }

    /// Completes when the session is lost, or an administrator has broken this attempt.
    pub(crate) async fn lost_or_broken(&self, id: AcquireId) {
        self.wait_until(|state| state.rules.is_lost(clock::now()) || state.rules.is_broken(id)).await;
    }

    pub(crate) fn pause(self: &Arc<Self>) -> KeepAlivePause {
        self.state.send_modify(|state| state.pauses += 1);
        KeepAlivePause { session: self.clone() }
    }

    async fn wait_until(&self, condition: impl FnMut(&State) -> bool) {
        // This cannot fail, because `self` owns the sender.
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    /// Waits until the session's deadline passes, then marks it as lost.
    async fn watch_clock(&self) {
        while !self.is_lost() {
            let _ = timeout(self.time_left().min(CLOCK_POLL_INTERVAL), self.lost()).await;
        }
        self.update(rules::Session::lose);
    }

    /// Sends keep-alives until the session is retired and its last attempt has finished.
    async fn send_keep_alives(&self, transport: &Transport, label: &str) {
        loop {
            tokio::select! {
                () = self.wait_until_keep_alive_due() => {}
                // Calls waiting on an unresponsive member cannot fail over by themselves. An early keep-alive
                // finds the new leader for them.
                () = transport.member_unresponsive() => {}
            }
            if self.read(rules::Session::is_finished) {
                return;
            }
            self.wait_until(|state| state.pauses == 0).await;

            let call = self.update(|rules| rules.keep_alive(clock::now()));
            let hedge_after = (self.read(rules::Session::ttl) / 4).clamp(HEDGE_AFTER_MIN, HEDGE_AFTER_MAX);
            let deadline = Instant::now() + self.time_left();
            match transport.keep_alive(deadline, call, hedge_after).await {
                Ok(CallOutcome { response, sent_at, .. }) => {
                    if let Err(problem) = &response {
                        tracing::warn!(service.instance = label, %problem, "keep-alive rejected");
                    }
                    self.update(|rules| rules.kept_alive(sent_at, clock::now(), response));
                }
                // The deadline was the end of the session, so `run` now logs its loss.
                Err(error) => tracing::debug!(service.instance = label, %error, "keep-alive failed"),
            }
        }
    }

    /// Sleeps until the next keep-alive is due. A state change can move that time.
    async fn wait_until_keep_alive_due(&self) {
        let mut changes = self.state.subscribe();
        loop {
            let delay = self.read(rules::Session::keep_alive_at).saturating_sub(clock::now());
            if delay.is_zero() {
                return;
            }
            tokio::select! {
                () = sleep(delay) => {}
                _ = changes.changed() => {}
            }
        }
    }
}

/// The keep-alive task: renews the session until it ends, then closes it unless it was lost.
pub(crate) async fn run(
    session: Arc<SharedSession>,
    log: Arc<SessionLog>,
    transport: Arc<Transport>,
    closing: CancellationToken,
) {
    tokio::select! {
        () = session.send_keep_alives(&transport, log.label.as_str()) => {}
        () = session.watch_clock() => {
            log.record_loss(transport.slowness_advice(session.read(rules::Session::ttl)));
            return;
        }
        () = closing.cancelled() => {}
    }

    let deadline = Instant::now() + session.time_left().min(CLOSE_TIMEOUT + transport.response_time());
    // Mark it lost before sending: the cluster may grant the locks to others before its response arrives.
    session.update(rules::Session::lose);
    let hedge_after = CLOSE_TIMEOUT / 3;
    if let Err(error) = transport.call(deadline, || (Call::Close(session.id), hedge_after)).await {
        tracing::debug!(%error, "the session could not be closed and will expire");
    }
}

/// Logs when a client loses a session, and when it next uses a live one.
#[derive(Debug, Default)]
pub(crate) struct SessionLog {
    label: Label,
    /// Whether a loss was logged, and no live session has been used since.
    awaits_recovery: AtomicBool,
}

impl SessionLog {
    pub(crate) fn new(label: Label) -> Self {
        Self { label, awaits_recovery: AtomicBool::new(false) }
    }

    fn record_loss(&self, advice: Option<String>) {
        let label = self.label.as_str();
        tracing::warn!(service.instance = label, advice, "lock session lost, with any locks it held");
        self.awaits_recovery.store(true, Ordering::Relaxed);
    }

    /// Logs the recovery, once after each loss.
    pub(crate) fn record_live_session(&self) {
        if !self.awaits_recovery.swap(false, Ordering::Relaxed) {
            return;
        }
        let label = self.label.as_str();
        // If INFO is filtered out, log a warning, so that a log with the loss also shows the recovery.
        if tracing::event_enabled!(tracing::Level::INFO) {
            tracing::info!(parent: None, { service.instance = label }, "using a new lock session");
        } else {
            tracing::warn!(parent: None, { service.instance = label }, "using a new lock session");
        }
    }
}

/// A guard that suspends the session's keep-alives. Tests and demonstrations use it to simulate a process
/// pause.
#[derive(Debug)]
#[must_use = "the keep-alive continues when this is dropped"]
pub struct KeepAlivePause {
    session: Arc<SharedSession>,
}

impl Drop for KeepAlivePause {
    fn drop(&mut self) {
        self.session.state.send_modify(|state| state.pauses -= 1);
    }
}

#[cfg(test)]
mod tests {
    use lock_core::TtlMs;
    use tokio::net::TcpListener;

    use super::*;
    use crate::config::ClientConfig;

    /// Returns a session that was opened `age` ago, and never kept alive.
    fn aged_session(ttl_ms: u64, age: Duration) -> Arc<SharedSession> {
        let ttl = TtlMs::new(ttl_ms).unwrap();
        let id = SessionId::new(uuid::Uuid::nil());
        let opened_at = clock::now().saturating_sub(age);
        Arc::new(SharedSession::new(rules::Session::new(id, ttl, opened_at)))
    }

    #[tokio::test]
    async fn a_machine_that_was_asleep_for_longer_than_the_ttl_has_lost_its_session() {
        assert!(!aged_session(60_000, Duration::from_millis(100)).is_lost());
        assert!(aged_session(500, Duration::from_secs(1)).is_lost());
    }

    #[tokio::test]
    async fn a_closed_session_is_lost_before_the_cluster_receives_the_request() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let transport = Arc::new(Transport::new(&ClientConfig::new([url])).unwrap());
        let session = aged_session(60_000, Duration::ZERO);

        // The task closes the session at once. The fake member accepts its connection, but reads nothing.
        let closing = CancellationToken::new();
        closing.cancel();
        let task = tokio::spawn(run(session.clone(), Arc::default(), transport, closing));
        listener.accept().await.unwrap();
        assert!(session.is_lost());
        task.abort();
    }
}
