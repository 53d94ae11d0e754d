//! The table of cases. A case is one experiment: what it needs, how it sends its buyers, and how it judges
//! its evidence. Judging waits for the end of the round, when "sold out" is known, and has no side effects.

mod cancellation;
mod carts;
mod charges;
mod confirmation;
mod expiry;
mod late_payment;
mod late_retry;
mod limit;
mod lost_replies;
mod overselling;
mod payment_timeout;
mod repeats;
mod resale;
mod second_click;
#[cfg(test)]
mod tests;
mod trial;

use std::time::{Duration, Instant};

use anyhow::ensure;
use buyers::Verdict;

pub(super) use self::carts::CART_SEATS;
pub(super) use self::late_payment::LateConfirmations;
pub(super) use self::lost_replies::CALLS_MAX;
pub(super) use self::resale::Resale;
use super::finding::{CaseResult, Cause, Doubt, Fault, Finding, Name, Outcome, Proof, Remark, Skip};
use super::plan::{Plan, RoundKind};
use super::remarks;
use super::round::Round;
use super::sale::Sale;

/// An experiment. The implementing type holds its evidence.
pub(super) trait Case {
    /// Returns the seats that the plan must reserve for it, or why it cannot run.
    fn needs(&self, plan: &Plan, kind: RoundKind) -> Result<i64, Skip>;

    /// Says whether the earlier cases have left what it needs.
    fn can_send(&self, _round: &Round) -> Result<(), Skip> {
        Ok(())
    }

    /// Sends its buyers, and collects the evidence. It is not called if the first purchase has failed.
    fn send(&mut self, round: &mut Round) -> anyhow::Result<()>;

    fn judge(&self, sale: &Sale) -> Finding;

    fn remarks(&self, _sale: &Sale) -> Vec<Remark> {
        Vec::new()
    }
}

pub(super) struct Row {
    pub(super) name: Name,
    case: Box<dyn Case>,
    pub(super) skip: Option<Skip>,
    /// What went wrong before or in a case that comes after the sale.
    pub(super) mishap: Option<Doubt>,
    /// How long it took to send.
    time: Duration,
}

/// Returns the cases in the order in which they send.
fn table() -> [Row; 13] {
    [
        Row::new(Name::Repeats, repeats::Repeats),
        Row::new(Name::SecondClick, second_click::SecondClick::default()),
        Row::new(Name::Charges, charges::Charges::default()),
        Row::new(Name::LostReplies, lost_replies::LostReplies::default()),
        Row::new(Name::PaymentTimeout, payment_timeout::PaymentTimeout::default()),
        Row::new(Name::Carts, carts::Carts::default()),
        Row::new(Name::Confirmation, confirmation::Confirmation::default()),
        Row::new(Name::Limit, limit::Limit::default()),
        Row::new(Name::Overselling, overselling::Overselling::default()),
        Row::new(Name::LateRetry, late_retry::LateRetry),
        Row::new(Name::Expiry, expiry::Expiry::default()),
        Row::new(Name::Cancellation, cancellation::Cancellation::default()),
        Row::new(Name::LatePayment, late_payment::LatePayment::default()),
    ]
}

/// Returns the table, in which the cases that this round cannot run are skipped.
pub(super) fn table_for(plan: &Plan, kind: RoundKind, is_last: bool) -> [Row; 13] {
    table().map(|row| {
        // A reset check only counts the tickets. And a late refund would lower the next round's charges.
        let is_for_other_round = (kind == RoundKind::ResetCheck && row.name != Name::Overselling)
            || (row.is_after_sale() && plan.charges.is_some() && !is_last);
        let skip = row.case.needs(plan, kind).err().or(is_for_other_round.then_some(Skip::OtherRound));
        Row { skip, ..row }
    })
}

impl Row {
    fn new(name: Name, case: impl Case + 'static) -> Self {
        Self { name, case: Box::new(case), skip: None, mishap: None, time: Duration::ZERO }
    }

    pub(super) fn is_after_sale(&self) -> bool {
        matches!(self.name, Name::Expiry | Name::Cancellation | Name::LatePayment)
    }

    pub(super) fn send(&mut self, round: &mut Round) {
        self.skip = self.skip.or_else(|| self.case.can_send(round).err());
        if self.skip.is_none() {
            let started_at = Instant::now();
            round.attempt(|round| self.case.send(round));
            self.time = started_at.elapsed();
        }
    }

    fn judge(&self, sale: &Sale) -> Finding {
        match (self.skip.map_or_else(|| self.case.judge(sale), Finding::Skipped), &self.mishap) {
            (finding @ Finding::Fail(_), _) => finding,
            (finding, _) if self.skip.is_some() => finding,
            // An oversold shop may keep a released seat to make up for that.
            _ if self.is_after_sale() && sale.is_oversold => Finding::Skipped(Skip::AfterFailure),
            (_, Some(mishap)) => Finding::unknown(mishap.clone()),
            (finding, None) => finding,
        }
    }
}

/// Returns how many buyers repeat their purchase. The default shrinks, so that the cases have enough seats.
pub(super) fn repeaters(plan: &Plan, is_default: bool) -> anyhow::Result<i64> {
    let demands = [(plan.has_carts, "carts"), (plan.proxy_url.is_some(), "--payment-proxy")];
    let demands = Vec::from_iter(demands.iter().filter(|(is_on, _)| *is_on).map(|(_, name)| *name));
    if demands.is_empty() {
        return Ok(plan.twice);
    }
    let others: i64 = table().iter().filter_map(|row| row.case.needs(plan, RoundKind::First).ok()).sum();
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
    let cases =
        table.iter().map(|row| CaseResult { name: row.name, finding: row.judge(sale), time: row.time });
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

    // A specific case can explain what a more general case has found.
    let blames_stub =
        |doubt: &Doubt| matches!(doubt, Doubt::StubIgnoresKeys(_) | Doubt::StubRejectsRepeat { .. });
    for name in [Name::Confirmation, Name::SecondClick, Name::PaymentTimeout, Name::LostReplies] {
        match outcome.finding(name).clone() {
            found @ Finding::Fail(Fault::SecondTicket { .. }) => outcome.set(Name::Repeats, found),
            found @ Finding::Fail(Fault::Overcharged { .. }) => outcome.set(Name::Charges, found),
            found if found.doubts().iter().any(blames_stub) => outcome.set(Name::Charges, found),
            _ => {}
        }
    }
    let is_explained = match outcome.finding(Name::Charges) {
        Finding::Fail(Fault::Overcharged { cause, .. }) => *cause != Cause::Unexplained,
        _ => false,
    };
    for name in [Name::PaymentTimeout, Name::LostReplies] {
        if is_explained && outcome.finding(name).doubts() == [Doubt::OverchargedElsewhere] {
            outcome.set(name, Finding::Skipped(Skip::AfterFailure));
        }
    }

    // Only buyers who have lost a race show whether the shop charges them.
    if let (Finding::Pass(_), unknown @ Finding::Unknown(_)) =
        (outcome.finding(Name::Charges), outcome.finding(Name::Overselling))
    {
        outcome.set(Name::Charges, unknown.clone());
    }
    if let (Finding::Pass(_), Finding::Fail(_) | Finding::Unknown(_)) =
        (outcome.finding(Name::Repeats), outcome.finding(Name::Charges))
    {
        outcome.set(Name::Repeats, Finding::Pass(Proof::NoSecondTicket { may_charge_twice: true }));
    }
}
