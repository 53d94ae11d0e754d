//! Each purchase with tickets must have one charge. The count is read after the repeats as well as at the
//! end, so that a later missing charge cannot hide a repeat's second one.

use super::Case;
use crate::race::finding::{Cause, Fault, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::{Moment, Money, Sale};

#[derive(Default)]
pub(super) struct Charges {
    /// The charges of the first buyer and of those who repeat, after a wait for refunds.
    pub(super) after_repeats: i64,
    pub(super) counted_at: Moment,
}

impl Case for Charges {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        plan.charges.as_ref().map(|_| 0).ok_or(Skip::Flag("--charges"))
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        // If the count fails, so will the final one, which reports that.
        if let Some(Ok(charges)) =
            round.charges.as_ref().map(|counter| counter.await_refunds(round.taken + round.extra_charges))
        {
            *self = Self { after_repeats: charges, counted_at: round.now() };
            round.extra_charges = round.extra_charges.max(charges - round.taken);
        }
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let overcharged =
            |charges, purchases, cause| Finding::Fail(Fault::Overcharged { charges, purchases, cause });
        let early_purchases = sale.early.buyers() + sale.tickets.second_tickets;
        match sale.money() {
            Money::Over { charges, purchases } => overcharged(charges, purchases, Cause::Unexplained),
            Money::Unclear(doubt) => Finding::unknown(doubt),
            Money::Right { .. }
                if self.after_repeats > early_purchases && !sale.may_have_refunded(self.counted_at) =>
            {
                overcharged(self.after_repeats, early_purchases, Cause::Repeat)
            }
            Money::Right { charges } => Finding::Pass(Proof::ChargedOnce { charges }),
        }
    }
}
