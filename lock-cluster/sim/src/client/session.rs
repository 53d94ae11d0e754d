//! A session of a simulated client: the real client's rules, and a record of when the client relies on it.
//!
//! A session is *lost* once the client stops relying on it, and *expired* once the cluster has ended it. The
//! history check requires the loss to come first.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use lock_api::{Call, CallResponse, KeepAlive, OpenSession, Reason};
use lock_client::rules;
use lock_core::{Label, SessionId, TtlMs};
use openraft::AsyncRuntime;
use openraft_rt::Select2;
use tokio::sync::Notify;
use uuid::Uuid;

use super::{Caller, Recorder, SESSION_HEDGE_AFTER};
use crate::history::Observation;
use crate::runtime::{Scope, SimRt, local_time, true_ns, true_ns_at};

/// An open session, shared by the client's workers and its keep-alive task.
pub(crate) struct Session {
    pub(crate) id: SessionId,
    caller: Arc<Caller>,
    recorder: Recorder,
    /// Whether keep-alives acknowledge finished attempts, which lets the cluster discard their results.
    acknowledges: bool,
    inner: Mutex<Inner>,
    loss_signal: Notify,
}

struct Inner {
    rules: rules::Session,
    /// The session's local deadline, converted to true time (the simulation's clock, which has no drift).
    deadline_ns: u64,
    is_loss_recorded: bool,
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
        let outcome = caller.call(&open, SESSION_HEDGE_AFTER, give_up).await?;
        assert!(matches!(outcome.response, Ok(CallResponse::Opened(_))), "{:?}", outcome.response);

        let rules = rules::Session::new(id, ttl_ms, outcome.sent_at);
        let inner = Inner { deadline_ns: true_ns_at(rules.lost_at()), rules, is_loss_recorded: false };
        let inner = Mutex::new(inner);
        let loss_signal = Notify::new();
        let session = Arc::new(Self { id, caller, recorder, acknowledges, inner, loss_signal });

        // Spawn outside the client's scope, so the loss is also recorded during a pause. That is sound,
        // because a resumed client checks its clock before it relies on a lock again.
        drop(Scope::spawn(None, session.clone().watch_deadline()));
        Some(session)
    }

    pub(crate) fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Runs a closure on the real client's session state.
    pub(crate) fn with_rules<T>(&self, use_rules: impl FnOnce(&mut rules::Session) -> T) -> T {
        use_rules(&mut self.inner().rules)
    }

    /// Whether the client relies on the locks of this session.
    pub(crate) fn is_relied_on(&self) -> bool {
        !self.with_rules(|rules| rules.is_lost(local_time()))
    }

    /// Records that the client no longer relies on the session.
    pub(crate) fn mark_lost(&self) {
        let was_recorded = {
            let mut inner = self.inner();
            inner.rules.lose();
            std::mem::replace(&mut inner.is_loss_recorded, true)
        };
        if !was_recorded {
            self.recorder.record(self.caller.endpoint(), Observation::Lost(self.id));
            self.loss_signal.notify_waiters();
        }
    }

    /// Records that the cluster reported the session as expired.
    pub(crate) fn mark_expired(&self) {
        // If the local deadline has passed, record the loss first, or the expiry would look premature.
        if !self.is_relied_on() {
            self.mark_lost();
        }
        self.recorder.record(self.caller.endpoint(), Observation::Expired(self.id));
        self.mark_lost();
    }

    /// Completes when the client no longer relies on the session.
    pub(crate) async fn lost(&self) {
        let mut loss_signal = std::pin::pin!(self.loss_signal.notified());
        loss_signal.as_mut().enable();
        if !self.inner().is_loss_recorded {
            loss_signal.await;
        }
    }

    /// Marks the session as lost when its deadline passes. Keep-alives may extend the deadline meanwhile.
    async fn watch_deadline(self: Arc<Self>) {
        loop {
            let remaining = self.inner().deadline_ns.saturating_sub(true_ns());
            if remaining == 0 {
                return self.mark_lost();
            }
            let sleep = SimRt::sleep(Duration::from_nanos(remaining));
            if let Select2::First(()) = SimRt::select2(self.lost(), sleep).await {
                return;
            }
        }
    }

    /// Sends keep-alives until the session is lost.
    pub(crate) async fn keep_alive(self: Arc<Self>) {
        loop {
            let remaining = self.with_rules(|rules| rules.keep_alive_at()).saturating_sub(local_time());
            if let Select2::First(()) = SimRt::select2(self.lost(), SimRt::sleep(remaining)).await {
                return;
            }

            let mut call = self.with_rules(|rules| rules.keep_alive(local_time()));
            if !self.acknowledges {
                call = Call::KeepAlive(self.id, KeepAlive { acknowledged: None });
            }
            let hedge_after = self.with_rules(|rules| rules.ttl()) / 4;
            let Some(outcome) = self.caller.call(&call, hedge_after, || !self.is_relied_on()).await else {
                return;
            };

            match &outcome.response {
                Ok(_) => {}
                // `NeverAnswered` also means expiry: a delayed open request has since recreated the session,
                // without the attempts that this keep-alive acknowledges.
                Err(problem) if matches!(problem.reason, Reason::SessionExpired | Reason::NeverAnswered) => {
                    self.mark_expired();
                }
                Err(problem) => panic!("a keep-alive was rejected: {problem}"),
            }
            let mut inner = self.inner();
            inner.rules.kept_alive(outcome.sent_at, local_time(), outcome.response);
            inner.deadline_ns = true_ns_at(inner.rules.lost_at());
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
