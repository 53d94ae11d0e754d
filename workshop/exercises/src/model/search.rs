//! A breadth-first search over the interleavings of the known calls, so the shortest failure is found first.
//!
//! Interleavings with the same replies to each copy and the same shop state are equivalent. They are all
//! counted, but only the first is extended. Where a copy's next call is unknown, the search records a
//! *question*, which the judge answers by running the program. A result without questions is final.
//!
//! A polling copy would have infinitely many interleavings. So its whole loop is one move, enabled only if
//! the loop ends. Otherwise the copy blocks, as it would on a lock. A bounded loop, such as one with three
//! attempts, has a finite but often large number of interleavings. [`Loops`] says whether the search tries
//! them.
//!
//! Exiting with a lock held is a violation. The search records it and continues, because a race is the more
//! important lesson. The locks then expire some time after the last call, and only a non-blocking lock call
//! can observe when. So the exit is a separate move only in programs that have such a call.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};

use super::behaviour::{Behaviour, NodeId};
use super::call::{Call, Next, Reply};
use super::interleaving::{Interleaving, Loss, REPEATS_MAX, StateKey};
use super::shop::Violation;
use super::{BOTH, CopyId, other};

/// The maximum number of distinct states in one search.
pub(crate) const STATES_MAX: usize = 100_000;
/// A program passes only after the other copy has interrupted its loops in this many first iterations, and in
/// the last [`LAST_TURNS`].
pub(crate) const FIRST_TURNS: usize = 3;
const LAST_TURNS: usize = 2;
/// How many first iterations are interrupted if the budget allows. It is well below [`REPEATS_MAX`], so that
/// a loop does not count as endless merely because every iteration was interrupted.
pub(crate) const INTERRUPTED_TURNS_MAX: usize = 12;

/// How the search treats a bounded loop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loops {
    /// After the first iterations, the rest of the loop is one move.
    Whole,
    /// Each call is a separate move in this many first iterations, and in the last [`LAST_TURNS`].
    Interrupted(usize),
}

#[derive(Default)]
pub(crate) struct Findings {
    /// The interleavings after which a copy's next action is unknown.
    pub(crate) questions: Vec<(Interleaving, CopyId)>,
    pub(crate) stop: Option<Stop>,
    /// One interleaving for each correct final state.
    pub(crate) complete: Vec<Interleaving>,
    /// The number of interleavings tried: the complete ones, plus those as long as the one that stopped the
    /// search.
    pub(crate) orders: u64,
    /// Whether a copy has repeated a call so often that the search has left out some orders.
    pub(crate) has_repeats: bool,
    /// Whether a buyer has given up in a conflict, although a seat was free.
    pub(crate) gives_up: bool,
    /// The first order in which a copy ends with a lock.
    pub(crate) kept_lock: Option<(Interleaving, Violation)>,
    /// Orders after which a copy counts as waiting, although it might give up later.
    pub(crate) waits: Vec<(Interleaving, CopyId)>,
}

/// Why a search ended early.
pub(crate) enum Stop {
    Violation(Interleaving, Violation),
    Endless(Interleaving, CopyId),
    TooLarge,
}

pub(crate) fn search(start: Interleaving, loops: Loops, behaviour: &mut Behaviour) -> Findings {
    let nodes = BOTH.map(|who| NodeId::start(start.world(), who));
    let mut search = Search {
        ends_are_moves: behaviour.has_call(|call| matches!(call, Call::Lock { wait: false, .. })),
        loops,
        behaviour,
        by_length: BTreeMap::new(),
        asked: HashSet::new(),
        findings: Findings::default(),
    };
    search.add(State { order: start, nodes, orders: 1 });
    let stop = search.run();
    Findings { stop, ..search.findings }
}

/// Records where a copy is left polling, unless it is already listed with a similar call.
pub(crate) fn add_wait(waits: &mut Vec<(Interleaving, CopyId)>, order: Interleaving, who: CopyId) {
    let is_known = |(known, by): &(Interleaving, CopyId)| {
        let calls = known.seen_by(*by).last().zip(order.seen_by(who).last());
        *by == who && calls.is_some_and(|(known, new)| known.0.is_like(new.0))
    };
    if !waits.iter().any(is_known) {
        waits.push((order, who));
    }
}

struct Search<'a> {
    behaviour: &'a mut Behaviour,
    ends_are_moves: bool,
    loops: Loops,
    by_length: BTreeMap<usize, Level>,
    asked: HashSet<(CopyId, NodeId)>,
    findings: Findings,
}

/// One level of the search: the states after the same number of steps, in order of discovery.
#[derive(Default)]
struct Level {
    states: Vec<State>,
    index: HashMap<([NodeId; 2], StateKey), usize>,
}

#[derive(Clone)]
struct State {
    order: Interleaving,
    nodes: [NodeId; 2],
    /// The number of orders that lead here.
    orders: u64,
}

impl Search<'_> {
    fn run(&mut self) -> Option<Stop> {
        let mut visited = 0;
        while let Some((_, Level { states, .. })) = self.by_length.pop_first() {
            visited += states.len();
            if visited > STATES_MAX {
                return Some(Stop::TooLarge);
            }
            let tried =
                states.iter().map(|state| state.orders).fold(self.findings.orders, u64::saturating_add);
            // This check comes first for the whole level, because it needs no further run of the program.
            let wrong = |State { order, .. }: &State| {
                order.shop.violation_now().map(|wrong| Stop::Violation(order.clone(), wrong))
            };
            let stop = states
                .iter()
                .find_map(wrong)
                .or_else(|| states.into_iter().find_map(|state| self.visit(state)));
            if stop.is_some() {
                self.findings.orders = tried;
                return stop;
            }
        }
        None
    }

    fn add(&mut self, mut state: State) {
        for who in BOTH {
            if state.order.has_ended(who) || !self.is_at_end(&state, who) {
                continue;
            }
            if self.findings.kept_lock.is_none() {
                self.findings.kept_lock = state.order.end_with_lock(who);
            }
            if !(self.ends_are_moves && state.order.holds_locks(who)) {
                state.order.end(who);
            }
        }
        let level = self.by_length.entry(state.order.steps.len()).or_default();
        match level.index.entry((state.nodes, state.order.state_key())) {
            Entry::Occupied(entry) => {
                let first = &mut level.states[*entry.get()];
                first.orders = first.orders.saturating_add(state.orders);
            }
            Entry::Vacant(entry) => {
                entry.insert(level.states.len());
                level.states.push(state);
            }
        }
    }

    /// Adds each state that can follow this one.
    fn visit(&mut self, state: State) -> Option<Stop> {
        if self.ask_if_unknown(&state) {
            return None;
        }
        let moves = BOTH.map(|who| self.advance(&state, who));
        let can_move = moves.each_ref().map(Option::is_some);
        if can_move == [false; 2] {
            return self.conclude(state);
        }
        for (who, moved) in moves.into_iter().enumerate() {
            let stays_paused = state.order.is_paused(who) && can_move[other(who)];
            if !stays_paused && let Some(moved) = moved {
                self.add(moved);
            }
            self.add_faults(&state, who);
        }
        None
    }

    fn ask_if_unknown(&mut self, state: &State) -> bool {
        let unknown = BOTH.map(|who| self.behaviour.next(who, state.nodes[who]).is_none());
        for who in BOTH {
            if unknown[who] && self.asked.insert((who, state.nodes[who])) {
                self.findings.questions.push((state.order.clone(), who));
            }
        }
        unknown.contains(&true)
    }

    fn add_faults(&mut self, state: &State, who: CopyId) {
        if state.order.can_pause(who) && !self.is_at_end(state, who) {
            let mut paused = state.clone();
            paused.order.pause(who);
            self.add(paused);
        }
        if let Some(call) = self.next_call(state, who).filter(|call| state.order.can_lose(call)) {
            for loss in [Loss::Reply, Loss::Request] {
                let mut lost = state.clone();
                lost.order.lose(who, &call, loss);
                lost.nodes[who] = self.behaviour.after(who, lost.nodes[who], Reply::Timeout);
                self.add(lost);
            }
        }
    }

    /// Judges a state in which no copy can move.
    fn conclude(&mut self, state: State) -> Option<Stop> {
        let waiting: Vec<_> = BOTH.into_iter().filter(|&who| !state.order.has_ended(who)).collect();
        let wants_lock = |who| matches!(self.next_call(&state, who), Some(Call::Lock { .. }));
        if let Some(&who) = waiting.iter().find(|&&who| !wants_lock(who)) {
            return Some(Stop::Endless(state.order, who));
        }
        let wrong =
            if waiting.is_empty() { state.order.violation_at_end() } else { Some(Violation::Deadlock) };
        if let Some(wrong) = wrong {
            return Some(Stop::Violation(state.order, wrong));
        }
        self.findings.orders = self.findings.orders.saturating_add(state.orders);
        self.findings.gives_up |= state.order.shop.unsold(2).is_some();
        self.findings.complete.push(state.order);
        None
    }

    /// Executes the next call of a copy, or its whole loop if it polls. Returns `None` if it waits or has
    /// ended.
    fn advance(&mut self, from: &State, who: CopyId) -> Option<State> {
        let mut state = from.clone();
        self.step(&mut state, who)?;
        if !state.order.is_polling(who) {
            return Some(state);
        }
        if let Loops::Interrupted(first_turns) = self.loops
            && let Some(end) = self.finish_loop(state.clone(), who, false)
        {
            // If the rest of the loop is unknown, jump to the last known state, which raises that question.
            if self.behaviour.next(who, end.nodes[who]).is_none() {
                return Some(end);
            }
            let middle = first_turns + 1..=end.order.repeats(who).saturating_sub(LAST_TURNS);
            while middle.contains(&state.order.repeats(who))
                && state.order.steps.len() < end.order.steps.len()
            {
                self.findings.has_repeats = true;
                self.step(&mut state, who)?;
            }
            return Some(state);
        }
        self.findings.has_repeats = true;
        let other_waits = self.step_if_progress(from, other(who)).is_none();
        self.finish_loop(state, who, other_waits)
    }

    /// Executes the calls of a copy for as long as it polls. Returns `None` if its loop does not end.
    fn finish_loop(&mut self, mut state: State, who: CopyId, other_waits: bool) -> Option<State> {
        while state.order.is_polling(who) && state.order.shop.violation_now().is_none() {
            // A loop may release a lock and take it again. With fair scheduling, a waiting copy gets it in
            // between.
            if other_waits && let Some(state) = self.step_if_progress(&state, other(who)) {
                return Some(state);
            }
            let repeats_a_call = match self.behaviour.next(who, state.nodes[who]) {
                Some(Next::Call(call)) => state.order.seen_by(who).any(|(seen, _)| seen.is_like(call)),
                Some(Next::End) | None => false,
            };
            if repeats_a_call && state.order.repeats(who) >= REPEATS_MAX {
                add_wait(&mut self.findings.waits, state.order, who);
                return None;
            }
            if !repeats_a_call || self.step(&mut state, who).is_none() {
                break;
            }
        }
        Some(state)
    }

    /// Executes the next call of a copy, unless the copy is paused, waits, or would only poll.
    fn step_if_progress(&mut self, from: &State, who: CopyId) -> Option<State> {
        let mut state = from.clone();
        self.step(&mut state, who)?;
        (!from.order.is_paused(who) && !state.order.is_polling(who)).then_some(state)
    }

    fn step(&mut self, state: &mut State, who: CopyId) -> Option<()> {
        if self.is_at_end(state, who) && !state.order.has_ended(who) {
            state.order.end_as_step(who);
            return Some(());
        }
        let call = self.next_call(state, who)?;
        let reply = state.order.call(who, &call)?;
        state.nodes[who] = self.behaviour.after(who, state.nodes[who], reply);
        Some(())
    }

    fn is_at_end(&self, state: &State, who: CopyId) -> bool {
        self.behaviour.next(who, state.nodes[who]) == Some(&Next::End)
    }

    fn next_call(&self, state: &State, who: CopyId) -> Option<Call> {
        match self.behaviour.next(who, state.nodes[who])? {
            Next::Call(call) => Some(call.clone()),
            Next::End => None,
        }
    }
}
