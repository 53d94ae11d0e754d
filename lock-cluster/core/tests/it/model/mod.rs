//! A reference model of the lock service, written for simplicity rather than speed.
//!
//! There is one list of acquisitions in the order of their arrival, and one list of sessions. Every rule
//! searches them from the start. An acquisition waits if an earlier active one has a name in common with it.
//! The model shares only the commands, replies and events with the real state.

mod query;

use std::collections::BTreeSet;

use lock_core::*;

#[derive(Clone, Debug)]
pub(crate) struct Model {
    pub(crate) now: u64,
    pub(crate) last_token: u64,
    limits: Limits,
    sessions: Vec<Session>,
    acquisitions: Vec<Acquisition>,
}

#[derive(Clone, Debug)]
struct Session {
    id: SessionId,
    ttl: TtlMs,
    label: Label,
    last_keep_alive: u64,
    acknowledged: Option<AcquireId>,
}

#[derive(Clone, Debug)]
struct Acquisition {
    session_id: SessionId,
    acquire_id: AcquireId,
    names: Vec<LockName>,
    asked_at: u64,
    wait: u64,
    deliveries: BTreeSet<Delivery>,
    status: Status,
}

#[derive(Clone, Debug, PartialEq)]
enum Status {
    Waiting,
    Holding { token: u64, since: u64 },
    Over(AcquireAnswer),
    Closed,
}

impl Session {
    fn is_late(&self, now: u64) -> bool {
        now > self.last_keep_alive + self.ttl.get()
    }

    fn has_acknowledged(&self, id: AcquireId) -> bool {
        self.acknowledged >= Some(id)
    }
}

impl Acquisition {
    fn is_active(&self) -> bool {
        matches!(self.status, Status::Waiting | Status::Holding { .. })
    }

    fn is_late(&self, now: u64) -> bool {
        self.status == Status::Waiting && now > self.asked_at + self.wait
    }

    fn lock_names(&self) -> LockNames {
        LockNames::new(self.names.clone()).unwrap()
    }

    fn answer(&self) -> AcquireAnswer {
        match &self.status {
            Status::Waiting => AcquireAnswer::Queued,
            Status::Holding { token, .. } => {
                AcquireAnswer::Granted { fencing_token: FencingToken::new(*token), names: self.lock_names() }
            }
            Status::Over(answer) => answer.clone(),
            Status::Closed => AcquireAnswer::Ended(EndReason::Released),
        }
    }
}

impl Model {
    pub(crate) fn new(limits: Limits) -> Self {
        Self { now: 0, last_token: 0, limits, sessions: vec![], acquisitions: vec![] }
    }

    pub(crate) fn apply(&mut self, at: u64, command: &Command) -> (Reply, Vec<Event>) {
        self.now = self.now.max(at);
        let mut events = vec![];
        let reply = match self.execute(command, &mut events) {
            Ok(reply) => reply,
            Err(refusal) => Reply::Refused(refusal),
        };
        self.grant(&mut events);
        // The reply to `Acquire` reflects the state after granting.
        let reply = match (command, reply) {
            (Command::Acquire { session_id, acquire_id, .. }, Reply::Acquire(_)) => {
                Reply::Acquire(self.acquisition(*session_id, *acquire_id).unwrap())
            }
            (_, reply) => reply,
        };
        (reply, events)
    }

    fn execute(&mut self, command: &Command, events: &mut Vec<Event>) -> Result<Reply, Refusal> {
        match command.clone() {
            Command::OpenSession { session_id, ttl, label } => {
                let now = self.now;
                if let Some(old) = self.sessions.iter_mut().find(|s| s.id == session_id) {
                    old.last_keep_alive = now;
                    return Ok(Reply::SessionOpened { ttl: old.ttl, created: false });
                }
                if self.sessions.len() == self.limits.sessions {
                    return Err(Refusal::TooManySessions);
                }
                let (last_keep_alive, acknowledged) = (now, None);
                self.sessions.push(Session {
                    id: session_id,
                    ttl,
                    label: label.clone(),
                    last_keep_alive,
                    acknowledged,
                });
                Ok(Reply::SessionOpened { ttl, created: true })
            }
            Command::KeepAlive { session_id, acknowledged } => {
                let now = self.now;
                let answered =
                    self.acquisitions.iter().filter(|a| a.session_id == session_id).map(|a| a.acquire_id);
                let answered = answered.max();
                let session = self.session(session_id)?;
                if acknowledged.is_some_and(|id| !session.has_acknowledged(id) && Some(id) > answered) {
                    return Err(Refusal::NeverAnswered);
                }
                session.last_keep_alive = now;
                session.acknowledged = session.acknowledged.max(acknowledged);
                let ttl = session.ttl;
                self.forget();
                let broken = self.acquisitions.iter().filter(|a| a.session_id == session_id);
                let broken = broken.filter(|a| a.answer() == AcquireAnswer::Ended(EndReason::Broken));
                let mut broken: Vec<_> = broken.map(|a| a.acquire_id).collect();
                broken.sort();
                Ok(Reply::KeptAlive { ttl, broken })
            }
            Command::CloseSession { session_id } => {
                self.end_session(session_id, EndReason::SessionClosed, events);
                Ok(Reply::SessionClosed)
            }
            Command::Acquire { session_id, acquire_id, names, wait, delivery } => {
                self.session(session_id)?;
                let names: Vec<LockName> = names.iter().cloned().collect();
                if let Some(old) = self.find(session_id, acquire_id) {
                    let is_closed = old.status == Status::Closed;
                    if !is_closed && sorted(&old.names) != sorted(&names) {
                        return Err(Refusal::NamesDiffer);
                    }
                    old.deliveries.insert(delivery);
                    return Ok(Reply::Acquire(old.answer()));
                }
                self.check_new_id(session_id, acquire_id)?;
                let (asked_at, wait) = (self.now, wait.get());
                let status = Status::Waiting;
                let mut acquisition = Acquisition {
                    session_id,
                    acquire_id,
                    names,
                    asked_at,
                    wait,
                    deliveries: BTreeSet::from([delivery]),
                    status,
                };
                let wanted = |name: &LockName| self.queue(name).next().is_some();
                if wait == 0 && acquisition.names.iter().any(wanted) {
                    acquisition.status = Status::Over(AcquireAnswer::Ended(EndReason::Held));
                } else {
                    if acquisition.names.iter().any(|n| self.queue(n).count() > self.limits.waiters_per_name)
                    {
                        return Err(Refusal::TooManyWaiters);
                    }
                    let mut all = self.names();
                    all.extend(acquisition.names.iter().cloned());
                    all.sort();
                    all.dedup();
                    if all.len() > self.limits.names {
                        return Err(Refusal::TooManyNames);
                    }
                }
                self.acquisitions.push(acquisition);
                Ok(Reply::Acquire(AcquireAnswer::Queued))
            }
            Command::Abandon { session_id, acquire_id, delivery } => {
                let done = self.session(session_id)?.has_acknowledged(acquire_id);
                if let Some(it) = self.find(session_id, acquire_id) {
                    it.deliveries.remove(&delivery);
                }
                match self.find(session_id, acquire_id).cloned() {
                    Some(it) if it.is_active() && it.deliveries.is_empty() => {
                        self.stop(&it, EndReason::Abandoned, events);
                        Ok(Reply::Acquire(AcquireAnswer::Ended(EndReason::Abandoned)))
                    }
                    Some(it) => Ok(Reply::Acquire(it.answer())),
                    None if done => Err(Refusal::Acknowledged),
                    None => self.close_unknown_id(session_id, acquire_id),
                }
            }
            Command::Release { session_id, acquire_id } => {
                let done = self.session(session_id)?.has_acknowledged(acquire_id);
                let Some(it) = self.find(session_id, acquire_id).cloned() else {
                    return if done {
                        Ok(Reply::Released)
                    } else {
                        self.close_unknown_id(session_id, acquire_id)
                    };
                };
                match &it.status {
                    Status::Closed
                    | Status::Over(AcquireAnswer::Ended(EndReason::Held | EndReason::TimedOut)) => {
                        return Err(Refusal::NotHeld);
                    }
                    Status::Waiting | Status::Holding { .. } => {
                        self.stop(&it, EndReason::Released, events);
                    }
                    Status::Over(AcquireAnswer::Ended(EndReason::Broken)) => {
                        self.find(session_id, acquire_id).unwrap().status =
                            Status::Over(AcquireAnswer::Ended(EndReason::Released));
                        self.forget();
                    }
                    Status::Over(_) => {}
                }
                Ok(Reply::Released)
            }
            Command::Break { name, fencing_token } => {
                let holds = |a: &&Acquisition| {
                    matches!(
                        a.status,
                        Status::Holding { token, .. } if token == fencing_token.get()
                    )
                };
                let it = self.queue(&name).find(holds).cloned().ok_or(Refusal::StaleToken)?;
                self.stop(&it, EndReason::Broken, events);
                let (session_id, acquire_id, names) = (it.session_id, it.acquire_id, it.lock_names());
                Ok(Reply::Broken { session_id, acquire_id, names })
            }
            Command::RaiseTokenFloor { floor } if floor.get() > 1 << 62 => Err(Refusal::TokenFloorTooHigh),
            Command::RaiseTokenFloor { floor } => {
                if self.last_token < floor.get() {
                    self.last_token = floor.get();
                }
                let floor = FencingToken::new(self.last_token);
                Ok(Reply::TokenFloor { floor })
            }
            Command::Expire => {
                let mut expired: Vec<_> = self.sessions.iter().filter(|s| s.is_late(self.now)).collect();
                expired.sort_by_key(|s| (s.last_keep_alive + s.ttl.get(), s.id));
                let expired: Vec<_> = expired.iter().map(|s| s.id).collect();
                for id in &expired {
                    self.end_session(*id, EndReason::SessionExpired, events);
                }
                let mut late: Vec<_> =
                    self.acquisitions.iter().filter(|a| a.is_late(self.now)).cloned().collect();
                // The sort is stable, so equal deadlines keep their arrival order.
                late.sort_by_key(|a| a.asked_at + a.wait);
                for it in &late {
                    self.stop(it, EndReason::TimedOut, events);
                }
                Ok(Reply::Expired { sessions: expired.len() as u64, waits: late.len() as u64 })
            }
        }
    }

    /// Grants the locks of each waiting acquisition that has no earlier active one with a common name.
    fn grant(&mut self, events: &mut Vec<Event>) {
        for i in 0..self.acquisitions.len() {
            let blocks = |a: &Acquisition| {
                a.is_active() && a.names.iter().any(|n| self.acquisitions[i].names.contains(n))
            };
            if self.acquisitions[i].status == Status::Waiting && !self.acquisitions[..i].iter().any(blocks) {
                self.last_token += 1;
                let it = &mut self.acquisitions[i];
                it.status = Status::Holding { token: self.last_token, since: self.now };
                events.push(Event::Granted {
                    session_id: it.session_id,
                    acquire_id: it.acquire_id,
                    fencing_token: FencingToken::new(self.last_token),
                    names: it.lock_names(),
                });
            }
        }
    }

    fn stop(&mut self, it: &Acquisition, reason: EndReason, events: &mut Vec<Event>) {
        let (session_id, acquire_id, names) = (it.session_id, it.acquire_id, it.lock_names());
        self.find(session_id, acquire_id).unwrap().status = Status::Over(AcquireAnswer::Ended(reason));
        events.push(match it.status {
            Status::Holding { token, .. } => {
                let fencing_token = FencingToken::new(token);
                Event::Released { session_id, acquire_id, fencing_token, names, reason }
            }
            _ => Event::WaitEnded { session_id, acquire_id, names, reason },
        });
        self.forget();
    }

    fn end_session(&mut self, id: SessionId, reason: EndReason, events: &mut Vec<Event>) {
        if !self.sessions.iter().any(|s| s.id == id) {
            return;
        }
        let mut its: Vec<_> =
            self.acquisitions.iter().filter(|a| a.session_id == id && a.is_active()).cloned().collect();
        its.sort_by_key(|a| a.acquire_id);
        for it in &its {
            self.stop(it, reason, events);
        }
        self.acquisitions.retain(|a| a.session_id != id);
        self.sessions.retain(|s| s.id != id);
    }

    /// Forgets finished acquisitions that the client has acknowledged, except broken ones.
    fn forget(&mut self) {
        let sessions = &self.sessions;
        self.acquisitions.retain(|a| {
            let session = sessions.iter().find(|s| s.id == a.session_id).unwrap();
            a.is_active()
                || a.answer() == AcquireAnswer::Ended(EndReason::Broken)
                || !session.has_acknowledged(a.acquire_id)
        });
    }

    fn close_unknown_id(&mut self, session_id: SessionId, acquire_id: AcquireId) -> Result<Reply, Refusal> {
        self.check_new_id(session_id, acquire_id)?;
        let (names, asked_at, wait) = (vec![], 0, 0);
        let (deliveries, status) = (BTreeSet::new(), Status::Closed);
        self.acquisitions.push(Acquisition {
            session_id,
            acquire_id,
            names,
            asked_at,
            wait,
            deliveries,
            status,
        });
        Err(Refusal::NotHeld)
    }

    fn check_new_id(&mut self, session_id: SessionId, acquire_id: AcquireId) -> Result<(), Refusal> {
        if self.session(session_id)?.has_acknowledged(acquire_id) {
            return Err(Refusal::Acknowledged);
        }
        let mine = self.acquisitions.iter().filter(|a| a.session_id == session_id).count();
        if mine == self.limits.acquisitions_per_session {
            return Err(Refusal::TooManyUnacknowledged);
        }
        if self.acquisitions.len() == self.limits.acquisitions {
            return Err(Refusal::TooManyAcquisitions);
        }
        Ok(())
    }

    fn session(&mut self, id: SessionId) -> Result<&mut Session, Refusal> {
        self.sessions.iter_mut().find(|s| s.id == id).ok_or(Refusal::SessionExpired)
    }

    fn find(&mut self, session_id: SessionId, acquire_id: AcquireId) -> Option<&mut Acquisition> {
        self.acquisitions.iter_mut().find(|a| a.session_id == session_id && a.acquire_id == acquire_id)
    }

    /// Returns the holder and the waiters of a name, in the order of their arrival.
    fn queue(&self, name: &LockName) -> impl Iterator<Item = &Acquisition> {
        self.acquisitions.iter().filter(move |a| a.is_active() && a.names.contains(name))
    }

    fn names(&self) -> Vec<LockName> {
        let mut names: Vec<LockName> =
            self.acquisitions.iter().filter(|a| a.is_active()).flat_map(|a| a.names.clone()).collect();
        names.sort();
        names.dedup();
        names
    }
}

fn sorted(names: &[LockName]) -> Vec<LockName> {
    let mut names = names.to_vec();
    names.sort();
    names
}
