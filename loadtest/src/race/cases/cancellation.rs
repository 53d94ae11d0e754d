//! After the sell-out, the first buyer cancels several times. Its seat must come back at most once.

use indexmap::IndexSet;

use super::Case;
use super::resale::{self, Resale};
use crate::race::finding::{Fault, Finding, Proof, Release, Skip};
use crate::race::orders::Reply;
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
        self.replies =
            round.client.repeat_follow_ups(&order, &round.client.cancellations(&order)?, COPIES)?;
        // Even after an error, the shop may have released the seat. The next case needs an unconfirmed order.
        let keeps_unpaid = round.plan.confirms() && round.tickets.is_some();
        self.resale = Resale::run(round, order, 0, keeps_unpaid)?;
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let had = self.resale.had;
        let rejection = self.replies.first().filter(|_| !self.replies.iter().any(|reply| reply.is_accepted));
        match (self.resale.freed(sale), rejection) {
            ((freed, doubt), _) if freed > had => Finding::Fail(Fault::ReleasedTwice {
                by: Release::Cancellation,
                had,
                freed,
                is_exact: doubt.is_none(),
            }),
            (_, Some(reply)) => Finding::unknown(reply.rejection()),
            ((_, Some(doubt)), _) => Finding::unknown(doubt),
            ((freed, None), _) => {
                let requests = IndexSet::<_>::from_iter(self.replies.iter().map(|it| it.request.clone()));
                Finding::Pass(Proof::CancelledOnce { requests: Vec::from_iter(requests), freed })
            }
        }
    }
}
