//! Finds the verdict: searches, runs the program to answer the questions of the search, and searches again.
//!
//! Runs happen in parallel, but their results are used in the sequence of the questions. So the verdict does not depend
//! on which process is faster.
//!
//! Loops multiply the orders, so the cheap ones come first: loops that are not interrupted, then both copies in step,
//! and then all other orders, as far as [`LOOP_RUNS_MAX`] allows.
//!
//! The search assumes that the replies alone decide what a copy does. Before a program passes, a few more runs test
//! this: they look for keys and names from the clock, for random decisions, and for two calls at once. Where
//! replies can be lost, a long outage comes last.

mod outage;
mod runs;
mod times;
mod together;

use std::io;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use indicatif::ProgressBar;
use tokio::sync::Semaphore;

use crate::catalogue::Exercise;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Call, Name, Next};
use crate::model::order::{Order, Step};
use crate::model::search::{Findings, Loops, Stop, search};
use crate::model::shop::Wrong;
use crate::model::world::World;
use crate::model::{BOTH, Faults, Who};
use crate::program::{Problem, Program, Running};
pub(crate) use outage::OUTAGE_TRIES_MAX;
use runs::{blame, next_second};
use together::Pace;

/// Runs of the program for the search in one world.
pub(crate) const RUNS_MAX: usize = 2_000;
/// Further runs, in all worlds together, for the orders in which a loop is interrupted.
pub(crate) const LOOP_RUNS_MAX: usize = 500;
/// More than there are processors, because programs sleep.
const PARALLEL_RUNS_MAX: usize = 32;
/// Orders that are run again before a program passes, to notice random decisions.
const REPEATED_ORDERS: usize = 4;
/// The delay of each reply in these orders. A program that does not wait for replies sends its next call in this time.
const REPLY_DELAY: Duration = Duration::from_millis(40);

pub(crate) struct Verdict {
    pub(crate) tried: Vec<Tried>,
    pub(crate) failure: Option<Failure>,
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

/// Whether a bound has left orders out. A later variant leaves out more.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Coverage {
    AllOrders,
    /// The later turns of a loop were not interrupted, or not followed.
    FirstTurns,
    /// The orders of the loops need too many runs or states.
    TooManyOrders,
    /// The program sleeps too long for all tries of an outage.
    ShortOutage,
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
}

/// Why there is no verdict.
pub(crate) enum Error {
    Start(io::Error),
    Run { world: World, who: Who, problem: Problem, steps: Vec<(Who, Step)>, output: String },
    TooLarge,
}

pub(crate) struct Judge<'a> {
    exercise: &'a Exercise,
    program: &'a Program,
    /// Counts the runs.
    progress: &'a ProgressBar,
    behaviour: Behaviour,
    /// Limits the copies before their first call, so that they do not slow each other down until the timeout.
    starting: Semaphore,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(exercise: &'a Exercise, program: &'a Program, progress: &'a ProgressBar) -> Self {
        let starting = Semaphore::new(2 * std::thread::available_parallelism().map_or(1, usize::from));
        Self { exercise, program, progress, behaviour: Behaviour::default(), starting }
    }

    pub(crate) async fn verdict(mut self) -> Result<Verdict, Error> {
        let mut verdict = self.search_all_worlds().await?;
        if verdict.failure.is_some() {
            return Ok(verdict);
        }
        // A name from the clock looks stable in quick runs. From here on, it is another one.
        next_second().await;
        verdict.failure = self.pay_twice_in_one_second().await?;
        if verdict.failure.is_none() {
            let changed = self.repeat(&verdict.tried).await?;
            // The copies had this name in common only because they ran in the same second.
            if self.behaviour.shared_names().iter().any(|name| changed.contains(name)) {
                self.behaviour.forget(1);
                verdict = self.search_all_worlds().await?;
            }
        }
        verdict.failure = verdict.failure.map(|failure| Failure { found_by: FoundBy::Clock, ..failure });
        if verdict.failure.is_none() && self.exercise.faults == Faults::Losses {
            let (tried, failure) = self.try_outages().await?;
            verdict.tried.push(tried);
            verdict.failure = failure;
        }
        Ok(verdict)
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
                return Ok(Verdict { tried, failure });
            }
        }
        let mut failure = self.interrupt_loops(&mut tried).await?;
        let kept_locks = tried.iter_mut().filter_map(|tried| tried.kept_lock.take());
        if failure.is_none()
            && let Some((order, wrong)) = kept_locks.min_by_key(|(order, _)| order.steps.len())
        {
            failure = Some(self.show(Stop::Wrong(order, wrong), Loops::Whole).await?);
        }
        Ok(Verdict { tried, failure })
    }

    /// Searches again in each world in which orders of a loop were left out.
    async fn interrupt_loops(&mut self, tried: &mut [Tried]) -> Result<Option<Failure>, Error> {
        let mut runs_left = LOOP_RUNS_MAX;
        for tried in tried.iter_mut().filter(|tried| tried.coverage != Coverage::AllOrders) {
            let findings = self.explore(tried.world, Loops::Interrupted, &mut runs_left).await?;
            tried.orders = tried.orders.max(findings.orders);
            tried.gives_up |= findings.gives_up;
            tried.kept_lock = tried.kept_lock.take().or(findings.kept_lock);
            tried.coverage = match findings.stop {
                Some(Stop::TooLarge) => Coverage::TooManyOrders,
                Some(stop) => return self.show(stop, Loops::Interrupted).await.map(Some),
                None if findings.has_repeats => Coverage::FirstTurns,
                None => Coverage::AllOrders,
            };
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
            let findings = search(Order::new(world, self.exercise.faults), loops, &mut self.behaviour);
            // Among interrupted loops, the search for a shorter failure could use up the runs.
            if findings.questions.is_empty() || (loops == Loops::Interrupted && findings.stop.is_some()) {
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

    /// Plays orders of each world again, slowly. Returns the keys and names for which the copies have now chosen others.
    async fn repeat(&self, tried: &[Tried]) -> Result<Vec<Name>, Error> {
        let per_world = REPEATED_ORDERS.div_ceil(tried.len());
        let orders = tried.iter().flat_map(|tried| tried.samples.iter().cycle().take(per_world));
        let runs = orders.flat_map(|order| BOTH.map(|who| self.replay(order, who, Some(REPLY_DELAY))));
        let mut changed = Vec::new();
        for copy in future::join_all(runs).await {
            changed.extend(copy?.random_names());
        }
        Ok(changed)
    }

    /// Runs two purchases in the same second. Where replies can be lost, the second purchase then retries in the next
    /// second. A key from the clock is equal where it must differ, or differs where it must be equal.
    async fn pay_twice_in_one_second(&self) -> Result<Option<Failure>, Error> {
        let goal = self.exercise.goal;
        if !goal.is_payment()
            || !self.behaviour.has_call(|call| matches!(call, Call::Charge { key: Some(_) }))
        {
            return Ok(None);
        }
        self.run_together(World::two_purchases(goal), Pace::RealTime).await
    }
}

async fn failure(order: Order, wrong: Wrong, mut copies: Vec<Running>, found_by: FoundBy) -> Failure {
    let mut waiting = Vec::new();
    for copy in copies.iter_mut().filter(|_| wrong == Wrong::Deadlock) {
        if let Ok(Next::Call(call)) = copy.next().await {
            waiting.push((copy.who, call));
        }
    }
    let random_names = copies.iter().flat_map(Running::random_names).collect();
    let outputs = copies.iter_mut().map(|copy| (copy.who, copy.output())).collect();
    Failure { wrong, world: order.world(), steps: order.steps, found_by, waiting, random_names, outputs }
}
