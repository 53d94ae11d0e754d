//! An interleaving of the calls of two *copies* (processes) of the learner's program.
//!
//! The search and the judge extend it step by step. Each call is executed against the model shop as it is
//! added.

use super::call::{Call, Name, Reply};
use super::locks::Locks;
use super::shop::{Shop, Violation};
use super::world::World;
use super::{BOTH, CopyId, Faults, other};

/// How many requests or replies the search may drop per interleaving. Two losses defeat a single retry.
pub(crate) const LOSSES_MAX: u8 = 2;
/// A copy that gets the same reply to the same call this often counts as waiting in the search.
pub(crate) const REPEATS_MAX: usize = 25;
/// The maximum number of calls per copy in one interleaving.
pub(crate) const CALLS_MAX: usize = 200;

/// The steps so far, and the resulting state.
#[derive(Clone)]
pub(crate) struct Interleaving {
    pub(crate) steps: Vec<(CopyId, Step)>,
    pub(crate) shop: Shop,
    locks: Locks,
    /// The kind of fault that may be injected.
    faults: Faults,
    /// The number of pauses or losses so far.
    faults_used: u8,
    /// The copy that is in a [`Faults::LongPause`].
    paused: Option<CopyId>,
    /// Whether the copies have run at the same time, or one has lost its locks.
    had_conflict: bool,
    copies: [Progress; 2],
}

/// One thing that a copy does, or that happens to it.
#[derive(Clone)]
pub(crate) enum Step {
    Call(Call, Reply),
    /// A call that times out, because its request or its reply is lost.
    Lost(Call, Loss),
    /// The copy is paused for so long that its locks expire.
    Pause,
    /// The copy ends while it holds locks.
    End,
}

/// Which half of a call is lost. After a lost reply, the call has still taken effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    Reply,
    Request,
}

/// The state that, together with each copy's replies, determines how an interleaving can continue.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct StateKey {
    shop: Shop,
    held_locks: [Vec<Name>; 2],
    faults_used: u8,
    paused: Option<CopyId>,
    had_conflict: bool,
}

/// How far one copy has got.
#[derive(Clone, Copy, Default)]
struct Progress {
    /// How often the copy's latest call and reply have occurred as a pair.
    repeats: usize,
    /// Whether the copy is in a loop that repeats a call and gets the same reply.
    is_polling: bool,
    has_ended: bool,
}

impl Step {
    /// Returns the step's call, even if it was lost.
    pub(crate) fn call(&self) -> Option<&Call> {
        self.exchange().map(|(call, _)| call)
    }

    /// Returns the step as the program sees it.
    pub(crate) fn exchange(&self) -> Option<(&Call, Reply)> {
        match self {
            Self::Call(call, reply) => Some((call, *reply)),
            Self::Lost(call, _) => Some((call, Reply::Timeout)),
            Self::Pause | Self::End => None,
        }
    }
}

impl Interleaving {
    pub(crate) fn new(world: World, faults: Faults) -> Self {
        Self {
            steps: Vec::new(),
            shop: Shop::new(world),
            locks: Locks::default(),
            faults,
            faults_used: 0,
            paused: None,
            had_conflict: false,
            copies: Default::default(),
        }
    }

    /// Adds a call. Returns `None`, and adds nothing, if it must wait for a lock.
    pub(crate) fn call(&mut self, who: CopyId, call: &Call) -> Option<Reply> {
        let reply = self.shop.execute(&mut self.locks, who, call)?;

        // A long pause ends when the paused copy continues, or when the other one has written.
        let is_accepted_write = matches!(call, Call::Write { .. }) && reply == Reply::Done;
        if self.is_paused(who) || is_accepted_write {
            self.paused = None;
        }

        self.had_conflict |= !self.is_alone(who);
        self.count_repeats(who, call, reply);
        self.steps.push((who, Step::Call(call.clone(), reply)));
        Some(reply)
    }

    /// Returns whether the request or the reply of this call may be dropped.
    pub(crate) fn can_lose(&self, call: &Call) -> bool {
        self.faults == Faults::Losses && self.faults_used < LOSSES_MAX && matches!(call, Call::Charge { .. })
    }

    /// Adds a call to which the copy gets [`Reply::Timeout`].
    pub(crate) fn lose(&mut self, who: CopyId, call: &Call, loss: Loss) {
        if loss == Loss::Reply {
            self.shop.execute(&mut self.locks, who, call);
        }
        self.faults_used = self.faults_used.saturating_add(1);
        self.count_repeats(who, call, Reply::Timeout);
        self.steps.push((who, Step::Lost(call.clone(), loss)));
    }

    /// Returns whether this copy may be paused. An interleaving has at most one pause, of a lock holder.
    pub(super) fn can_pause(&self, who: CopyId) -> bool {
        matches!(self.faults, Faults::LongPause | Faults::AnyPause)
            && self.faults_used == 0
            && self.holds_locks(who)
    }

    /// Adds a pause, during which the copy's locks expire.
    pub(super) fn pause(&mut self, who: CopyId) {
        self.locks.end_session(who);
        self.faults_used += 1;
        self.had_conflict = true;
        self.paused = (self.faults == Faults::LongPause).then_some(who);
        self.steps.push((who, Step::Pause));
    }

    /// Notes that a copy has ended, and lets its locks expire.
    pub(crate) fn end(&mut self, who: CopyId) {
        if !self.copies[who].has_ended {
            self.copies[who].has_ended = true;
            self.locks.end_session(who);
        }
    }

    /// Adds the end of a copy as a separate step.
    pub(crate) fn end_as_step(&mut self, who: CopyId) {
        self.end(who);
        self.copies[who].is_polling = false;
        self.steps.push((who, Step::End));
    }

    /// If the copy holds a lock, returns this interleaving extended by its exit, and the resulting violation.
    pub(crate) fn kept_lock_violation(&self, who: CopyId) -> Option<(Self, Violation)> {
        if !self.holds_locks(who) {
            return None;
        }
        let mut interleaving = self.clone();
        interleaving.end_as_step(who);
        Some((interleaving, Violation::KeptLock { who }))
    }

    /// Checks what must be true when both copies have ended.
    pub(crate) fn violation_at_end(&self) -> Option<Violation> {
        self.shop.violation_at_end(self.had_conflict)
    }

    pub(crate) fn world(&self) -> World {
        self.shop.world
    }

    pub(crate) fn holds_locks(&self, who: CopyId) -> bool {
        !self.locks.held_by(who).is_empty()
    }

    /// Returns the calls of one copy with their replies.
    pub(crate) fn seen_by(&self, who: CopyId) -> impl Iterator<Item = (&Call, Reply)> {
        self.steps.iter().filter(move |(actor, _)| *actor == who).filter_map(|(_, step)| step.exchange())
    }

    pub(crate) fn has_ended(&self, who: CopyId) -> bool {
        self.copies[who].has_ended
    }

    /// Returns whether the other copy has ended or has not begun, so that there is nothing to wait for.
    pub(crate) fn is_alone(&self, who: CopyId) -> bool {
        self.has_ended(other(who)) || self.seen_by(other(who)).next().is_none()
    }

    /// Returns how often the copy's latest call and reply have occurred as a pair.
    pub(crate) fn repeats(&self, who: CopyId) -> usize {
        self.copies[who].repeats
    }

    pub(crate) fn is_polling(&self, who: CopyId) -> bool {
        self.copies[who].is_polling
    }

    pub(super) fn is_paused(&self, who: CopyId) -> bool {
        self.paused == Some(who)
    }

    pub(super) fn state_key(&self) -> StateKey {
        let held_locks = BOTH.map(|who| self.locks.held_by(who));
        let Self { faults_used, paused, had_conflict, .. } = *self;
        StateKey { shop: self.shop.clone(), held_locks, faults_used, paused, had_conflict }
    }

    /// Updates a copy's loop detection. Call it before adding the step.
    fn count_repeats(&mut self, who: CopyId, call: &Call, reply: Reply) {
        let earlier = self
            .seen_by(who)
            .filter(|(seen_call, seen_reply)| seen_call.is_like(call) && seen_reply.is_like(reply));
        let repeats = 1 + earlier.count();

        let copy = &mut self.copies[who];
        copy.repeats = repeats;
        copy.is_polling = match repeats {
            1 => false,
            // One repeat is not yet a loop, unless it retries a busy lock.
            2 => copy.is_polling || reply == Reply::Busy,
            _ => true,
        };
    }
}
