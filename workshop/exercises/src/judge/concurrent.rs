//! Runs both copies concurrently, in an interleaving that does not come from the search.
//!
//! This costs two process starts regardless of its length, and both copies see the same clock.

use std::time::UNIX_EPOCH;

use super::runs::{next_second, run_error};
use super::timestamps::differ_only_in_time;
use super::{Error, Failure, FoundBy, Judge, failure};
use crate::model::call::{Call, Next, Reply};
use crate::model::interleaving::{CALLS_MAX, Interleaving, Loss, REPEATS_MAX};
use crate::model::shop::Violation;
use crate::model::world::World;
use crate::model::{BOTH, CopyId, other};
use crate::program::{RunError, RunningCopy};

/// Which copy makes the next call.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pace {
    /// The copies alternate in lockstep, so two retry loops hit the same conflict in every iteration.
    InStep,
    /// Whichever copy is ready goes first, so that one copy's sleep does not push the other into the next
    /// second. If replies can be lost, the later charge is retried in the next second.
    RealTime,
}

impl Judge<'_> {
    /// Returns the failure that one order at this pace shows, if any.
    pub(super) async fn run_together(&self, world: World, pace: Pace) -> Result<Option<Failure>, Error> {
        let mut order = Interleaving::new(world, self.exercise.faults);
        let mut copies = self.start_both(&order).await?;
        let mut who = 0;
        let mut can_move = [true; 2];
        while can_move.contains(&true) && order.shop.violation_now().is_none() {
            // Such a loop is polling, and `waits.rs` finds out whether it gives up.
            if BOTH.into_iter().any(|who| order.repeats(who) > REPEATS_MAX) {
                return Ok(None);
            }
            if order.seen_by(who).count() > CALLS_MAX {
                return Err(run_error(&mut copies[who], &order, order.steps.len(), RunError::Endless));
            }
            let is_free = |who: CopyId| can_move[who] && !order.is_polling(who);
            let next;
            (who, next) = match &mut copies[..] {
                [first, second] if pace == Pace::RealTime && BOTH.into_iter().all(is_free) => {
                    tokio::select! {
                        next = first.next() => (0, next),
                        next = second.next() => (1, next),
                    }
                }
                copies => (who, copies[who].next().await),
            };
            match async { serve(&mut copies[who], next?, &mut order, pace).await }.await {
                Ok(Served::Moved) => can_move = BOTH.map(|who| !order.has_ended(who)),
                Ok(Served::Waits) => can_move[who] = false,
                Err(problem) => return Err(run_error(&mut copies[who], &order, order.steps.len(), problem)),
            }
            if can_move[other(who)] {
                who = other(who);
            }
        }
        let have_ended = BOTH.into_iter().all(|who| order.has_ended(who));
        let at_end = if have_ended { order.violation_at_end() } else { Some(Violation::Deadlock) };
        let Some(wrong) = order.shop.violation_now().or(at_end) else { return Ok(None) };
        let found_by = if pace == Pace::InStep { FoundBy::InStep } else { FoundBy::Clock };
        Ok(Some(failure(order, wrong, copies, found_by).await))
    }
}

enum Served {
    Moved,
    /// The lock that the copy wants is not free.
    Waits,
}

/// Adds what a copy does next to the order, and answers it.
async fn serve(
    copy: &mut RunningCopy,
    next: Next,
    order: &mut Interleaving,
    pace: Pace,
) -> Result<Served, RunError> {
    let who = copy.who;
    let has_charged = BOTH.map(|who| order.seen_by(who).any(|(call, _)| matches!(call, Call::Charge { .. })));
    let is_later_charge = has_charged[other(who)] && !has_charged[who];
    let next = if pace == Pace::RealTime { at_the_same_moment(next, order, who) } else { next };
    match next {
        Next::Call(call) if pace == Pace::RealTime && is_later_charge && order.can_lose(&call) => {
            next_second().await;
            order.lose(who, &call, Loss::Reply);
            copy.answer(Reply::Timeout)?;
        }
        Next::Call(call) => match order.call(who, &call) {
            Some(reply) => copy.answer(reply)?,
            None => return Ok(Served::Waits),
        },
        _ if order.holds_locks(who) => order.end_as_step(who),
        _ => order.end(who),
    }
    Ok(Served::Moved)
}

/// Replaces a charge's key with the other copy's, if they differ only in their timestamps.
fn at_the_same_moment(next: Next, order: &Interleaving, who: CopyId) -> Next {
    let Next::Call(Call::Charge { key: Some(own) }) = &next else { return next };
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let same = order.seen_by(other(who)).find(|(call, _)| match call {
        Call::Charge { key: Some(key) } => differ_only_in_time(own.as_str(), key.as_str(), now),
        _ => false,
    });
    same.map_or(next, |(call, _)| Next::Call(call.clone()))
}
