//! Checks that a held lock survived a leader election.
//!
//! An oversold seat alone does not show a broken lock: the holder's session may have expired during the
//! election, and an unfenced lock guarantees nothing then. So the check fails only if the Raft log shows two
//! overlapping grants. A *rival* is a buyer who requests the lock while the first buyer holds it.

use ticketing_types::audit::Verdict as Outcome;
use ticketing_types::plural;

use super::Verdict;
use super::checks::Checks;
use crate::Evidence;
use crate::held_lock::observations::{Election, GrantHistory, Observations, grant_history};

/// The holder is the round's first buyer.
const HOLDER_INDEX: u32 = 0;

/// Passes if the lock survived and the sale was correct, and fails if the lock was granted twice. Anything
/// else is untested.
pub(super) fn check(evidence: &Evidence, observed: &Observations, checks: &Checks) -> (Verdict, String) {
    let oversold = evidence.increase(|audit| audit.oversold);
    let reason = match check_cluster(observed) {
        Err(reason) => reason.to_owned(),
        Ok(result @ (Verdict::Fail, _)) => return result,
        Ok(_) if oversold > 0 => "the lock outlasted the election, but may have expired later".to_owned(),
        Ok(result) => match check_sale(evidence, checks) {
            Ok(()) => return result,
            Err(reason) => reason,
        },
    };

    match oversold {
        0 => (Verdict::Untested, reason),
        _ => (Verdict::Untested, format!("{reason}; the shop oversold {}", plural(oversold, "seat"))),
    }
}

/// Returns a pass or a failure, or the reason why the observations prove neither.
fn check_cluster(observed: &Observations) -> Result<(Verdict, String), &'static str> {
    let holder = observed.holder.as_ref().ok_or("the lock cluster did not report the first buyer's lock")?;
    let label = &holder.label;
    let token = holder.fencing_token;

    // What the log shows counts even if the round never got as far as the election.
    match grant_history(&observed.log, &observed.lock_name, token) {
        GrantHistory::GrantedTwice(second_token) => {
            return Ok((
                Verdict::Fail,
                format!(
                    "the cluster granted the lock again (token {second_token}) while {label} held it (token \
                 {token}), and its log shows no expiry or release"
                ),
            ));
        }
        GrantHistory::Expired => return Err("the holder's session expired, which rightly ended its lock"),
        GrantHistory::Released => return Err("the lock was released before its holder continued"),
        GrantHistory::Held | GrantHistory::Unknown => {}
    }

    let rival_instance =
        observed.rival_instance.as_ref().ok_or("no rival waited for the lock on another instance")?;
    let old_leader = observed.old_leader.ok_or("the shop did not confirm that its leader was partitioned")?;
    let Election { leader, term } =
        observed.election.ok_or("the shop did not report a new leader in time")?;

    let is_same_holder = observed
        .holder_after
        .as_ref()
        .is_some_and(|after| after.label == *label && after.fencing_token == token);
    if !is_same_holder {
        return Err("the new leader did not confirm the holder, and its log does not show why");
    }
    if !observed.has_waiter_after {
        return Err("no rival waited for the lock after the election");
    }
    let description = format!(
        "{label} held the lock with token {token}, and a rival waited on {rival_instance}; member {leader} \
         replaced member {old_leader} as leader in term {term}, and reported the same holder and token"
    );
    Ok((Verdict::Pass, description))
}

/// Checks that the holder got the seat, that a rival got "sold out", and that nothing else went wrong.
fn check_sale(evidence: &Evidence, checks: &Checks) -> Result<(), String> {
    let requests = || evidence.burst.requests();
    if !requests().any(|request| request.index == HOLDER_INDEX && request.response.is_completed()) {
        return Err("the holder got no ticket".to_owned());
    }
    if !requests().any(|request| request.response.is_sold_out()) {
        return Err("no rival got \"sold out\"".to_owned());
    }
    match checks.values().find(|check| check.verdict != Outcome::Pass) {
        Some(check) => Err(check.detail.clone()),
        None => Ok(()),
    }
}
