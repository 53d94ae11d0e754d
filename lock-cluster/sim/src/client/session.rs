//! A session of a simulated client: the real client's rules, and a record of when the client relies on it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lock_api::{Call, Done, KeepAlive, OpenSession, Reason};
use lock_client::rules;
use lock_core::{Label, SessionId, TtlMs};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use tokio::sync::Notify;
use uuid::Uuid;

use super::{Caller, Recorder};
use crate::history::Observation;
use crate::runtime::{Scope, SimRt, local_time, true_moment, true_ns};

pub(crate) struct Session {
    pub(crate) id: SessionId,
    caller: Arc<Caller>,
    recorder: Recorder,
    /// Whether keep-alives acknowledge finished ids. A client that never does can fetch any old result again.
    acknowledges: bool,
    inner: Mutex<Inner>,
    changed: Notify,
}

struct Inner {
    rules: rules::Session,
    /// The session's local deadline, converted to true time.
    true_lost_at: u64,
    is_over: bool,
}

impl Session {
    /// Opens a session, unless `give_up` returns true first.
    pub(crate) async fn open(
        caller: Arc<Caller>,
        recorder: Recorder,
        ttl_ms: TtlMs,
        acknowledges: bool,
        give_up: impl FnMut() -> bool,
    ) -> Option<Arc<Self>> {
        let id = SessionId::new(Uuid::from_u128(caller.random(0..u64::MAX).into()));
        let open = Call::Open(id, OpenSession { ttl_ms, label: Label::default(), token_floor: None });
        let opened = caller.call(&open, Duration::from_secs(1), give_up).await?;
        assert!(matches!(opened.answer, Ok(Done::Opened(_))), "{:?}", opened.answer);
        let rules = rules::Session::new(id, ttl_ms, opened.sent_at);
        let inner = Inner { true_lost_at: true_moment(rules.lost_at()), rules, is_over: false };
        let inner = Mutex::new(inner);
        let changed = Notify::new();
        let session = Arc::new(Self { id, caller, recorder, acknowledges, inner, changed });
        // Spawn outside the client's scope, so the loss is also recorded during a pause. A resumed client
        // checks its clock before doing anything else.
        drop(Scope::spawn(None, session.clone().watch_clock()));
        Some(session)
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Runs a closure on the real client's session state.
    pub(crate) fn rules<T>(&self, use_rules: impl FnOnce(&mut rules::Session) -> T) -> T {
        use_rules(&mut self.inner().rules)
    }

    /// Whether the client relies on the locks of this session.
    pub(crate) fn is_relied_on(&self) -> bool {
        !self.rules(|rules| rules.is_lost(local_time()))
    }

    /// Records that the client no longer relies on the session.
    pub(crate) fn lose(&self) {
        let was_over = {
            let mut inner = self.inner();
            inner.rules.lose();
            std::mem::replace(&mut inner.is_over, true)
        };
        if !was_over {
            self.recorder.record(self.caller.me(), Observation::Lost(self.id));
            self.changed.notify_waiters();
        }
    }

    /// Records that the cluster reported the session as expired.
    pub(crate) fn expired(&self) {
        if !self.is_relied_on() {
            self.lose();
        }
        self.recorder.record(self.caller.me(), Observation::Expired(self.id));
        self.lose();
    }

    /// Completes when the client no longer relies on the session.
    pub(crate) async fn lost(&self) {
        let mut changed = std::pin::pin!(self.changed.notified());
        changed.as_mut().enable();
        if !self.inner().is_over {
            changed.await;
        }
    }

    async fn watch_clock(self: Arc<Self>) {
        loop {
            let left = self.inner().true_lost_at.saturating_sub(true_ns());
            if left == 0 {
                return self.lose();
            }
            let sleep = SimRt::sleep(Duration::from_nanos(left));
            if let Select2::First(()) = SimRt::select2(self.lost(), sleep).await {
                return;
            }
        }
    }

    /// Sends keep-alives until the session is lost.
    pub(crate) async fn keep_alive(self: Arc<Self>) {
        loop {
            let left = self.rules(|rules| rules.keep_alive_at()).saturating_sub(local_time());
            if let Select2::First(()) = SimRt::select2(self.lost(), SimRt::sleep(left)).await {
                return;
            }
            let mut call = self.rules(|rules| rules.keep_alive(local_time()));
            if !self.acknowledges {
                call = Call::KeepAlive(self.id, KeepAlive { acknowledged: None });
            }
            let hedge_after = self.rules(|rules| rules.ttl()) / 4;
            let Some(answered) = self.caller.call(&call, hedge_after, || !self.is_relied_on()).await else {
                return;
            };
            match &answered.answer {
                Ok(_) => {}
                // A delayed request can open an empty session under this id, after the first one has expired.
                Err(problem) if matches!(problem.reason, Reason::SessionExpired | Reason::NeverAnswered) => {
                    self.expired();
                }
                Err(problem) => panic!("a keep-alive was rejected: {problem}"),
            }
            let mut inner = self.inner();
            inner.rules.kept_alive(answered.sent_at, local_time(), answered.answer);
            inner.true_lost_at = true_moment(inner.rules.lost_at());
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
