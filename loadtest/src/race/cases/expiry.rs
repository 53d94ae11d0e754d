//! The order for the last seat is never confirmed. When its hold expires, its seats must come back once,
//! although each of the shop's processes may be looking for expired holds.

use super::resale::{self, Released, Resale};
use super::{Case, late_payment};
use crate::race::finding::{Finding, Proof, Release, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::Sale;

#[derive(Default)]
pub(super) struct Expiry {
    pub(super) resale: Resale,
}

impl Case for Expiry {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        if plan.hold.is_some() { resale::needs(plan) } else { Err(Skip::Flag("--hold-seconds")) }
    }

    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        if round.unpaid.is_none() { Err(Skip::CountHasHolds) } else { resale::can_send(round) }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let (Some(order), Some(hold)) = (round.unpaid.take(), round.plan.hold) else { return Ok(()) };
        let released = Released::new(round, order)?;
        // The resale begins with one `count_wait`.
        let wait = hold + round.plan.long_wait() - round.plan.count_wait;
        round.client.user.sleep(wait.saturating_sub(released.order.placed_at.elapsed()))?;
        self.resale = Resale::run(round, released, Release::Expiry, false)?;
        // After a cancellation, a seat could come back late, and rightly go to this order.
        late_payment::confirm_released(round)
    }

    fn judge(&self, sale: &Sale) -> Finding {
        match self.resale.judge(sale, Release::Expiry) {
            Err(finding) => finding,
            Ok(0) => Finding::Skipped(Skip::NothingExpired),
            Ok(freed) => Finding::Pass(Proof::ExpiredOnce { freed }),
        }
    }
}
