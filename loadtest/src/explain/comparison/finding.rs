//! The question that each experiment asks, and this run's answer in prose.
//!
//! The answer states the experiment's lesson only if the run demonstrated it: damage without the protection,
//! and none with it. Otherwise it just lists each side's result.
//!
//! A *side* is one variant of the experiment, and *damage* means oversold seats or extra charges.

use buyers::{RoundReport, Verdict};
use ticketing_types::{PaymentKey, Strategy, plural};

use crate::experiment::{Experiment, KEYS_WITH_UNIQUE, Subject};
use crate::measurements::experiment_report::{ExperimentReport, is_protected, side_name};

/// An experiment's result in prose.
pub(crate) struct Finding {
    /// The answer to the experiment's question, for the HTML report.
    pub(crate) answer: String,
    /// A short form of `answer`, for the experiment's check in the conclusion.
    pub(crate) short: String,
}

impl Experiment {
    pub(crate) fn question(self) -> &'static str {
        match self {
            Self::LastTickets => "Does a lock stop the shop from selling too many tickets?",
            Self::DoubleClick => "Does a lock stop a double click from being charged twice?",
            Self::DeliveredTwice => "Does a lock stop a repeated payment from being charged twice?",
            Self::LostReply => "What prevents a second charge after a lost reply?",
            Self::PausedHolder => "Is a lock enough if its holder is paused?",
            Self::LeaderFails => "Does the lock still work when its leader fails?",
            Self::Traffic => "Would this happen to my shop?",
        }
    }

    /// Describes the scenario for a reader who does not know the shop.
    pub(crate) fn situation(self) -> &'static str {
        match self {
            Self::LastTickets => {
                "All buyers click at the same moment. Each purchase reads the number of free seats, and \
                 writes a new number."
            }
            Self::DoubleClick => {
                "Each buyer sends the same purchase twice at the same moment. Both clicks carry the same \
                 idempotency key, and checkout locks that key. With two keys, no lock would help."
            }
            Self::DeliveredTwice => {
                "Each payment request reaches two instances of the billing service at the same moment. If \
                 each sends its own fresh payment key, the payment gateway cannot see that they are the same \
                 payment."
            }
            Self::LostReply => {
                "The card is charged, but the payment gateway's reply is lost, so the shop retries. The \
                 gateway recognizes a retry only by its idempotency key, the payment key."
            }
            Self::PausedHolder => {
                "A request holds the lock and reads that the last seat is free. It is paused until its lock \
                 has expired and another buyer has bought the seat. Then it continues, and writes."
            }
            Self::LeaderFails => {
                "The locks come from a cluster of servers. If a network partition isolates its leader, the \
                 others must elect a new one. With the lock and check, buyers keep arriving meanwhile: this \
                 shows how soon sales resume. A buyer who gets a ticket or \"sold out\" counts as served. \
                 The lock alone has its own test, in which one buyer holds the lock while a rival waits for \
                 the same seat."
            }
            Self::Traffic => {
                "Most shops never have a thousand buyers at the same moment. Here they arrive at random \
                 times, as real ones do, and from one round to the next they come faster."
            }
        }
    }
}

/// Puts the experiment's verdict into words.
pub(crate) fn finding(report: &ExperimentReport) -> Finding {
    if let Some(curve) = &report.traffic {
        return curve.finding(report);
    }

    let sentence = match (report.verdict, lesson(report)) {
        (Verdict::Skipped, _) => {
            let answer = "This experiment was skipped, because the shop cannot run it.".to_owned();
            return Finding { answer, short: "the shop cannot run it".to_owned() };
        }
        (Verdict::Pass, Some(lesson)) => return lesson,
        (Verdict::Pass | Verdict::Damage, _) => "These settings do not answer the whole question.",
        (Verdict::Fail, _) => "A protection that should work failed.",
        (Verdict::Unknown | Verdict::Incomplete, _) => "This run cannot say.",
        (Verdict::Untested, _) if report.sides.iter().any(is_protected) => "Not every side was tested.",
        (Verdict::Untested, _) => "This run did not test the protection.",
    };
    let short = list_results(report);
    let first_word = if report.name.is_about_seats() { "Seats" } else { "The" };
    Finding { answer: format!("{sentence} {first_word} {short}."), short }
}

/// Lists the sides' table cells, as in "oversold: 900 with no protection, 0 with lock alone".
fn list_results(report: &ExperimentReport) -> String {
    let sides: Vec<_> = report
        .sides
        .iter()
        .map(|side| format!("{} with {}", report.cell(side), side_name(side.setting)))
        .collect();
    let damage = if report.name.is_about_seats() { "oversold" } else { "extra charges" };
    let mut text = format!("{damage}: {}", sides.join(", "));

    if report.failover.is_some()
        && let Some(round) = report.sides[0].rounds.first()
    {
        if let Some(seconds) = report.longest_pause_s() {
            text += &format!("; sales paused for {seconds:.1} s");
        }
        text += &format!("; {}", describe_served(round));
    }
    text
}

/// Describes how long sales paused, whether all buyers were served, and whether the held lock survived.
fn failover_lesson(report: &ExperimentReport) -> Option<Finding> {
    let seconds = report.longest_pause_s()?;
    let served = describe_served(report.sides.first()?.rounds.first()?);
    let short = format!("sales paused for {seconds:.1} s; {served}");
    let sale = format!("after a pause of {seconds:.1} seconds. The sale oversold no seat, and {served}.");
    if report.surviving_lock().is_none() {
        let answer = format!("Sales resumed {sale} A held lock was not tested.");
        return Some(Finding { short, answer });
    }
    Some(Finding {
        short: format!("{short}; a held lock survived"),
        answer: format!("Yes, {sale} The held lock kept its holder and token, so the rival had to wait."),
    })
}

/// Returns the lesson in short and long form, if this run demonstrated it.
fn lesson(report: &ExperimentReport) -> Option<Finding> {
    let has_no_damage = |setting| report.side(setting).is_some_and(is_protected);
    let protection =
        if report.name.tests_payment_key() { PaymentKey::Stable.name() } else { Strategy::Raft.name() };
    if !has_no_damage(protection) {
        return None;
    }

    // The write check prevents damage even if the lock is broken, so credit the lock only if it also
    // passed alone.
    let is_lock_enough = has_no_damage(Strategy::RaftUnfenced.name());
    let (lock, prevents) = if is_lock_enough { ("lock", "prevents") } else { ("lock and check", "prevent") };
    let lock_helps = |prevented: &str| {
        let short = format!("{}'s {lock} {prevents} {prevented}", report.name.service());
        let damage = describe_unprotected_damage(report)?;
        let mut answer = format!("Yes. Without protection, {damage}. With the {lock}, none.");
        if report.is_database_enough() == Some(true) {
            answer += &format!(" With a {} instead, none.", side_name(report.name.database_alone()));
        }
        Some(Finding { short, answer })
    };

    let (short, answer) = match report.name.subject() {
        Subject::SeatStrategy => return lock_helps("overselling"),
        Subject::CheckoutLock | Subject::BillingLock => return lock_helps("the second charge"),
        Subject::GatewayKey => (
            "no lock helps here; a stable payment key does",
            format!(
                "A stable payment key. This is not a race, so no lock helps. With a new key for each \
                 attempt, {}. With the same key, none.",
                describe_unprotected_damage(report)?
            ),
        ),
        Subject::WriteCheck => (
            "the lock alone is not enough; it needs the check",
            format!(
                "No. With the lock alone, {}. With the check, the database rejected the stale write.",
                describe_unprotected_damage(report)?
            ),
        ),
        Subject::Failover => return failover_lesson(report),
    };
    Some(Finding { short: short.to_owned(), answer })
}

/// Returns a clause such as "3 seats were oversold", if the unprotected side had damage.
fn describe_unprotected_damage(report: &ExperimentReport) -> Option<String> {
    let unprotected = report.side(report.name.unprotected()).filter(|side| report.has_damage(side))?;
    let count = report.cell(unprotected).count?;
    let (suffix, verb) = if count.is_one() { ("", "was") } else { ("s", "were") };
    if report.name.is_about_seats() {
        Some(format!("{count} seat{suffix} {verb} oversold"))
    } else {
        Some(format!("{count} extra charge{suffix} {verb} made"))
    }
}

/// Says in prose what differs between the sides, and what they share.
pub(crate) fn description(report: &ExperimentReport) -> String {
    let text = format!("What differs: {}. The same on all sides: {}.", report.differs, report.same);
    let has_side = |strategy: Strategy| report.sides.iter().any(|side| side.setting == strategy.name());
    match report.name {
        Experiment::LastTickets if has_side(Strategy::RaftUnfenced) && has_side(Strategy::Raft) => {
            text + " raft-unfenced is the lock alone; raft also checks the fencing token and the row's \
                    version."
        }
        Experiment::LastTickets | Experiment::Traffic if has_side(Strategy::Raft) => {
            text + " raft is the lock and a check of the fencing token and the row's version."
        }
        Experiment::LeaderFails => format!(
            "raft shows how soon sales resume: {}. raft-unfenced shows whether a held lock survives an \
             election: 1 seat, charge strategy unique.",
            report.same
        ),
        Experiment::LostReply if report.side(KEYS_WITH_UNIQUE[0]).is_some() => {
            format!(
                "{text} {} repeat the pair with the charge strategy unique.",
                KEYS_WITH_UNIQUE.join(" and ")
            )
        }
        name if name.tests_charge_lock() && report.side(name.database_alone()).is_some() => {
            text + " unique replaces the lock with a unique constraint."
        }
        _ => text,
    }
}

fn describe_served(round: &RoundReport) -> String {
    match round.unserved {
        0 => format!("all {} were served", plural(round.buyers, "buyer")),
        1 => "1 buyer was not served".to_owned(),
        unserved => format!("{unserved} buyers were not served"),
    }
}
