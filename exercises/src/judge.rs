//! Finds the verdict: searches, runs the program to answer the questions of the search, and searches again.
//!
//! Runs happen in parallel, but their results are used in the sequence of the questions. So the verdict does not depend
//! on which process is faster.

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use indicatif::ProgressBar;
use tokio::sync::Semaphore;

use crate::catalogue::Exercise;
use crate::model::behaviour::Behaviour;
use crate::model::call::{Call, Name, Next, Reply};
use crate::model::order::{CALLS_MAX, Loss, Order, REPEATS_MAX, Step};
use crate::model::search::{Findings, Stop, search};
use crate::model::shop::Wrong;
use crate::model::{BOTH, Who};
use crate::program::{Problem, Program, Running};

/// Runs of the program for one search.
pub(crate) const RUNS_MAX: usize = 2_000;
/// More than there are processors, because programs sleep.
const PARALLEL_RUNS_MAX: usize = 32;
/// Orders that are run again before a program passes, to notice random decisions.
const REPEATED_ORDERS: usize = 4;

pub(crate) struct Verdict {
    pub(crate) orders: u64,
    pub(crate) failure: Option<Failure>,
}

pub(crate) struct Failure {
    pub(crate) wrong: Wrong,
    pub(crate) steps: Vec<(Who, Step)>,
    /// Whether this is the additional order, with a seat for each buyer.
    pub(crate) has_two_seats: bool,
    /// The calls of a deadlock.
    pub(crate) waiting: Vec<(Who, Call)>,
    pub(crate) random_names: Vec<Name>,
    pub(crate) outputs: Vec<(Who, String)>,
}

/// Why there is no verdict.
pub(crate) enum Error {
    Start(io::Error),
    Run { who: Who, problem: Problem, steps: Vec<(Who, Step)>, output: String },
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
        let Findings { stop, complete, orders, .. } = self.explore().await?;
        match stop {
            Some(Stop::Wrong(order, wrong)) => {
                let copies = self.confirm(&order).await?;
                Ok(Verdict { orders, failure: Some(failure(order, wrong, copies).await) })
            }
            Some(Stop::Endless(order, who)) => {
                Err(blame(&mut self.replay(&order, who).await?, &order.steps, Problem::Endless))
            }
            Some(Stop::TooLarge) => Err(Error::TooLarge),
            None => {
                let again = complete.iter().cycle().take(REPEATED_ORDERS);
                let runs = again.flat_map(|order| BOTH.map(|who| self.replay(order, who)));
                for run in future::join_all(runs).await {
                    run?;
                }
                Ok(Verdict { orders: orders.saturating_add(1), failure: self.one_after_the_other().await? })
            }
        }
    }

    async fn explore(&mut self) -> Result<Findings, Error> {
        let mut runs = 0;
        loop {
            let findings = search(self.first_order(1), &mut self.behaviour);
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

    /// Answers a question of the search. The copy then continues, which answers later questions without a new start.
    async fn observe(&self, mut order: Order, who: Who) -> Result<(Order, Who, Option<Next>), Error> {
        let mut copy = self.replay(&order, who).await?;
        match run_alone(&mut copy, &mut order, false).await {
            Ok(last) => Ok((order, who, last)),
            Err(problem) => Err(blame(&mut copy, &order.steps, problem)),
        }
    }

    /// Plays an order with both copies at once.
    async fn confirm(&self, order: &Order) -> Result<Vec<Running>, Error> {
        let (first, second) = tokio::join!(self.start(0), self.start(1));
        let mut copies = vec![first?, second?];
        match self.play(order, &mut copies).await {
            // The timeout of a client has passed while the other copy worked. A copy that runs alone never waits.
            Err(Error::Run { problem: Problem::Disconnected, .. }) => {
                drop(copies);
                Ok(vec![self.replay(order, 0).await?, self.replay(order, 1).await?])
            }
            played => played.map(|()| copies),
        }
    }

    /// Plays the part of one copy in an order.
    async fn replay(&self, order: &Order, who: Who) -> Result<Running, Error> {
        let mut copy = self.start(who).await?;
        self.play(order, std::slice::from_mut(&mut copy)).await?;
        Ok(copy)
    }

    /// Gives the copies their replies in this order, and checks that they act as before.
    async fn play(&self, order: &Order, copies: &mut [Running]) -> Result<(), Error> {
        for (done, (who, step)) in order.steps.iter().enumerate() {
            let copy = copies.iter_mut().find(|copy| copy.who == *who);
            let Some((copy, (call, reply))) = copy.zip(step.exchange()) else { continue };
            let called = copy.expect(&Next::Call(call.clone()), &self.behaviour).await;
            called
                .and_then(|()| copy.answer(reply))
                .map_err(|problem| blame(copy, &order.steps[..done], problem))?;
        }
        for copy in copies {
            if let Some(next @ (Next::Call(_) | Next::End)) = self.behaviour.next_in(order, copy.who) {
                copy.expect(next, &self.behaviour)
                    .await
                    .map_err(|problem| blame(copy, &order.steps, problem))?;
            }
        }
        Ok(())
    }

    /// Runs the copies without a race and with a seat for each. A program that serves only Ana, or always writes 0, fails
    /// here. So does a key that is the time in seconds, which looks stable in quick runs.
    async fn one_after_the_other(&self) -> Result<Option<Failure>, Error> {
        let mut order = self.first_order(2);
        let mut copies = Vec::new();
        let mut wrong = None;
        for who in BOTH {
            if order.seen_by(0).any(|(call, _)| matches!(call, Call::Charge { key: Some(_) })) {
                next_second().await;
            }
            let mut copy = self.start(who).await?;
            wrong = match run_alone(&mut copy, &mut order, true).await {
                Ok(Some(Next::End)) => None,
                Ok(_) => order.shop.wrong_now().or(Some(Wrong::Deadlock)),
                // The client's timeout is shorter than the delay of a lost reply. That is not a wrong outcome.
                Err(Problem::Disconnected) if self.exercise.goal.is_payment() => return Ok(None),
                Err(problem) => return Err(blame(&mut copy, &order.steps, problem)),
            };
            copies.push(copy);
            if wrong.is_some() {
                break;
            }
        }
        let Some(wrong) = wrong.or(order.shop.wrong_at_end()) else { return Ok(None) };
        let has_two_seats = !self.exercise.goal.is_payment();
        Ok(Some(Failure { has_two_seats, ..failure(order, wrong, copies).await }))
    }

    async fn start(&self, who: Who) -> Result<Running, Error> {
        let _permit = self.starting.acquire().await;
        let mut copy = Running::start(self.program, self.exercise.goal, who).await.map_err(Error::Start)?;
        self.progress.inc(1);
        copy.next().await.map_err(|problem| blame(&mut copy, &[], problem))?;
        Ok(copy)
    }

    fn first_order(&self, seats: i32) -> Order {
        Order::new(self.exercise.goal, self.exercise.faults, seats)
    }
}

/// Continues an order with the calls of one copy until it ends or waits, and returns what it did last. Returns `None` at
/// a wrong outcome. With `lose_a_reply`, the first reply that the exercise can lose is lost, after a delay.
async fn run_alone(
    copy: &mut Running,
    order: &mut Order,
    mut lose_a_reply: bool,
) -> Result<Option<Next>, Problem> {
    let who = copy.who;
    while order.shop.wrong_now().is_none() {
        let call = match copy.next().await {
            Ok(Next::Call(call)) => call,
            Ok(end) => {
                order.end(who);
                return Ok(Some(end));
            }
            Err(Problem::Silent) if order.is_polling(who) && !order.is_alone(who) => {
                return Ok(Some(Next::Sleep));
            }
            Err(problem) => return Err(problem),
        };
        let waits = order.repeats(who) >= REPEATS_MAX;
        if order.seen_by(who).count() >= CALLS_MAX || (waits && order.is_alone(who)) {
            return Err(Problem::Endless);
        }
        if order.can_lose(&call) && std::mem::take(&mut lose_a_reply) {
            next_second().await;
            order.lose(who, &call, Loss::Reply);
            copy.answer(Reply::Timeout)?;
        } else if !waits && let Some(reply) = order.call(who, &call) {
            copy.answer(reply)?;
        } else {
            return Ok(Some(Next::Call(call)));
        }
    }
    Ok(None)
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
    Failure { wrong, steps: order.steps, has_two_seats: false, waiting, random_names, outputs }
}

fn blame(copy: &mut Running, steps: &[(Who, Step)], problem: Problem) -> Error {
    Error::Run { who: copy.who, problem, steps: steps.to_vec(), output: copy.output() }
}

/// Waits until the wall clock shows another second, also a coarse clock that is a few milliseconds behind.
async fn next_second() {
    let passed_ms = UNIX_EPOCH.elapsed().unwrap_or_default().subsec_millis();
    tokio::time::sleep(Duration::from_millis((1_020 - passed_ms).into())).await;
}
