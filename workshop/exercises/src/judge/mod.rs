//! Finds the verdict: searches, runs the program to answer the questions of the search, and searches again.
//!
//! Runs happen in parallel, but their results are used in the sequence of the questions. So the verdict does not depend
//! on which process is faster.
//!
//! The search assumes that the replies alone decide what a copy does. Before a program passes, a few more runs test
//! this: they look for keys and names from the clock, for random decisions, and for two calls at once.

mod runs;

use std::io;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use indicatif::ProgressBar;
use tokio::sync::Semaphore;

use crate::catalogue::Exercise;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Call, Name, Next};
use crate::model::order::{Order, Step};
use crate::model::search::{Findings, Stop, search};
use crate::model::shop::Wrong;
use crate::model::world::World;
use crate::model::{BOTH, Who};
use crate::program::{Problem, Program, Running};
use runs::{blame, next_second, run_alone};

/// Runs of the program for the search in one world.
pub(crate) const RUNS_MAX: usize = 2_000;
/// More than there are processors, because programs sleep.
const PARALLEL_RUNS_MAX: usize = 32;
/// Orders that are run again before a program passes, to notice random decisions.
const REPEATED_ORDERS: usize = 4;
/// The delay of each reply in these orders. A program that does not wait for replies sends its next call in this time.
const REPLY_DELAY: Duration = Duration::from_millis(40);

pub(crate) struct Verdict {
    pub(crate) tried: Tried,
    pub(crate) failure: Option<Failure>,
}

/// The sum of the [`Findings`] in all worlds up to the verdict.
#[derive(Default)]
pub(crate) struct Tried {
    pub(crate) worlds: Vec<World>,
    pub(crate) orders: u64,
    pub(crate) has_repeats: bool,
    pub(crate) gives_up: bool,
    /// For each world, its longest orders that end well.
    samples: Vec<Vec<Order>>,
}

pub(crate) struct Failure {
    pub(crate) wrong: Wrong,
    pub(crate) world: World,
    pub(crate) steps: Vec<(Who, Step)>,
    /// Whether the order went well before, when the clock showed other times.
    pub(crate) needs_clock: bool,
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
            let changed = self.repeat(&verdict.tried.samples).await?;
            // The copies had this name in common only because they ran in the same second.
            if self.behaviour.shared_names().iter().any(|name| changed.contains(name)) {
                self.behaviour.forget(1);
                verdict = self.search_all_worlds().await?;
            }
        }
        verdict.failure = verdict.failure.map(|failure| Failure { needs_clock: true, ..failure });
        Ok(verdict)
    }

    async fn search_all_worlds(&mut self) -> Result<Verdict, Error> {
        let mut tried = Tried::default();
        for world in World::all(self.exercise.goal) {
            let Findings { stop, complete, orders, has_repeats, gives_up, .. } = self.explore(world).await?;
            tried.worlds.push(world);
            tried.orders = tried.orders.saturating_add(orders);
            tried.has_repeats |= has_repeats;
            tried.gives_up |= gives_up;
            tried.samples.push(complete.into_iter().rev().take(REPEATED_ORDERS).collect());
            match stop {
                Some(Stop::Wrong(order, wrong)) => {
                    let copies = self.confirm(&order).await?;
                    return Ok(Verdict { tried, failure: Some(failure(order, wrong, copies).await) });
                }
                Some(Stop::Endless(order, who)) => {
                    let mut copy = self.replay(&order, who, None).await?;
                    return Err(blame(&mut copy, &order, order.steps.len(), Problem::Endless));
                }
                Some(Stop::TooLarge) => return Err(Error::TooLarge),
                None => {}
            }
        }
        Ok(Verdict { tried, failure: None })
    }

    async fn explore(&mut self, world: World) -> Result<Findings, Error> {
        let mut runs = 0;
        loop {
            let findings = search(Order::new(world, self.exercise.faults), &mut self.behaviour);
            if findings.questions.is_empty() {
                return Ok(findings);
            }
            runs += findings.questions.len();
            if runs > RUNS_MAX {
                return Err(Error::TooLarge);
            }
            let answers = stream::iter(findings.questions).map(|(order, who)| self.observe(order, who));
            let answers: Vec<_> = answers.buffered(PARALLEL_RUNS_MAX).try_collect().await?;
            for (order, who, last) in answers {
                self.behaviour.learn(&order, who, last);
            }
        }
    }

    /// Plays orders of each world again, slowly. Returns the keys and names for which the copies have now chosen others.
    async fn repeat(&self, samples: &[Vec<Order>]) -> Result<Vec<Name>, Error> {
        let per_world = REPEATED_ORDERS.div_ceil(samples.len());
        let orders = samples.iter().flat_map(|orders| orders.iter().cycle().take(per_world));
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
        let Exercise { goal, faults, .. } = *self.exercise;
        if !goal.is_payment()
            || !self.behaviour.has_call(|call| matches!(call, Call::Charge { key: Some(_) }))
        {
            return Ok(None);
        }
        let mut order = Order::new(World::two_purchases(goal), faults);
        let mut copies = self.start_both(&order).await?;
        for who in BOTH {
            match run_alone(&mut copies[who], &mut order, who == 1).await {
                Ok(Some(Next::End)) => {}
                Ok(_) => {
                    let wrong = order.shop.wrong_now().unwrap_or(Wrong::Deadlock);
                    return Ok(Some(failure(order, wrong, copies).await));
                }
                // The client's timeout is shorter than the delay of a reply. That is not a wrong outcome.
                Err(Problem::Disconnected) => return Ok(None),
                Err(problem) => return Err(blame(&mut copies[who], &order, order.steps.len(), problem)),
            }
        }
        let Some(wrong) = order.wrong_at_end() else { return Ok(None) };
        Ok(Some(failure(order, wrong, copies).await))
    }
}

async fn failure(order: Order, wrong: Wrong, mut copies: Vec<Running>) -> Failure {
    let mut waiting = Vec::new();
    for copy in copies.iter_mut().filter(|_| wrong == Wrong::Deadlock) {
        if let Ok(Next::Call(call)) = copy.next().await {
            waiting.push((copy.who, call));
        }
    }
    let random_names = copies.iter().flat_map(Running::random_names).collect();
    let outputs = copies.iter_mut().map(|copy| (copy.who, copy.output())).collect();
    Failure {
        wrong,
        world: order.world(),
        steps: order.steps,
        needs_clock: false,
        waiting,
        random_names,
        outputs,
    }
}
