//! A reference model of the lock service, written for simplicity rather than speed.
//!
//! There is one list of acquisitions in the order of their arrival, and one list of sessions. Every rule
//! searches them from the start. An acquisition waits while an earlier one holds or waits for any of its
//! locks. The model shares data types with the real state, but no locking logic.

mod query;

use std::collections::BTreeSet;

use lock_core::*;

/// The model's state. All times are milliseconds of cluster time.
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

/// One request for locks, and its outcome.
#[derive(Clone, Debug)]
struct Acquisition {
    session_id: SessionId,
    acquire_id: AcquireId,
    names: Vec<LockName>,
    wait_deadline: u64,
    deliveries: BTreeSet<Delivery>,
    status: Status,
}

#[derive(Clone, Debug, PartialEq)]
enum Status {
    Waiting,
    Holding {
        token: u64,
        since: u64,
    },
    Ended(EndReason),
    /// The id was released or abandoned before its acquire arrived.
    Tombstone,
}

impl Session {
    fn deadline(&self) -> u64 {
        self.last_keep_alive + self.ttl.get()
    }

    fn is_overdue(&self, now: u64) -> bool {
        now > self.deadline()
    }

    fn has_acknowledged(&self, id: AcquireId) -> bool {
        self.acknowledged >= Some(id)
    }
}

impl Acquisition {
    fn is_active(&self) -> bool {
        matches!(self.status, Status::Waiting | Status::Holding { .. })
    }

    fn is_overdue(&self, now: u64) -> bool {
        self.status == Status::Waiting && now > self.wait_deadline
    }

    fn is_broken(&self) -> bool {
        self.status == Status::Ended(EndReason::Broken)
    }

    /// Whether `later` has to wait for this acquisition.
    fn blocks(&self, later: &Self) -> bool {
        self.is_active() && self.names.iter().any(|name| later.names.contains(name))
    }

    fn lock_names(&self) -> LockNames {
        LockNames::new(self.names.clone()).unwrap()
    }

    fn response(&self) -> AcquireStatus {
        match &self.status {
            Status::Waiting => AcquireStatus::Queued,
            Status::Holding { token, .. } => {
                AcquireStatus::Granted { fencing_token: FencingToken::new(*token), names: self.lock_names() }
            }
            Status::Ended(reason) => AcquireStatus::Ended(*reason),
            Status::Tombstone => AcquireStatus::Ended(EndReason::Released),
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
            Err(rejection) => Reply::Rejected(rejection),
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

    /// Executes a command, but grants no locks yet.
    fn execute(&mut self, command: &Command, events: &mut Vec<Event>) -> Result<Reply, Rejection> {
        match command.clone() {
            Command::OpenSession { session_id, ttl, label } => self.open_session(session_id, ttl, label),
            Command::KeepAlive { session_id, acknowledged } => self.keep_alive(session_id, acknowledged),
            Command::CloseSession { session_id } => {
                self.end_session(session_id, EndReason::SessionClosed, events);
                Ok(Reply::SessionClosed)
            }
            Command::Acquire { session_id, acquire_id, names, wait, delivery } => {
                self.acquire(session_id, acquire_id, names.as_slice(), wait, delivery)
            }
            Command::Abandon { session_id, acquire_id, delivery } => {
                self.abandon(session_id, acquire_id, delivery, events)
            }
            Command::Release { session_id, acquire_id } => self.release(session_id, acquire_id, events),
            Command::Break { name, fencing_token } => self.break_lock(&name, fencing_token, events),
            Command::RaiseTokenFloor { floor } => self.raise_token_floor(floor),
            Command::Expire => Ok(self.expire(events)),
        }
    }

    fn open_session(&mut self, id: SessionId, ttl: TtlMs, label: Label) -> Result<Reply, Rejection> {
        let now = self.now;
        if let Ok(existing) = self.session(id) {
            existing.last_keep_alive = now;
            return Ok(Reply::SessionOpened { ttl: existing.ttl, created: false });
        }
        if self.sessions.len() == self.limits.sessions {
            return Err(Rejection::TooManySessions);
        }

        self.sessions.push(Session { id, ttl, label, last_keep_alive: now, acknowledged: None });
        Ok(Reply::SessionOpened { ttl, created: true })
    }

    fn keep_alive(
        &mut self,
        session_id: SessionId,
        acknowledged: Option<AcquireId>,
    ) -> Result<Reply, Rejection> {
        let now = self.now;
        let last_with_response = self.acquisitions_of(session_id).map(|a| a.acquire_id).max();
        let session = self.session(session_id)?;
        if acknowledged.is_some_and(|id| !session.has_acknowledged(id) && Some(id) > last_with_response) {
            return Err(Rejection::NeverAnswered);
        }

        session.last_keep_alive = now;
        session.acknowledged = session.acknowledged.max(acknowledged);
        let ttl = session.ttl;
        self.forget_acknowledged();

        let mut broken: Vec<_> =
            self.acquisitions_of(session_id).filter(|a| a.is_broken()).map(|a| a.acquire_id).collect();
        broken.sort();
        Ok(Reply::KeptAlive { ttl, broken })
    }

    fn acquire(
        &mut self,
        session_id: SessionId,
        acquire_id: AcquireId,
        names: &[LockName],
        wait: WaitMs,
        delivery: Delivery,
    ) -> Result<Reply, Rejection> {
        self.session(session_id)?;
        if let Some(existing) = self.find(session_id, acquire_id) {
            if existing.status != Status::Tombstone && sorted(&existing.names) != sorted(names) {
                return Err(Rejection::NamesDiffer);
            }
            existing.deliveries.insert(delivery);
            return Ok(Reply::Acquire(existing.response()));
        }
        self.check_new_id(session_id, acquire_id)?;

        let is_in_use = |name: &LockName| self.queue(name).next().is_some();
        let status = if wait == WaitMs::ZERO && names.iter().any(is_in_use) {
            Status::Ended(EndReason::Held)
        } else {
            self.check_queue_limits(names)?;
            Status::Waiting
        };
        self.acquisitions.push(Acquisition {
            session_id,
            acquire_id,
            names: names.to_vec(),
            wait_deadline: self.now + wait.get(),
            deliveries: BTreeSet::from([delivery]),
            status,
        });
        // `apply` replaces this reply once the locks have been granted.
        Ok(Reply::Acquire(AcquireStatus::Queued))
    }

    fn abandon(
        &mut self,
        session_id: SessionId,
        acquire_id: AcquireId,
        delivery: Delivery,
        events: &mut Vec<Event>,
    ) -> Result<Reply, Rejection> {
        let is_acknowledged = self.session(session_id)?.has_acknowledged(acquire_id);
        if let Some(acquisition) = self.find(session_id, acquire_id) {
            acquisition.deliveries.remove(&delivery);
        }

        match self.find(session_id, acquire_id).cloned() {
            Some(acquisition) if acquisition.is_active() && acquisition.deliveries.is_empty() => {
                self.end_acquisition(&acquisition, EndReason::Abandoned, events);
                Ok(Reply::Acquire(AcquireStatus::Ended(EndReason::Abandoned)))
            }
            Some(acquisition) => Ok(Reply::Acquire(acquisition.response())),
            None if is_acknowledged => Err(Rejection::Acknowledged),
            None => self.insert_tombstone(session_id, acquire_id),
        }
    }

    fn release(
        &mut self,
        session_id: SessionId,
        acquire_id: AcquireId,
        events: &mut Vec<Event>,
    ) -> Result<Reply, Rejection> {
        let is_acknowledged = self.session(session_id)?.has_acknowledged(acquire_id);
        let acquisition = match self.find(session_id, acquire_id).cloned() {
            Some(acquisition) => acquisition,
            None if is_acknowledged => return Ok(Reply::Released),
            None => return self.insert_tombstone(session_id, acquire_id),
        };

        match acquisition.status {
            Status::Tombstone | Status::Ended(EndReason::Held | EndReason::TimedOut) => {
                return Err(Rejection::NotHeld);
            }
            Status::Waiting | Status::Holding { .. } => {
                self.end_acquisition(&acquisition, EndReason::Released, events);
            }
            Status::Ended(EndReason::Broken) => {
                self.find(session_id, acquire_id).unwrap().status = Status::Ended(EndReason::Released);
                self.forget_acknowledged();
            }
            Status::Ended(_) => {}
        }
        Ok(Reply::Released)
    }

    fn break_lock(
        &mut self,
        name: &LockName,
        fencing_token: FencingToken,
        events: &mut Vec<Event>,
    ) -> Result<Reply, Rejection> {
        let holder = self
            .queue(name)
            .find(|a| matches!(a.status, Status::Holding { token, .. } if token == fencing_token.get()))
            .cloned()
            .ok_or(Rejection::StaleToken)?;
        self.end_acquisition(&holder, EndReason::Broken, events);
        Ok(Reply::Broken {
            session_id: holder.session_id,
            acquire_id: holder.acquire_id,
            names: holder.lock_names(),
        })
    }

    fn raise_token_floor(&mut self, floor: FencingToken) -> Result<Reply, Rejection> {
        const FLOOR_MAX: u64 = 1 << 62;
        if floor.get() > FLOOR_MAX {
            return Err(Rejection::TokenFloorTooHigh);
        }
        self.last_token = self.last_token.max(floor.get());
        Ok(Reply::TokenFloor { floor: FencingToken::new(self.last_token) })
    }

    /// Ends the overdue sessions and then the overdue waits, each in the order of their deadlines.
    fn expire(&mut self, events: &mut Vec<Event>) -> Reply {
        let mut expired: Vec<_> = self.sessions.iter().filter(|s| s.is_overdue(self.now)).cloned().collect();
        expired.sort_by_key(|s| (s.deadline(), s.id));
        for session in &expired {
            self.end_session(session.id, EndReason::SessionExpired, events);
        }

        let mut timed_out: Vec<_> =
            self.acquisitions.iter().filter(|a| a.is_overdue(self.now)).cloned().collect();
        // The sort is stable, so equal deadlines keep their arrival order.
        timed_out.sort_by_key(|a| a.wait_deadline);
        for acquisition in &timed_out {
            self.end_acquisition(acquisition, EndReason::TimedOut, events);
        }

        Reply::Expired { sessions: expired.len() as u64, waits: timed_out.len() as u64 }
    }

    /// Grants the locks of each waiting acquisition that no earlier one blocks.
    fn grant(&mut self, events: &mut Vec<Event>) {
        for position in 0..self.acquisitions.len() {
            let (earlier, rest) = self.acquisitions.split_at_mut(position);
            let candidate = &mut rest[0];
            if candidate.status != Status::Waiting || earlier.iter().any(|a| a.blocks(candidate)) {
                continue;
            }

            self.last_token += 1;
            candidate.status = Status::Holding { token: self.last_token, since: self.now };
            events.push(Event::Granted {
                session_id: candidate.session_id,
                acquire_id: candidate.acquire_id,
                fencing_token: FencingToken::new(self.last_token),
                names: candidate.lock_names(),
            });
        }
    }

    /// Ends an active acquisition, given a copy of it.
    fn end_acquisition(&mut self, acquisition: &Acquisition, reason: EndReason, events: &mut Vec<Event>) {
        let Acquisition { session_id, acquire_id, .. } = *acquisition;
        self.find(session_id, acquire_id).unwrap().status = Status::Ended(reason);

        let names = acquisition.lock_names();
        events.push(match acquisition.status {
            Status::Holding { token, .. } => {
                let fencing_token = FencingToken::new(token);
                Event::Released { session_id, acquire_id, fencing_token, names, reason }
            }
            _ => Event::WaitEnded { session_id, acquire_id, names, reason },
        });
        self.forget_acknowledged();
    }

    fn end_session(&mut self, id: SessionId, reason: EndReason, events: &mut Vec<Event>) {
        if !self.sessions.iter().any(|s| s.id == id) {
            return;
        }
        let mut active: Vec<_> = self.acquisitions_of(id).filter(|a| a.is_active()).cloned().collect();
        active.sort_by_key(|a| a.acquire_id);
        for acquisition in &active {
            self.end_acquisition(acquisition, reason, events);
        }
        self.acquisitions.retain(|a| a.session_id != id);
        self.sessions.retain(|s| s.id != id);
    }

    /// Forgets finished acquisitions that the client has acknowledged, except broken ones.
    fn forget_acknowledged(&mut self) {
        let sessions = &self.sessions;
        self.acquisitions.retain(|a| {
            let session = sessions.iter().find(|s| s.id == a.session_id).unwrap();
            a.is_active() || a.is_broken() || !session.has_acknowledged(a.acquire_id)
        });
    }

    fn insert_tombstone(&mut self, session_id: SessionId, acquire_id: AcquireId) -> Result<Reply, Rejection> {
        self.check_new_id(session_id, acquire_id)?;
        self.acquisitions.push(Acquisition {
            session_id,
            acquire_id,
            names: vec![],
            wait_deadline: 0,
            deliveries: BTreeSet::new(),
            status: Status::Tombstone,
        });
        Err(Rejection::NotHeld)
    }

    fn check_new_id(&mut self, session_id: SessionId, acquire_id: AcquireId) -> Result<(), Rejection> {
        if self.session(session_id)?.has_acknowledged(acquire_id) {
            return Err(Rejection::Acknowledged);
        }
        if self.acquisitions_of(session_id).count() == self.limits.acquisitions_per_session {
            return Err(Rejection::TooManyUnacknowledged);
        }
        if self.acquisitions.len() == self.limits.acquisitions {
            return Err(Rejection::TooManyAcquisitions);
        }
        Ok(())
    }

    fn check_queue_limits(&self, names: &[LockName]) -> Result<(), Rejection> {
        // The first in a queue does not count towards the limit.
        if names.iter().any(|name| self.queue(name).count() > self.limits.waiters_per_name) {
            return Err(Rejection::TooManyWaiters);
        }

        let mut all_names = BTreeSet::from_iter(self.names_in_use());
        all_names.extend(names.iter().cloned());
        if all_names.len() > self.limits.names {
            return Err(Rejection::TooManyNames);
        }
        Ok(())
    }

    fn acquisitions_of(&self, session_id: SessionId) -> impl Iterator<Item = &Acquisition> {
        self.acquisitions.iter().filter(move |a| a.session_id == session_id)
    }

    fn session(&mut self, id: SessionId) -> Result<&mut Session, Rejection> {
        self.sessions.iter_mut().find(|s| s.id == id).ok_or(Rejection::SessionExpired)
    }

    fn find(&mut self, session_id: SessionId, acquire_id: AcquireId) -> Option<&mut Acquisition> {
        self.acquisitions.iter_mut().find(|a| a.session_id == session_id && a.acquire_id == acquire_id)
    }

    /// Returns the holder and the waiters of a name, in the order of their arrival.
    fn queue(&self, name: &LockName) -> impl Iterator<Item = &Acquisition> {
        self.acquisitions.iter().filter(move |a| a.is_active() && a.names.contains(name))
    }

    /// Returns the sorted names of the locks that have a holder or waiters.
    fn names_in_use(&self) -> Vec<LockName> {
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
