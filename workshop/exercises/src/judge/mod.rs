//! Finds the verdict: searches, runs the program to answer the questions of the search, and searches again.
//!
//! Runs happen in parallel, but their results are used in the sequence of the questions. So the verdict does
//! not depend on which process is faster.
//!
//! Loops multiply the orders, so the cheap ones come first: loops that are not interrupted, then both copies
//! in step, then loops that are interrupted in their first and last turns, and in others as far as
//! [`LOOP_RUNS_MAX`] allows.
//!
//! The search assumes that the replies alone decide what a copy does. Before a program passes, a few more
//! runs test this: they look for keys and names from the clock, for random decisions, and for two calls at
//! once. Where replies can be lost, a long outage comes last.
//!
//! A program passes only if all of this was completed. A limit of time, calls, runs or states is an
//! [`Error`].

mod clock_names;
mod concurrent;
mod outage;
mod runs;
mod timestamps;
mod waits;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use tokio::sync::Semaphore;

use crate::catalogue::Exercise;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Call, Name, Next};
use crate::model::interleaving::{Order, Step};
use crate::model::search::{FIRST_TURNS, Findings, INTERRUPTED_TURNS_MAX, Loops, Stop, add_wait, search};
use crate::model::shop::Wrong;
use crate::model::world::World;
use crate::model::{Faults, Who};
use crate::program::clock::Moment;
use crate::program::sleeps::Lengths;
use crate::program::{Problem, Program, Running};
use concurrent::Pace;
use runs::blame;

/// Runs of the program for the search in one world, and for the first and last turns of loops in all worlds.
pub(crate) const RUNS_MAX: usize = 2_000;
/// After so many runs for loops, their other turns are left out.
const LOOP_RUNS_MAX: usize = 500;
/// The tries of an outage or of a wait. A loop that outlasts them counts as one that never gives up.
const TRIES_MAX: usize = 1_000;
/// The same for a program whose sleeps take real time. It is more than 100, and than three nested loops of
/// five.
pub(crate) const REAL_TIME_TRIES_MAX: usize = 150;
/// More than there are processors, because programs sleep.
const PARALLEL_RUNS_MAX: usize = 32;
/// Orders that are run again before a program passes, to notice random decisions.
const REPEATED_ORDERS: usize = 4;

pub(crate) struct Verdict {
    pub(crate) tried: Vec<Tried>,
    pub(crate) failure: Option<Failure>,
    /// How long an outage or a wait has lasted at most.
    pub(crate) tries_max: usize,
}

/// What the judge has tried in one world.
pub(crate) struct Tried {
    pub(crate) world: World,
    pub(crate) orders: u64,
    pub(crate) coverage: Coverage,
    pub(crate) gives_up: bool,
    /// The longest orders that end well.
    samples: Vec<Order>,
    kept_lock: Option<(Order, Wrong)>,
}

/// Whether a bound has left orders out.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    AllOrders,
    /// The middle turns of a loop were not interrupted.
    FirstTurns,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FoundBy {
    Search(Loops),
    InStep,
    /// The order went well before, when the clock showed other times.
    Clock,
    Outage,
}

pub(crate) struct Failure {
    pub(crate) wrong: Wrong,
    pub(crate) world: World,
    pub(crate) steps: Vec<(Who, Step)>,
    pub(crate) found_by: FoundBy,
    /// The calls of a deadlock.
    pub(crate) waiting: Vec<(Who, Call)>,
    pub(crate) random_names: Vec<Name>,
    pub(crate) outputs: Vec<(Who, String)>,
    /// Whether `steps` lacks turns of a long loop.
    pub(crate) has_skipped_turns: bool,
}

/// Why there is no verdict.
pub(crate) enum Error {
    Start(io::Error),
    Run {
        world: World,
        who: Who,
        problem: Problem,
        steps: Vec<(Who, Step)>,
        output: String,
    },
    TooLarge,
    /// The verdict depends on whether this key or lock name is made from the real clock.
    UnclearName(Name),
}

impl Error {
    /// Returns whether the judge has reached one of its limits, so that the program may well be right.
    pub(crate) fn is_a_limit(&self) -> bool {
        use Problem::{Endless, Flood, LongLoop, Pauses, Silent, Slow};
        match self {
            Self::Start(_) => false,
            Self::Run { problem, .. } => {
                matches!(problem, Silent | Slow | Pauses | Endless | LongLoop | Flood)
            }
            Self::TooLarge | Self::UnclearName(_) => true,
        }
    }
}

pub(crate) struct Judge<'a> {
    exercise: &'a Exercise,
    program: &'a Program,
    /// Counts the runs.
    progress: &'a ProgressBar,
    behaviour: Behaviour,
    /// Limits the copies before their first call, so that they do not slow each other down until the timeout.
    starting: Semaphore,
    /// Whether the program's helper has replaced its clock and its sleeps.
    controls_clock: AtomicBool,
    sleep_lengths: Lengths,
    /// When each copy starts.
    moments: [Moment; 2],
    /// The turns of each long loop that the search does not see.
    skipped_turns: usize,
    /// Where the latest search has left a loop.
    waits: Vec<(Order, Who)>,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(exercise: &'a Exercise, program: &'a Program, progress: &'a ProgressBar) -> Self {
        let starting = Semaphore::new(2 * std::thread::available_parallelism().map_or(1, usize::from));
        Self {
            exercise,
            program,
            progress,
            behaviour: Behaviour::default(),
            starting,
            controls_clock: AtomicBool::new(false),
            sleep_lengths: Lengths::default(),
            moments: [Moment::First; 2],
            skipped_turns: 0,
            waits: Vec::new(),
        }
    }

    pub(crate) async fn verdict(mut self) -> Result<Verdict, Error> {
        // 1. Both copies start at the same moment.
        let mut verdict = self.search_to_the_end().await?;
        if verdict.failure.is_none() {
            verdict.failure = self.pay_twice_in_one_second().await?;
        }
        if verdict.failure.is_some() {
            return Ok(verdict);
        }
        // 2. The second copy starts later. That matters if the clock has given both the same name.
        self.moments = [Moment::Later; 2];
        let names = self.repeat(&verdict.tried).await?;
        self.moments = [Moment::First, Moment::Later];
        if self.behaviour.shared_names().iter().any(|name| names.changed.contains(name)) {
            self.behaviour.forget(1);
            verdict = self.search_to_the_end().await?;
            verdict.failure = verdict.failure.map(|failure| Failure { found_by: FoundBy::Clock, ..failure });
        }
        // 3. A long outage.
        if verdict.failure.is_none() && self.exercise.faults == Faults::Losses {
            self.skipped_turns = 0;
            let (tried, failure) = self.try_outages().await?;
            verdict.tried.push(tried);
            verdict.failure = failure;
        }
        match self.doubtful(&verdict, &names) {
            Some(name) => Err(Error::UnclearName(name.clone())),
            None => Ok(verdict),
        }
    }

    fn controls_clock(&self) -> bool {
        self.controls_clock.load(Ordering::Relaxed)
    }

    fn tries_max(&self) -> usize {
        if self.controls_clock() { TRIES_MAX } else { REAL_TIME_TRIES_MAX }
    }

    async fn search_all_worlds(&mut self) -> Result<Verdict, Error> {
        let mut tried = Vec::new();
        for world in World::all(self.exercise.goal) {
            let mut runs_left = RUNS_MAX;
            let Findings { stop, complete, orders, has_repeats, gives_up, kept_lock, .. } =
                self.explore(world, Loops::Whole, &mut runs_left).await?;
            let coverage = if has_repeats { Coverage::FirstTurns } else { Coverage::AllOrders };
            let samples = complete.into_iter().rev().take(REPEATED_ORDERS).collect();
            tried.push(Tried { world, orders, coverage, gives_up, samples, kept_lock });
            let failure = match stop {
                Some(stop) => Some(self.show(stop, Loops::Whole).await?),
                None if has_repeats => self.run_together(world, Pace::InStep).await?,
                None => None,
            };
            if failure.is_some() {
                return Ok(Verdict { tried, failure, tries_max: self.tries_max() });
            }
        }
        let mut failure = self.interrupt_loops(&mut tried).await?;
        let kept_locks = tried.iter_mut().filter_map(|tried| tried.kept_lock.take());
        if failure.is_none()
            && let Some((order, wrong)) = kept_locks.min_by_key(|(order, _)| order.steps.len())
        {
            failure = Some(self.show(Stop::Wrong(order, wrong), Loops::Whole).await?);
        }
        Ok(Verdict { tried, failure, tries_max: self.tries_max() })
    }

    /// Searches again in each world in which orders of a loop were left out.
    async fn interrupt_loops(&mut self, tried: &mut [Tried]) -> Result<Option<Failure>, Error> {
        let mut runs = 0;
        for (first_turns, runs_max) in [(FIRST_TURNS, RUNS_MAX), (INTERRUPTED_TURNS_MAX, LOOP_RUNS_MAX)] {
            let loops = Loops::Interrupted(first_turns);
            let mut runs_left = runs_max.saturating_sub(runs);
            for tried in tried.iter_mut().filter(|tried| tried.coverage != Coverage::AllOrders) {
                let findings = self.explore(tried.world, loops, &mut runs_left).await?;
                tried.orders = tried.orders.max(findings.orders);
                tried.gives_up |= findings.gives_up;
                tried.kept_lock = tried.kept_lock.take().or(findings.kept_lock);
                tried.coverage = match findings.stop {
                    // The verdict promises only the first pass.
                    Some(Stop::TooLarge) if first_turns > FIRST_TURNS => Coverage::FirstTurns,
                    Some(stop) => return self.show(stop, loops).await.map(Some),
                    None if findings.has_repeats => Coverage::FirstTurns,
                    None => Coverage::AllOrders,
                };
            }
            runs = runs_max - runs_left;
        }
        Ok(None)
    }

    /// Plays the order that has stopped a search with new copies.
    async fn show(&self, stop: Stop, loops: Loops) -> Result<Failure, Error> {
        match stop {
            Stop::Wrong(order, wrong) => {
                let copies = self.confirm(&order).await?;
                Ok(failure(order, wrong, copies, FoundBy::Search(loops)).await)
            }
            Stop::Endless(order, who) => {
                let mut copy = self.replay(&order, who, None).await?;
                Err(blame(&mut copy, &order, order.steps.len(), Problem::Endless))
            }
            Stop::TooLarge => Err(Error::TooLarge),
        }
    }

    async fn explore(
        &mut self,
        world: World,
        loops: Loops,
        runs_left: &mut usize,
    ) -> Result<Findings, Error> {
        loop {
            let mut findings = search(Order::new(world, self.exercise.faults), loops, &mut self.behaviour);
            // Among interrupted loops, the search for a shorter failure could use up the runs.
            if findings.questions.is_empty() || (loops != Loops::Whole && findings.stop.is_some()) {
                for (order, who) in findings.waits.drain(..) {
                    add_wait(&mut self.waits, order, who);
                }
                return Ok(findings);
            }
            if findings.questions.len() > *runs_left {
                return Ok(Findings { stop: Some(Stop::TooLarge), ..findings });
            }
            *runs_left -= findings.questions.len();
            let answers = stream::iter(findings.questions).map(|(order, who)| self.observe(order, who));
            let answers: Vec<_> = answers.buffered(PARALLEL_RUNS_MAX).try_collect().await?;
            for (order, who, last) in answers {
                self.behaviour.learn(&order, who, last);
            }
        }
    }
}

async fn failure(order: Order, wrong: Wrong, mut copies: Vec<Running>, found_by: FoundBy) -> Failure {
    let mut waiting = Vec::new();
    if wrong == Wrong::Deadlock {
        for copy in &mut copies {
            if let Ok(Next::Call(call)) = copy.next().await {
                waiting.push((copy.who, call));
            }
        }
    }
    let random_names = copies.iter().flat_map(Running::random_names).collect();
    let outputs = copies.iter_mut().map(|copy| (copy.who, copy.output())).collect();
    let has_skipped_turns = copies.iter().any(Running::has_skipped_turns);
    Failure {
        wrong,
        world: order.world(),
        steps: order.steps,
        found_by,
        waiting,
        random_names,
        outputs,
        has_skipped_turns,
    }
}
