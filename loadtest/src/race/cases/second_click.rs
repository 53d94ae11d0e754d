//! The last buyer who repeats a purchase also spreads copies of it over the time that it takes. A shop can
//! stop copies that arrive together or afterwards, and still have a gap, for example while it pays.

use std::time::Duration;

use super::Case;
use super::repeats::{self, Repeats};
use crate::race::finding::{Cause, Doubt, Fault, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::{Moment, Money, Sale};

const COPIES_MAX: i64 = 8;
/// A fast purchase needs fewer copies.
const INTERVAL_MIN: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct SecondClick {
    /// `None` if the earlier repeats have left a doubt.
    pub(super) copies: Option<i64>,
    pub(super) comes_after_extra_charge: bool,
    pub(super) has_second_ticket: bool,
    /// The charges beyond its one, after a wait for refunds.
    pub(super) extra_charges: i64,
    pub(super) ended_at: Moment,
}

impl Case for SecondClick {
    fn needs(&self, plan: &Plan, kind: RoundKind) -> Result<i64, Skip> {
        Repeats.needs(plan, kind)
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        if !round.may_repeat {
            return Ok(());
        }
        // If the charge count fails, so will the final one, which reports that.
        let extra_charges = |round: &Round| {
            let count = round.charges.as_ref().and_then(|counter| counter.await_refunds(round.taken).ok());
            count.map_or(0, |count| (count - round.taken).max(0))
        };
        round.extra_charges = extra_charges(round);
        if round.extra_charges > 0 {
            self.comes_after_extra_charge = true;
            return repeats::take_turn(round, round.plan.repeaters, 0);
        }

        // Each copy may take a seat, unless an earlier double click has shown that the shop has keys.
        let seats = if round.plan.repeaters > 2 { COPIES_MAX } else { round.free_seats() - 3 };
        let by_time =
            round.client.purchase_time.map_or(0, |time| time.div_duration_f64(INTERVAL_MIN).ceil() as i64);
        let copies = by_time.min(seats).clamp(0, COPIES_MAX);
        repeats::take_turn(round, round.plan.repeaters, copies)?;
        (self.copies, self.has_second_ticket) = (Some(copies), round.second_tickets > 0);
        self.extra_charges = extra_charges(round);
        round.extra_charges = self.extra_charges;
        self.ended_at = round.now();
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let overcharged = |charges, purchases| {
            Finding::Fail(Fault::Overcharged { charges, purchases, cause: Cause::SecondClick })
        };
        match (Repeats.judge(sale), self.copies, sale.money()) {
            (Finding::Fail(Fault::SecondTicket { shows_one_id, .. }), Some(1..), _)
                if self.has_second_ticket =>
            {
                // With fewer buyers, this was also the first double click.
                Finding::Fail(Fault::SecondTicket { shows_one_id, was_in_flight: sale.plan.repeaters > 2 })
            }
            (_, Some(0), _) => Finding::Skipped(Skip::MoreSeats),
            (Finding::Fail(_), ..) => Finding::Skipped(Skip::AfterFailure),
            _ if self.comes_after_extra_charge => Finding::Skipped(Skip::AfterExtraCharge),
            (_, _, Money::Over { charges, purchases }) if self.extra_charges > 0 => {
                overcharged(charges, purchases)
            }
            (unknown @ Finding::Unknown(_), ..) => unknown,
            (_, None, _) => Finding::Skipped(Skip::NoRepeatedTicket),
            (_, _, Money::Right { .. } | Money::Unclear(Doubt::ChargesDiffer { .. }))
                if self.extra_charges > 0 && !sale.may_have_refunded(self.ended_at) =>
            {
                overcharged(1 + self.extra_charges, 1)
            }
            (_, _, Money::Unclear(doubt)) if self.extra_charges > 0 => Finding::unknown(doubt),
            _ => Finding::Pass(Proof::SecondClick),
        }
    }
}
