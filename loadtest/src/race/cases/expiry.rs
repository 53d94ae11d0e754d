//! The order for the last seat is never confirmed. When its hold expires, its seats must come back once,
//! although each of the shop's processes may be looking for expired holds.

use super::Case;
use super::resale::{self, Resale};
use crate::race::finding::{Fault, Finding, Proof, Release, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::Sale;

/// A shop may release expired holds when a buyer comes, so several come at once.
const TOGETHER: i64 = 3;
/// These buyers stay for the rest of this case, and for the later ones.
const RESERVE: i64 = 8;

#[derive(Default)]
pub(super) struct Expiry {
    pub(super) resale: Resale,
}

impl Case for Expiry {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        match plan.hold {
            None => Err(Skip::Flag("--hold-seconds")),
            Some(_) if !plan.confirms() => Err(Skip::Flag("--confirm")),
            Some(_) => resale::needs(plan),
        }
    }

    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        if round.unpaid.is_none() { Err(Skip::CountHasHolds) } else { resale::can_send(round) }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let (Some(order), Some(hold)) = (round.unpaid.take(), round.plan.hold) else { return Ok(()) };
        // The resale begins with one `count_wait`.
        let wait = hold + round.plan.long_wait() - round.plan.count_wait;
        round.client.user.sleep(wait.saturating_sub(order.placed_at.elapsed()))?;
        let together = if round.late_buyers_left() >= TOGETHER + RESERVE { TOGETHER } else { 0 };
        self.resale = Resale::run(round, order, together, false)?;
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let had = self.resale.had;
        match self.resale.freed(sale) {
            (freed, doubt) if freed > had => Finding::Fail(Fault::ReleasedTwice {
                by: Release::Expiry,
                had,
                freed,
                is_exact: doubt.is_none(),
            }),
            (_, Some(doubt)) => Finding::unknown(doubt),
            (0, None) => Finding::Skipped(Skip::NothingExpired),
            (freed, None) => Finding::Pass(Proof::ExpiredOnce { freed }),
        }
    }
}
