//! Runs both *copies* (processes) of the learner's program concurrently, in an interleaving that does not
//! come from the search.
//!
//! This costs two process starts regardless of its length, and both copies see the same clock.

use std::time::UNIX_EPOCH;

use super::runs::{run_error, wait_for_next_second};
use super::timestamps::differ_only_in_time;
use super::{Error, Failure, FoundBy, Judge, build_failure};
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
    Lockstep,
    /// Whichever copy is ready goes first, so that one copy's sleep does not push the other into the next
    /// second. If replies can be lost, the later charge is retried in the next second.
    RealTime,
}

impl Judge<'_> {
    /// Returns the failure that one interleaving at this pace shows, if any.
    pub(super) async fn run_together(&self, world: World, pace: Pace) -> Result<Option<Failure>, Error> {
        let mut interleaving = Interleaving::new(world, self.exercise.faults);
        let mut copies = self.start_both(&interleaving).await?;
        let mut who = 0;
        let mut can_move = [true; 2];

        while can_move.contains(&true) && interleaving.shop.violation_now().is_none() {
            // A copy that repeats a call this often is polling. `waits.rs` handles that case.
            if BOTH.into_iter().any(|who| interleaving.repeats(who) > REPEATS_MAX) {
                return Ok(None);
            }
            if interleaving.seen_by(who).count() > CALLS_MAX {
                return Err(run_error(&mut copies[who], &interleaving, RunError::Endless));
            }

            // With `Pace::RealTime`, the faster of two runnable copies goes next. Otherwise `who` does.
            let is_runnable = |who: CopyId| can_move[who] && !interleaving.is_polling(who);
            let (mover, next) = match &mut copies[..] {
                [first, second] if pace == Pace::RealTime && BOTH.into_iter().all(is_runnable) => {
                    tokio::select! {
                        next = first.next() => (0, next),
                        next = second.next() => (1, next),
                    }
                }
                copies => (who, copies[who].next().await),
            };
            who = mover;

            let served = match next {
                Ok(next) => serve(&mut copies[who], next, &mut interleaving, pace).await,
                Err(cause) => Err(cause),
            };
            match served {
                Ok(Served::Moved) => can_move = BOTH.map(|who| !interleaving.has_ended(who)),
                Ok(Served::Blocked) => can_move[who] = false,
                Err(cause) => return Err(run_error(&mut copies[who], &interleaving, cause)),
            }
            if can_move[other(who)] {
                who = other(who);
            }
        }

        let both_ended = BOTH.into_iter().all(|who| interleaving.has_ended(who));
        let final_violation =
            if both_ended { interleaving.violation_at_end() } else { Some(Violation::Deadlock) };
        let Some(violation) = interleaving.shop.violation_now().or(final_violation) else { return Ok(None) };

        let found_by = if pace == Pace::Lockstep { FoundBy::Lockstep } else { FoundBy::Clock };
        Ok(Some(build_failure(interleaving, violation, copies, found_by).await))
    }
}

/// Whether [`serve`] could execute what a copy does next.
enum Served {
    Moved,
    /// The lock that the copy wants is not free.
    Blocked,
}

/// Adds what a copy does next to the interleaving, and replies to its call.
async fn serve(
    copy: &mut RunningCopy,
    next: Next,
    interleaving: &mut Interleaving,
    pace: Pace,
) -> Result<Served, RunError> {
    let who = copy.who;
    let has_charged =
        BOTH.map(|who| interleaving.seen_by(who).any(|(call, _)| matches!(call, Call::Charge { .. })));
    let is_later_charge = has_charged[other(who)] && !has_charged[who];
    let next = if pace == Pace::RealTime { align_key_timestamp(next, interleaving, who) } else { next };
    match next {
        Next::Call(call) if pace == Pace::RealTime && is_later_charge && interleaving.can_lose(&call) => {
            wait_for_next_second().await;
            interleaving.lose(who, &call, Loss::Reply);
            copy.send_reply(Reply::Timeout)?;
        }
        Next::Call(call) => match interleaving.call(who, &call) {
            Some(reply) => copy.send_reply(reply)?,
            None => return Ok(Served::Blocked),
        },
        Next::End if interleaving.holds_locks(who) => interleaving.end_as_step(who),
        Next::End => interleaving.end(who),
    }
    Ok(Served::Moved)
}

/// Replaces a charge's key with the other copy's, if they differ only in their timestamps. This simulates
/// both copies reading the clock at the same instant.
fn align_key_timestamp(next: Next, interleaving: &Interleaving, who: CopyId) -> Next {
    let Next::Call(Call::Charge { key: Some(own_key) }) = &next else { return next };
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let matching_charge = interleaving.seen_by(other(who)).find(|(call, _)| match call {
        Call::Charge { key: Some(key) } => differ_only_in_time(own_key.as_str(), key.as_str(), now),
        _ => false,
    });
    match matching_charge {
        Some((call, _)) => Next::Call(call.clone()),
        None => next,
    }
}
