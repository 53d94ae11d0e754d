//! The table of cases. A case is one experiment: what it needs, how it sends its buyers, and how it judges
//! its evidence. Judging waits for the end of the round, when "sold out" is known, and has no side effects.

mod carts;
mod charges;
mod late_retry;
mod lost_replies;
mod overselling;
mod repeats;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::ensure;
use buyers::Verdict;

pub(super) use self::lost_replies::CALLS_MAX;
use super::finding::{CaseResult, Doubt, Finding, Name, Outcome, Proof, Remark, Skip};
use super::plan::{Plan, RoundKind};
use super::remarks;
use super::round::Round;
use super::sale::Sale;

/// An experiment. The implementing type holds its evidence.
pub(super) trait Case {
    /// Returns the seats that it needs besides those of the repeats, or why it cannot run.
    fn needs(&self, plan: &Plan, kind: RoundKind) -> Result<i64, Skip>;

    /// Sends its buyers, and collects the evidence. It is not called if the first purchase has failed.
    fn send(&mut self, round: &mut Round) -> anyhow::Result<()>;

    fn judge(&self, sale: &Sale) -> Finding;

    fn remarks(&self, _sale: &Sale) -> Vec<Remark> {
        Vec::new()
    }
}

pub(super) struct Row {
    name: Name,
    pub(super) case: Box<dyn Case>,
    /// How long it took to send.
    pub(super) time: Duration,
}

/// Returns the cases in the order in which they send.
pub(super) fn table() -> [Row; 6] {
    [
        Row::new(Name::Repeats, repeats::Repeats),
        Row::new(Name::Charges, charges::Charges::default()),
        Row::new(Name::LostReplies, lost_replies::LostReplies::default()),
        Row::new(Name::Carts, carts::Carts::default()),
        Row::new(Name::Overselling, overselling::Overselling::default()),
        Row::new(Name::LateRetry, late_retry::LateRetry),
    ]
}

impl Row {
    fn new(name: Name, case: impl Case + 'static) -> Self {
        Self { name, case: Box::new(case), time: Duration::ZERO }
    }

    /// A reset check only counts the tickets.
    pub(super) fn needs(&self, plan: &Plan, kind: RoundKind) -> Result<i64, Skip> {
        let is_skipped = kind == RoundKind::ResetCheck && self.name != Name::Overselling;
        if is_skipped { Err(Skip::OtherRound) } else { self.case.needs(plan, kind) }
    }
}

/// Returns how many buyers repeat their purchase. The default shrinks, so that the cases have enough seats.
pub(super) fn repeaters(plan: &Plan, is_default: bool) -> anyhow::Result<i64> {
    let demands = [(plan.has_carts, "carts"), (plan.proxy_url.is_some(), "--payment-proxy")];
    let demands = Vec::from_iter(demands.iter().filter(|(is_on, _)| *is_on).map(|(_, name)| *name));
    if demands.is_empty() {
        return Ok(plan.twice);
    }
    let others: i64 = table().iter().filter_map(|row| row.needs(plan, RoundKind::First).ok()).sum();
    let repeaters = if is_default { plan.twice.min(plan.seats - others).max(1) } else { plan.twice };
    ensure!(
        plan.seats >= others + repeaters,
        "with {}, --seats must be at least {}",
        demands.join(" and "),
        others + repeaters
    );
    Ok(repeaters)
}

pub(super) fn judge(table: &[Row], sale: &Sale) -> Outcome {
    let cases = table.iter().map(|row| {
        let finding = row.needs(sale.plan, sale.kind).map_or_else(Finding::Skipped, |_| row.case.judge(sale));
        CaseResult { name: row.name, finding, time: row.time }
    });
    let mut outcome =
        Outcome { cases: cases.collect(), readings: sale.readings.clone(), ..Outcome::default() };
    outcome.sort();
    share_findings(&mut outcome);
    outcome.remarks =
        table.iter().flat_map(|row| row.case.remarks(sale)).chain(remarks::about(sale, &outcome)).collect();
    outcome
}

/// Some cases depend on each other's experiments.
fn share_findings(outcome: &mut Outcome) {
    // Carts compete in the final burst, so both cases get the worse of their findings.
    let [carts, overselling] = [Name::Carts, Name::Overselling].map(|name| outcome.finding(name).clone());
    match carts.verdict() {
        Verdict::Skipped => {}
        verdict if verdict > overselling.verdict() => outcome.set(Name::Overselling, carts),
        _ => outcome.set(Name::Carts, overselling),
    }

    let [overselling, lost_replies] =
        [Name::Overselling, Name::LostReplies].map(|name| outcome.finding(name).clone());
    let blames_stub =
        |doubt: &Doubt| matches!(doubt, Doubt::StubIgnoresKeys(_) | Doubt::StubRejectsRepeat { .. });
    match (outcome.finding(Name::Charges), &lost_replies) {
        // A lost reply explains the extra charge.
        (_, Finding::Fail(_)) => outcome.set(Name::Charges, lost_replies),
        (_, Finding::Unknown(doubts)) if doubts.iter().any(blames_stub) => {
            outcome.set(Name::Charges, lost_replies)
        }
        // Only buyers who have lost a race show whether the shop charges them.
        (Finding::Pass(_), _) if overselling.verdict() == Verdict::Unknown => {
            outcome.set(Name::Charges, overselling)
        }
        _ => {}
    }
    if let (Finding::Pass(_), Finding::Fail(_) | Finding::Unknown(_)) =
        (outcome.finding(Name::Repeats), outcome.finding(Name::Charges))
    {
        outcome.set(Name::Repeats, Finding::Pass(Proof::NoSecondTicket { may_charge_twice: true }));
    }
}
