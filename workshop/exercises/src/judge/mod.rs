//! The judge's main loop: it searches the interleavings, runs the program where the search needs an unknown
//! call, and searches again. A *copy* is one of the program's two processes, and a *world* is an initial
//! state of the shop.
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
//! Reaching a limit on time, calls, runs or states is an [`Error`], and the program does not pass. Only the
//! last, best-effort pass over loops may exhaust its runs or states.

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
use crate::model::search::{
    FIRST_ITERATIONS, Findings, INTERRUPTED_ITERATIONS_MAX, Loops, Stop, add_wait, search,
};
use crate::model::shop::Violation;
use crate::model::world::World;
use crate::model::{CopyId, Faults};
use crate::program::clock::StartTime;
use crate::program::sleeps::SleepLengths;
use crate::program::{Program, RunError, RunningCopy};
use concurrent::Pace;
use runs::{Observation, run_error};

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
/// How many copies run at once during a search. It exceeds the usual CPU count, because programs sleep.
const PARALLEL_RUNS_MAX: usize = 32;
/// How many interleavings are replayed before a program passes, to detect random decisions.
const REPLAY_SAMPLES: usize = 4;
/// How many copies per CPU may be starting at the same time.
const STARTS_PER_CPU_MAX: usize = 2;

/// The result of judging a program. The program passes if there is no `failure`.
pub(crate) struct Verdict {
    pub(crate) summaries: Vec<WorldSummary>,
    pub(crate) failure: Option<Failure>,
    /// The maximum length of an outage or a wait, in attempts.
    pub(crate) tries_max: usize,
}

/// What the judge has tried in one world.
pub(crate) struct WorldSummary {
    pub(crate) world: World,
    pub(crate) interleaving_count: u64,
    pub(crate) coverage: Coverage,
    /// Whether a buyer gave up in a conflict, although a seat was free.
    pub(crate) gives_up: bool,
    /// The longest interleavings with a correct outcome.
    samples: Vec<Interleaving>,
    /// The first interleaving in which a copy ends with a lock.
    kept_lock: Option<(Interleaving, Violation)>,
}

/// Whether the search was exhaustive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Coverage {
    Exhaustive,
    /// A loop's middle iterations were not interrupted.
    Partial,
}

/// The check that found a failure.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FoundBy {
    Search(Loops),
    Lockstep,
    /// The failure appears only at certain clock readings.
    Clock,
    Outage,
}

/// An interleaving with a wrong outcome, and what is needed to explain it to the learner.
pub(crate) struct Failure {
    pub(crate) violation: Violation,
    pub(crate) world: World,
    pub(crate) steps: Vec<(CopyId, Step)>,
    pub(crate) found_by: FoundBy,
    /// The blocked calls, in a deadlock.
    pub(crate) waiting: Vec<(CopyId, Call)>,
    /// The keys and lock names that differ from run to run.
    pub(crate) random_names: Vec<Name>,
    /// The last lines that each copy printed.
    pub(crate) outputs: Vec<(CopyId, String)>,
    /// Whether `steps` omits iterations of a long loop.
    pub(crate) has_skipped_iterations: bool,
}

/// Why there is no verdict.
pub(crate) enum Error {
    /// The program could not be started.
    Start(io::Error),
    /// A copy could not be followed beyond these steps.
    Run { world: Box<World>, who: CopyId, cause: RunError, steps: Box<[(CopyId, Step)]>, output: Box<str> },
    /// The search exceeded its budget of states or runs.
    TooLarge,
    /// The verdict depends on whether this key or lock name is made from the real clock.
    UnclearName(Name),
}

impl Error {
    /// Returns whether the judge has reached one of its limits, so that the program may well be right.
    pub(crate) fn is_a_limit(&self) -> bool {
        use RunError::{Endless, Hung, LongLoop, LoopTimeout, RealTimeSleeps, TooMuchOutput};
        match self {
            Self::Start(_) => false,
            Self::Run { cause, .. } => {
                matches!(cause, Hung | LoopTimeout | RealTimeSleeps | Endless | LongLoop | TooMuchOutput)
            }
            Self::TooLarge | Self::UnclearName(_) => true,
        }
    }
}

/// The state for judging one program once. The submodules add further methods.
pub(crate) struct Judge<'a> {
    exercise: &'a Exercise,
    program: &'a Program,
    /// Counts the runs.
    progress: &'a ProgressBar,
    behaviour: Behaviour,
    /// Limits how many copies start at once, so that CPU contention does not time out their first call.
    start_permits: Semaphore,
    /// Whether the program's helper has replaced its clock and its sleeps.
    controls_clock: AtomicBool,
    sleep_lengths: SleepLengths,
    start_times: [StartTime; 2],
    /// How many iterations of each long loop are hidden from the search.
    skipped_iterations: usize,
    /// The points at which the latest search stopped following a loop.
    waits: Vec<(Interleaving, CopyId)>,
}

impl<'a> Judge<'a> {
    pub(crate) fn new(exercise: &'a Exercise, program: &'a Program, progress: &'a ProgressBar) -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Self {
            exercise,
            program,
            progress,
            behaviour: Behaviour::default(),
            start_permits: Semaphore::new(STARTS_PER_CPU_MAX * cpus),
            controls_clock: AtomicBool::new(false),
            sleep_lengths: SleepLengths::default(),
            start_times: [StartTime::First; 2],
            skipped_iterations: 0,
            waits: Vec::new(),
        }
    }

    /// Runs all checks, up to the first one that finds a failure.
    pub(crate) async fn verdict(mut self) -> Result<Verdict, Error> {
        // 1. Both copies start at the same moment.
        let mut verdict = self.search_to_the_end().await?;
        if verdict.failure.is_none() {
            verdict.failure = self.pay_twice_in_one_second().await?;
        }
        if verdict.failure.is_some() {
            return Ok(verdict);
        }

        // 2. The second copy starts later. Replay both at the later time, and search again if a name that
        // they shared has changed, because it then comes from the clock.
        self.start_times = [StartTime::Later; 2];
        let names = self.replay_samples(&verdict.summaries).await?;
        self.start_times = [StartTime::First, StartTime::Later];
        let shared_name_changed =
            self.behaviour.shared_names().iter().any(|name| names.changed.contains(name));
        if shared_name_changed {
            // The second copy's known calls contain the old name.
            self.behaviour.forget(1);
            verdict = self.search_to_the_end().await?;
            if let Some(failure) = &mut verdict.failure {
                failure.found_by = FoundBy::Clock;
            }
        }

        // 3. A long outage.
        if verdict.failure.is_none() && self.exercise.faults == Faults::Losses {
            self.skipped_iterations = 0;
            let (summary, failure) = self.try_outages().await?;
            verdict.summaries.push(summary);
            verdict.failure = failure;
        }

        match self.find_unclear_name(&verdict, &names) {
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

    /// Searches each world with uninterrupted loops, and then with interrupted ones.
    async fn search_all_worlds(&mut self) -> Result<Verdict, Error> {
        let mut summaries = Vec::new();
        for world in World::all(self.exercise.goal) {
            let mut runs_left = RUNS_MAX;
            let Findings { stop, complete, interleaving_count, is_partial, gives_up, kept_lock, .. } =
                self.explore(world, Loops::Uninterrupted, &mut runs_left).await?;
            let coverage = if is_partial { Coverage::Partial } else { Coverage::Exhaustive };
            let samples = complete.into_iter().rev().take(REPLAY_SAMPLES).collect();
            summaries.push(WorldSummary {
                world,
                interleaving_count,
                coverage,
                gives_up,
                samples,
                kept_lock,
            });

            let failure = match stop {
                Some(stop) => Some(self.reproduce(stop, Loops::Uninterrupted).await?),
                None if is_partial => self.run_together(world, Pace::Lockstep).await?,
                None => None,
            };
            if failure.is_some() {
                return Ok(Verdict { summaries, failure, tries_max: self.tries_max() });
            }
        }

        let mut failure = self.interrupt_loops(&mut summaries).await?;

        // A lock that was never released is reported last, because a race is the more important lesson.
        let kept_locks = summaries.iter_mut().filter_map(|summary| summary.kept_lock.take());
        if failure.is_none()
            && let Some((interleaving, violation)) =
                kept_locks.min_by_key(|(interleaving, _)| interleaving.steps.len())
        {
            failure =
                Some(self.reproduce(Stop::Violation(interleaving, violation), Loops::Uninterrupted).await?);
        }
        Ok(Verdict { summaries, failure, tries_max: self.tries_max() })
    }

    /// Searches again, this time interrupting loops, in each world whose search was not exhaustive.
    async fn interrupt_loops(&mut self, summaries: &mut [WorldSummary]) -> Result<Option<Failure>, Error> {
        let mut runs_used = 0;
        let required_pass = (FIRST_ITERATIONS, RUNS_MAX);
        let best_effort_pass = (INTERRUPTED_ITERATIONS_MAX, LOOP_RUNS_MAX);
        for (first_iterations, runs_max) in [required_pass, best_effort_pass] {
            let loops = Loops::Interrupted(first_iterations);
            let mut runs_left = runs_max.saturating_sub(runs_used);
            for summary in summaries.iter_mut().filter(|summary| summary.coverage != Coverage::Exhaustive) {
                let findings = self.explore(summary.world, loops, &mut runs_left).await?;
                summary.interleaving_count = summary.interleaving_count.max(findings.interleaving_count);
                summary.gives_up |= findings.gives_up;
                summary.kept_lock = summary.kept_lock.take().or(findings.kept_lock);
                summary.coverage = match findings.stop {
                    // The best-effort pass may exhaust its budget without preventing a verdict.
                    Some(Stop::TooLarge) if first_iterations > FIRST_ITERATIONS => Coverage::Partial,
                    Some(stop) => return self.reproduce(stop, loops).await.map(Some),
                    None if findings.is_partial => Coverage::Partial,
                    None => Coverage::Exhaustive,
                };
            }
            runs_used = runs_max - runs_left;
        }
        Ok(None)
    }

    /// Reproduces the interleaving that stopped a search, with fresh processes.
    async fn reproduce(&self, stop: Stop, loops: Loops) -> Result<Failure, Error> {
        match stop {
            Stop::Violation(interleaving, violation) => {
                let copies = self.replay_both(&interleaving).await?;
                Ok(build_failure(interleaving, violation, copies, FoundBy::Search(loops)).await)
            }
            Stop::Endless(interleaving, who) => {
                let mut copy = self.replay(&interleaving, who, None).await?;
                Err(run_error(&mut copy, &interleaving, RunError::Endless))
            }
            Stop::TooLarge => Err(Error::TooLarge),
        }
    }

    /// Searches one world repeatedly, running the program in between to learn the calls that the search
    /// lacks. Each run is deducted from `runs_left`.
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
            let stops_early = loops != Loops::Uninterrupted && findings.stop.is_some();
            if findings.questions.is_empty() || stops_early {
                for (interleaving, who) in findings.waits.drain(..) {
                    add_wait(&mut self.waits, interleaving, who);
                }
                return Ok(findings);
            }

            if findings.questions.len() > *runs_left {
                return Ok(Findings { stop: Some(Stop::TooLarge), ..findings });
            }
            *runs_left -= findings.questions.len();

            let runs =
                stream::iter(findings.questions).map(|(interleaving, who)| self.observe(interleaving, who));
            let observations: Vec<_> = runs.buffered(PARALLEL_RUNS_MAX).try_collect().await?;
            for Observation { interleaving, who, last } in observations {
                self.behaviour.learn(&interleaving, who, last);
            }
        }
    }
}

/// Describes a violation, with details from the copies that have just produced it.
async fn build_failure(
    interleaving: Interleaving,
    violation: Violation,
    mut copies: Vec<RunningCopy>,
    found_by: FoundBy,
) -> Failure {
    let mut waiting = Vec::new();
    if violation == Violation::Deadlock {
        for copy in &mut copies {
            if let Ok(Next::Call(call)) = copy.next().await {
                waiting.push((copy.who, call));
            }
        }
    }

    let random_names = copies.iter().flat_map(RunningCopy::random_names).collect();
    let outputs = copies.iter_mut().map(|copy| (copy.who, copy.output())).collect();
    let has_skipped_iterations = copies.iter().any(RunningCopy::has_skipped_iterations);
    Failure {
        violation,
        world: interleaving.world(),
        steps: interleaving.steps,
        found_by,
        waiting,
        random_names,
        outputs,
        has_skipped_iterations,
    }
}
