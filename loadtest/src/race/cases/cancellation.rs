//! After the sell-out, the first buyer cancels several times. Its seat must come back at most once.

use super::Case;
use super::resale::{self, Released, Resale};
use crate::race::finding::{Finding, Proof, Release, Skip};
use crate::race::orders::{self, Reply};
use crate::race::plan::{Plan, RoundKind};
use crate::race::round::Round;
use crate::race::sale::Sale;

const COPIES: usize = 4;

#[derive(Default)]
pub(super) struct Cancellation {
    pub(super) replies: Vec<Reply>,
    pub(super) resale: Resale,
}

impl Case for Cancellation {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        if plan.cancels() { resale::needs(plan) } else { Err(Skip::Flag("--cancel")) }
    }

    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        resale::can_send(round)
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let Some(order) = round.client.first_order.take() else { return Ok(()) };
        let (requests, released) = (round.client.cancellations(&order)?, Released::new(round, order)?);
        self.replies = round.client.follow_up_together(&released.order, &requests, COPIES)?;
        self.replies.extend(round.client.follow_up_in_turn(&released.order, &requests)?);
        // Even after an error, the shop may have released the seat. The next case needs an unconfirmed order.
        let keeps_unpaid = round.plan.confirms() && round.tickets.is_some();
        self.resale = Resale::run(round, released, Release::Cancellation, keeps_unpaid)?;
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let rejection = self.replies.first().filter(|_| !self.replies.iter().any(|reply| reply.is_accepted));
        match (self.resale.judge(sale, Release::Cancellation), rejection) {
            (Err(failure @ Finding::Fail(_)), _) => failure,
            (_, Some(reply)) => Finding::unknown(reply.rejection()),
            (Err(unknown), _) => unknown,
            (Ok(freed), _) => {
                Finding::Pass(Proof::CancelledOnce { requests: orders::sent(&self.replies), freed })
            }
        }
    }
}
