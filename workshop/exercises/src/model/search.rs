//! A breadth-first search over the interleavings of two *copies* (processes) of the learner's program. It
//! uses only calls known from earlier runs, and finds the shortest failure first.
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
/// How many iterations at the start of a loop must be interleaved with the other copy for a program to pass.
pub(crate) const FIRST_ITERATIONS: usize = 3;
/// The same for the end of a loop.
const LAST_ITERATIONS: usize = 2;
/// Replaces [`FIRST_ITERATIONS`] if the run budget allows. It is well below [`REPEATS_MAX`], so that
/// a loop does not count as endless merely because every iteration was interrupted.
pub(crate) const INTERRUPTED_ITERATIONS_MAX: usize = 12;

/// How the search treats a bounded loop.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loops {
    /// After the first iterations, the rest of the loop is one move.
    Uninterrupted,
    /// Each call is a separate move in the given number of initial iterations, and in the final
    /// [`LAST_ITERATIONS`].
    Interrupted(usize),
}

/// The result of one search.
#[derive(Default)]
pub(crate) struct Findings {
    /// The interleavings after which a copy's next action is unknown.
    pub(crate) questions: Vec<(Interleaving, CopyId)>,
    pub(crate) stop: Option<Stop>,
    /// One interleaving for each correct final state.
    pub(crate) complete: Vec<Interleaving>,
    /// The number of interleavings tried: the complete ones, plus those as long as the one that stopped the
    /// search.
    pub(crate) interleaving_count: u64,
    /// Whether some interleavings were left out, because several loop iterations ran as one move.
    pub(crate) is_partial: bool,
    /// Whether a buyer has given up in a conflict, although a seat was free.
    pub(crate) gives_up: bool,
    /// The first interleaving in which a copy ends with a lock.
    pub(crate) kept_lock: Option<(Interleaving, Violation)>,
    /// The interleavings after which a polling copy counts as blocked, although it might give up later.
    pub(crate) waits: Vec<(Interleaving, CopyId)>,
}

/// Why a search ended early.
pub(crate) enum Stop {
    Violation(Interleaving, Violation),
    /// Neither copy can move, and this one is stuck in a loop rather than waiting for a lock.
    Endless(Interleaving, CopyId),
    /// The search needs more than [`STATES_MAX`] states, or more program runs than the judge allows.
    TooLarge,
}

/// Searches all continuations of `start` that `behaviour` knows.
pub(crate) fn search(start: Interleaving, loops: Loops, behaviour: &mut Behaviour) -> Findings {
    let nodes = BOTH.map(|who| NodeId::start(start.world(), who));
    let mut search = Search {
        ends_are_moves: behaviour.has_call(|call| matches!(call, Call::Lock { wait: false, .. })),
        loops,
        behaviour,
        frontier: BTreeMap::new(),
        asked: HashSet::new(),
        findings: Findings::default(),
    };
    search.add(State { interleaving: start, nodes, interleaving_count: 1 });
    let stop = search.run();
    Findings { stop, ..search.findings }
}

/// Records where a copy is left polling, unless it is already listed with a similar call.
pub(crate) fn add_wait(waits: &mut Vec<(Interleaving, CopyId)>, interleaving: Interleaving, who: CopyId) {
    let is_known = |(known, poller): &(Interleaving, CopyId)| {
        let last_calls = known.seen_by(*poller).last().zip(interleaving.seen_by(who).last());
        *poller == who
            && last_calls.is_some_and(|((known_call, _), (new_call, _))| known_call.is_like(new_call))
    };
    if !waits.iter().any(is_known) {
        waits.push((interleaving, who));
    }
}

struct Search<'a> {
    behaviour: &'a mut Behaviour,
    /// Whether exiting with a lock held is a separate move (see the module doc).
    ends_are_moves: bool,
    loops: Loops,
    /// The states still to visit, keyed by their number of steps.
    frontier: BTreeMap<usize, Level>,
    /// The nodes for which a question has been recorded.
    asked: HashSet<(CopyId, NodeId)>,
    findings: Findings,
}

/// One level of the search: the states after the same number of steps, in order of discovery.
#[derive(Default)]
struct Level {
    states: Vec<State>,
    /// The position of each state in `states`, for merging equivalent ones.
    index: HashMap<([NodeId; 2], StateKey), usize>,
}

/// A class of equivalent interleavings, represented by the first one found.
#[derive(Clone)]
struct State {
    interleaving: Interleaving,
    /// Each copy's position in its tree of known calls.
    nodes: [NodeId; 2],
    /// The number of interleavings that lead here.
    interleaving_count: u64,
}

impl Search<'_> {
    /// Visits the states level by level. Returns the reason if it stops early.
    fn run(&mut self) -> Option<Stop> {
        let mut visited = 0;
        while let Some((_, Level { states, .. })) = self.frontier.pop_first() {
            visited += states.len();
            if visited > STATES_MAX {
                return Some(Stop::TooLarge);
            }
            let tried_count = states
                .iter()
                .map(|state| state.interleaving_count)
                .fold(self.findings.interleaving_count, u64::saturating_add);

            // This check comes first for the whole level, because it needs no further run of the program.
            let violation = states.iter().find_map(|state| {
                let violation = state.interleaving.shop.violation_now()?;
                Some(Stop::Violation(state.interleaving.clone(), violation))
            });
            let stop = violation.or_else(|| states.into_iter().find_map(|state| self.visit(state)));
            if stop.is_some() {
                self.findings.interleaving_count = tried_count;
                return stop;
            }
        }
        None
    }

    /// Queues a state, or merges it into an equivalent one. Copies with no calls left exit first.
    fn add(&mut self, mut state: State) {
        for who in BOTH {
            if state.interleaving.has_ended(who) || !self.is_at_end(&state, who) {
                continue;
            }
            if self.findings.kept_lock.is_none() {
                self.findings.kept_lock = state.interleaving.kept_lock_violation(who);
            }
            let ends_later = self.ends_are_moves && state.interleaving.holds_locks(who);
            if !ends_later {
                state.interleaving.end(who);
            }
        }

        let level = self.frontier.entry(state.interleaving.steps.len()).or_default();
        match level.index.entry((state.nodes, state.interleaving.state_key())) {
            Entry::Occupied(entry) => {
                let first = &mut level.states[*entry.get()];
                first.interleaving_count = first.interleaving_count.saturating_add(state.interleaving_count);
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
        if !can_move.contains(&true) {
            return self.conclude(state);
        }

        for (who, successor) in moves.into_iter().enumerate() {
            let stays_paused = state.interleaving.is_paused(who) && can_move[other(who)];
            if !stays_paused && let Some(successor) = successor {
                self.add(successor);
            }
            self.add_faults(&state, who);
        }
        None
    }

    /// Records a question for each copy whose next action is unknown. Returns whether there is such a copy.
    fn ask_if_unknown(&mut self, state: &State) -> bool {
        let unknown = BOTH.map(|who| self.behaviour.next(who, state.nodes[who]).is_none());
        for who in BOTH {
            if unknown[who] && self.asked.insert((who, state.nodes[who])) {
                self.findings.questions.push((state.interleaving.clone(), who));
            }
        }
        unknown.contains(&true)
    }

    /// Adds the states in which this copy is paused, or in which its next call is lost.
    fn add_faults(&mut self, state: &State, who: CopyId) {
        if state.interleaving.can_pause(who) && !self.is_at_end(state, who) {
            let mut paused = state.clone();
            paused.interleaving.pause(who);
            self.add(paused);
        }

        if let Some(call) = self.next_call(state, who).filter(|call| state.interleaving.can_lose(call)) {
            for loss in [Loss::Reply, Loss::Request] {
                let mut lost = state.clone();
                lost.interleaving.lose(who, &call, loss);
                lost.nodes[who] = self.behaviour.child(who, lost.nodes[who], Reply::Timeout);
                self.add(lost);
            }
        }
    }

    /// Judges a state in which no copy can move.
    fn conclude(&mut self, state: State) -> Option<Stop> {
        let waiting: Vec<_> = BOTH.into_iter().filter(|&who| !state.interleaving.has_ended(who)).collect();
        let wants_lock = |who| matches!(self.next_call(&state, who), Some(Call::Lock { .. }));
        if let Some(&who) = waiting.iter().find(|&&who| !wants_lock(who)) {
            return Some(Stop::Endless(state.interleaving, who));
        }

        let violation = if waiting.is_empty() {
            state.interleaving.violation_at_end()
        } else {
            Some(Violation::Deadlock)
        };
        if let Some(violation) = violation {
            return Some(Stop::Violation(state.interleaving, violation));
        }

        self.findings.interleaving_count =
            self.findings.interleaving_count.saturating_add(state.interleaving_count);
        self.findings.gives_up |= state.interleaving.shop.unsold(BOTH.len() as i32).is_some();
        self.findings.complete.push(state.interleaving);
        None
    }

    /// Executes the next call of a copy, or its whole loop if it polls. Returns `None` if it waits or has
    /// ended.
    fn advance(&mut self, from: &State, who: CopyId) -> Option<State> {
        let mut state = from.clone();
        self.step(&mut state, who)?;
        if !state.interleaving.is_polling(who) {
            return Some(state);
        }

        if let Loops::Interrupted(first_iterations) = self.loops
            && let Some(end) = self.finish_loop(state.clone(), who, /* other_waits */ false)
        {
            // If the rest of the loop is unknown, jump to the last known state, which raises that question.
            if self.behaviour.next(who, end.nodes[who]).is_none() {
                return Some(end);
            }

            // The middle iterations are one move, so the other copy cannot interrupt them.
            let middle = first_iterations + 1..=end.interleaving.repeats(who).saturating_sub(LAST_ITERATIONS);
            while middle.contains(&state.interleaving.repeats(who))
                && state.interleaving.steps.len() < end.interleaving.steps.len()
            {
                self.findings.is_partial = true;
                self.step(&mut state, who)?;
            }
            return Some(state);
        }

        // The rest of the loop is one move.
        self.findings.is_partial = true;
        let other_waits = self.step_if_progress(from, other(who)).is_none();
        self.finish_loop(state, who, other_waits)
    }

    /// Executes the calls of a copy for as long as it polls. Returns `None` if its loop does not end.
    /// `other_waits` says that the other copy is blocked, and may take over as soon as it can make progress.
    fn finish_loop(&mut self, mut state: State, who: CopyId, other_waits: bool) -> Option<State> {
        while state.interleaving.is_polling(who) && state.interleaving.shop.violation_now().is_none() {
            // A loop may release a lock and take it again. With fair scheduling, a waiting copy gets it in
            // between.
            if other_waits && let Some(state) = self.step_if_progress(&state, other(who)) {
                return Some(state);
            }

            let repeats_a_call = match self.behaviour.next(who, state.nodes[who]) {
                Some(Next::Call(call)) => state.interleaving.seen_by(who).any(|(seen, _)| seen.is_like(call)),
                Some(Next::End) | None => false,
            };
            if repeats_a_call && state.interleaving.repeats(who) >= REPEATS_MAX {
                add_wait(&mut self.findings.waits, state.interleaving, who);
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
        (!from.interleaving.is_paused(who) && !state.interleaving.is_polling(who)).then_some(state)
    }

    /// Executes a copy's next call or its exit. Returns `None` if it is blocked or has ended, or if its next
    /// action is unknown.
    fn step(&mut self, state: &mut State, who: CopyId) -> Option<()> {
        if self.is_at_end(state, who) && !state.interleaving.has_ended(who) {
            state.interleaving.end_as_step(who);
            return Some(());
        }
        let call = self.next_call(state, who)?;
        let reply = state.interleaving.call(who, &call)?;
        state.nodes[who] = self.behaviour.child(who, state.nodes[who], reply);
        Some(())
    }

    /// Returns whether the copy is known to make no further call.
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
