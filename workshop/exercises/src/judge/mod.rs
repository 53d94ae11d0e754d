//! The judge's main loop: it searches the interleavings, runs the program where the search needs an unknown
//! call, and searches again.
//!
//! Runs happen in parallel, but their results are applied in the sequence in which the search requested them.
//! So the verdict does not depend on which process is faster.
//!
//! Loops multiply the interleavings, so the cheap ones come first: uninterrupted loops, then both copies in
//! lockstep, then loops interrupted in their first and last iterations, and in others as far as
//! [`LOOP_RUNS_MAX`] allows.
//!
//! The search assumes that a copy is deterministic, given its replies. Before a program passes, a few more
//! runs test this: they look for clock-derived keys and names, random decisions, and concurrent calls. If
//! replies can be lost, a long outage comes last.
//!
//! A program passes only if all of this completes. Reaching a limit on time, calls, runs or states is an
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
use crate::model::interleaving::{Interleaving, Step};
use crate::model::search::{FIRST_TURNS, Findings, INTERRUPTED_TURNS_MAX, Loops, Stop, add_wait, search};
use crate::model::shop::Violation;
use crate::model::world::World;
use crate::model::{CopyId, Faults};
use crate::program::clock::Moment;
use crate::program::sleeps::Lengths;
use crate::program::{Program, RunError, RunningCopy};
use concurrent::Pace;
use runs::run_error;

/// The budget of program runs for one world's search. The same budget applies to interrupting the first and
/// last loop iterations, for all worlds together.
pub(crate) const RUNS_MAX: usize = 2_000;
/// After this many runs for loops, no further iterations are interrupted.
const LOOP_RUNS_MAX: usize = 500;
/// How many attempts an outage or a wait lasts. A loop that outlasts them counts as never giving up.
const TRIES_MAX: usize = 1_000;
/// Like [`TRIES_MAX`], for a program whose sleeps take real time. It outlasts a loop of 100 attempts, and
/// three nested loops of five.
pub(crate) const REAL_TIME_TRIES_MAX: usize = 150;
/// This exceeds the usual CPU count, because programs sleep.
const PARALLEL_RUNS_MAX: usize = 32;
/// How many interleavings are replayed before a program passes, to detect random decisions.
const REPEATED_ORDERS: usize = 4;

pub(crate) struct Verdict {
    pub(crate) tried: Vec<Tried>,
    pub(crate) failure: Option<Failure>,
    /// The maximum length of an outage or a wait, in attempts.
    pub(crate) tries_max: usize,
}

/// What the judge has tried in one world.
pub(crate) struct Tried {
    pub(crate) world: World,
    pub(crate) orders: u64,
    pub(crate) coverage: Coverage,
    pub(crate) gives_up: bool,
    /// The longest interleavings with a correct outcome.
    samples: Vec<Interleaving>,
    kept_lock: Option<(Interleaving, Violation)>,
}

/// Whether the search was exhaustive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    AllOrders,
    /// A loop's middle iterations were not interrupted.
    FirstTurns,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FoundBy {
    Search(Loops),
    InStep,
    /// The failure appears only at certain clock readings.
    Clock,
    Outage,
}

pub(crate) struct Failure {
    pub(crate) wrong: Violation,
    pub(crate) world: World,
    pub(crate) steps: Vec<(CopyId, Step)>,
    pub(crate) found_by: FoundBy,
    /// The blocked calls, in a deadlock.
    pub(crate) waiting: Vec<(CopyId, Call)>,
    pub(crate) random_names: Vec<Name>,
    pub(crate) outputs: Vec<(CopyId, String)>,
    /// Whether `steps` omits iterations of a long loop.
    pub(crate) has_skipped_turns: bool,
}

/// Why there is no verdict.
pub(crate) enum Error {
    Start(io::Error),
    Run {
        world: World,
        who: CopyId,
        problem: RunError,
        steps: Vec<(CopyId, Step)>,
        output: String,
    },
    TooLarge,
    /// The verdict depends on whether this key or lock name is made from the real clock.
    UnclearName(Name),
}

impl Error {
    /// Returns whether the judge has reached one of its limits, so that the program may well be right.
    pub(crate) fn is_a_limit(&self) -> bool {
        use RunError::{Endless, Flood, LongLoop, Pauses, Silent, Slow};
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
    /// Limits how many copies start at once, so that CPU contention does not time out their first call.
    starting: Semaphore,
    /// Whether the program's helper has replaced its clock and its sleeps.
    controls_clock: AtomicBool,
    sleep_lengths: Lengths,
    /// When each copy starts.
    moments: [Moment; 2],
    /// How many iterations of each long loop are hidden from the search.
    skipped_turns: usize,
    /// The points at which the latest search stopped following a loop.
    waits: Vec<(Interleaving, CopyId)>,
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
        // 2. The second copy starts later. That matters if both derived the same name from the clock.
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
                Some(stop) => Some(self.reproduce(stop, Loops::Whole).await?),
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
            failure = Some(self.reproduce(Stop::Violation(order, wrong), Loops::Whole).await?);
        }
        Ok(Verdict { tried, failure, tries_max: self.tries_max() })
    }

    /// Searches again, this time interrupting loops, in each world whose search was not exhaustive.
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
                    // Only the first pass is required for a verdict. The second is best effort.
                    Some(Stop::TooLarge) if first_turns > FIRST_TURNS => Coverage::FirstTurns,
                    Some(stop) => return self.reproduce(stop, loops).await.map(Some),
                    None if findings.has_repeats => Coverage::FirstTurns,
                    None => Coverage::AllOrders,
                };
            }
            runs = runs_max - runs_left;
        }
        Ok(None)
    }

    /// Reproduces the interleaving that stopped a search, with fresh processes.
    async fn reproduce(&self, stop: Stop, loops: Loops) -> Result<Failure, Error> {
        match stop {
            Stop::Violation(order, wrong) => {
                let copies = self.confirm(&order).await?;
                Ok(failure(order, wrong, copies, FoundBy::Search(loops)).await)
            }
            Stop::Endless(order, who) => {
                let mut copy = self.replay(&order, who, None).await?;
                Err(run_error(&mut copy, &order, order.steps.len(), RunError::Endless))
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
            let mut findings =
                search(Interleaving::new(world, self.exercise.faults), loops, &mut self.behaviour);
            // With interrupted loops, accept the first failure: seeking a shorter one could exhaust the runs.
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

async fn failure(
    order: Interleaving,
    wrong: Violation,
    mut copies: Vec<RunningCopy>,
    found_by: FoundBy,
) -> Failure {
    let mut waiting = Vec::new();
    if wrong == Violation::Deadlock {
        for copy in &mut copies {
            if let Ok(Next::Call(call)) = copy.next().await {
                waiting.push((copy.who, call));
            }
        }
    }
    let random_names = copies.iter().flat_map(RunningCopy::random_names).collect();
    let outputs = copies.iter_mut().map(|copy| (copy.who, copy.output())).collect();
    let has_skipped_turns = copies.iter().any(RunningCopy::has_skipped_turns);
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
