//! Tries the orders of the known calls, the shortest first.
//!
//! Orders with the same replies to each copy and the same state of the shop have the same future. They are
//! counted, and only the first is continued. Where the next call of a copy is not known, the search leaves a
//! question for the judge. Its result is final when it has no questions.
//!
//! A copy that polls would have infinitely many orders. So its loop is one move, which is possible only if
//! the loop ends. Otherwise the copy waits, as it would for a lock. A loop that ends by itself, such as one
//! with three attempts, has a finite but often large number of orders. [`Loops`] says whether the search
//! tries them.
//!
//! A copy that ends with locks is wrong. The search notes this and continues, because a race is the more
//! important lesson. The locks then expire some time after the last call. Only a call that does not wait for
//! a lock can notice that time. So the end is a separate move only in programs that have such a call.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};

use super::behaviour::{Behaviour, View};
use super::call::{Call, Next, Reply};
use super::interleaving::{Loss, Order, REPEATS_MAX, Situation};
use super::shop::Wrong;
use super::{BOTH, Who, other};

/// Different states in one search.
pub(crate) const STATES_MAX: usize = 100_000;
/// The other copy must have interrupted a loop in its first and last turns before a program passes.
pub(crate) const FIRST_TURNS: usize = 3;
const LAST_TURNS: usize = 2;
/// First turns in which it does so if there are few orders. It is well below [`REPEATS_MAX`], so that a copy
/// does not count as endless only because it was interrupted in each turn.
pub(crate) const INTERRUPTED_TURNS_MAX: usize = 12;

/// What the search does with a loop that ends by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loops {
    /// After its first turns, the rest is one move.
    Whole,
    /// Each call in so many first turns is a move, and each in the [`LAST_TURNS`].
    Interrupted(usize),
}

#[derive(Default)]
pub(crate) struct Findings {
    /// What does this copy do after this order?
    pub(crate) questions: Vec<(Order, Who)>,
    pub(crate) stop: Option<Stop>,
    /// One order for each state in which both copies have ended well.
    pub(crate) complete: Vec<Order>,
    /// The complete orders, and those that are as long as the one that stopped the search.
    pub(crate) orders: u64,
    /// Whether a copy has repeated a call so often that the search has left out some orders.
    pub(crate) has_repeats: bool,
    /// Whether a buyer has given up in a conflict, although a seat was free.
    pub(crate) gives_up: bool,
    /// The first order in which a copy ends with a lock.
    pub(crate) kept_lock: Option<(Order, Wrong)>,
    /// Orders after which a copy counts as waiting, although it might give up later.
    pub(crate) waits: Vec<(Order, Who)>,
}

/// Why a search ended early.
pub(crate) enum Stop {
    Wrong(Order, Wrong),
    Endless(Order, Who),
    TooLarge,
}

pub(crate) fn search(start: Order, loops: Loops, behaviour: &mut Behaviour) -> Findings {
    let views = BOTH.map(|who| View::start(start.world(), who));
    let mut search = Search {
        ends_are_moves: behaviour.has_call(|call| matches!(call, Call::Lock { wait: false, .. })),
        loops,
        behaviour,
        by_length: BTreeMap::new(),
        asked: HashSet::new(),
        findings: Findings::default(),
    };
    search.add(State { order: start, views, orders: 1 });
    let stop = search.run();
    Findings { stop, ..search.findings }
}

/// Adds an order in which a copy waits, unless the list has one in which it waits with the same call.
pub(crate) fn add_wait(waits: &mut Vec<(Order, Who)>, order: Order, who: Who) {
    let is_known = |(known, by): &(Order, Who)| {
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
    asked: HashSet<(Who, View)>,
    findings: Findings,
}

/// The states after the same number of steps, in the sequence in which they were found.
#[derive(Default)]
struct Level {
    states: Vec<State>,
    index: HashMap<([View; 2], Situation), usize>,
}

#[derive(Clone)]
struct State {
    order: Order,
    views: [View; 2],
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
                order.shop.wrong_now().map(|wrong| Stop::Wrong(order.clone(), wrong))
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
        match level.index.entry((state.views, state.order.situation())) {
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
        let unknown = BOTH.map(|who| self.behaviour.next(who, state.views[who]).is_none());
        for who in BOTH {
            if unknown[who] && self.asked.insert((who, state.views[who])) {
                self.findings.questions.push((state.order.clone(), who));
            }
        }
        unknown.contains(&true)
    }

    fn add_faults(&mut self, state: &State, who: Who) {
        if state.order.can_pause(who) && !self.is_at_end(state, who) {
            let mut paused = state.clone();
            paused.order.pause(who);
            self.add(paused);
        }
        if let Some(call) = self.next_call(state, who).filter(|call| state.order.can_lose(call)) {
            for loss in [Loss::Reply, Loss::Request] {
                let mut lost = state.clone();
                lost.order.lose(who, &call, loss);
                lost.views[who] = self.behaviour.after(who, lost.views[who], Reply::Timeout);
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
        let wrong = if waiting.is_empty() { state.order.wrong_at_end() } else { Some(Wrong::Deadlock) };
        if let Some(wrong) = wrong {
            return Some(Stop::Wrong(state.order, wrong));
        }
        self.findings.orders = self.findings.orders.saturating_add(state.orders);
        self.findings.gives_up |= state.order.shop.unsold(2).is_some();
        self.findings.complete.push(state.order);
        None
    }

    /// Executes the next call of a copy, or its whole loop if it polls. Returns `None` if it waits or has
    /// ended.
    fn advance(&mut self, from: &State, who: Who) -> Option<State> {
        let mut state = from.clone();
        self.step(&mut state, who)?;
        if !state.order.is_polling(who) {
            return Some(state);
        }
        if let Loops::Interrupted(first_turns) = self.loops
            && let Some(end) = self.finish_loop(state.clone(), who, false)
        {
            // If the rest of the loop is not known yet, the state at its end leads to that question.
            if self.behaviour.next(who, end.views[who]).is_none() {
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
        let other_waits = self.step_with_news(from, other(who)).is_none();
        self.finish_loop(state, who, other_waits)
    }

    /// Executes the calls of a copy for as long as it polls. Returns `None` if its loop does not end.
    fn finish_loop(&mut self, mut state: State, who: Who, other_waits: bool) -> Option<State> {
        while state.order.is_polling(who) && state.order.shop.wrong_now().is_none() {
            // A loop may release a lock and take it again. With fair scheduling, a waiting copy gets it in
            // between.
            if other_waits && let Some(state) = self.step_with_news(&state, other(who)) {
                return Some(state);
            }
            let repeats_a_call = match self.behaviour.next(who, state.views[who]) {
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
    fn step_with_news(&mut self, from: &State, who: Who) -> Option<State> {
        let mut state = from.clone();
        self.step(&mut state, who)?;
        (!from.order.is_paused(who) && !state.order.is_polling(who)).then_some(state)
    }

    fn step(&mut self, state: &mut State, who: Who) -> Option<()> {
        if self.is_at_end(state, who) && !state.order.has_ended(who) {
            state.order.end_as_step(who);
            return Some(());
        }
        let call = self.next_call(state, who)?;
        let reply = state.order.call(who, &call)?;
        state.views[who] = self.behaviour.after(who, state.views[who], reply);
        Some(())
    }

    fn is_at_end(&self, state: &State, who: Who) -> bool {
        self.behaviour.next(who, state.views[who]) == Some(&Next::End)
    }

    fn next_call(&self, state: &State, who: Who) -> Option<Call> {
        match self.behaviour.next(who, state.views[who])? {
            Next::Call(call) => Some(call.clone()),
            Next::End => None,
        }
    }
}
