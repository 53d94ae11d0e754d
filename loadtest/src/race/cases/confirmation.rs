//! A gateway can deliver its webhook twice, and at the same moment as the buyer returns to the shop. However
//! often one order is confirmed, it must get one ticket.

use anyhow::Context as _;
use indexmap::IndexMap;

use super::Case;
use crate::race::finding::{Doubt, Fault, Finding, Proof, Skip};
use crate::race::orders::Reply;
use crate::race::plan::{Plan, RoundKind};
use crate::race::responses::Step;
use crate::race::round::{Round, is_only_declined};
use crate::race::sale::Sale;

#[derive(Default)]
pub(super) struct Confirmation {
    pub(super) replies: Vec<Reply>,
    /// How far the purchase and its confirmations raised the ticket count.
    pub(super) tickets: i64,
    pub(super) was_counted_earlier: bool,
}

impl Case for Confirmation {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        match () {
            () if !plan.confirms() => Err(Skip::Flag("--confirm")),
            () if plan.tickets.is_none() => Err(Skip::Flag("--count")),
            () => Ok(0),
        }
    }

    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        round.can_spare(1, false)
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let before = round.await_tickets()?;
        let buyer = round.lone_buyer();
        let buy = |round: &mut Round, buyer| round.client.buy(buyer, Step::FirstBurst, round.retries());
        round.until_accepted(buyer, buy, is_only_declined)?;
        let mut order = round
            .take_orders()
            .pop()
            .context("the shop rejected the purchase that was to be confirmed twice")?;
        let requests = round.client.confirmations(&mut order)?;
        self.replies = round.client.repeat_follow_ups(&order, &requests, 2)?;
        self.was_counted_earlier = round.counts_unconfirmed;

        let counter = round.tickets.as_mut().context("there is no ticket count")?;
        self.tickets = counter.settle(before + 1)? - before;
        // The extra tickets have no seats, so they are not an oversell.
        counter.ignored += (self.tickets - 1).max(0);
        round.taken = before + 1;
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        // Each request with its status, if the shop has never accepted it.
        let mut requests = IndexMap::new();
        for reply in &self.replies {
            let status = requests.entry(reply.request.clone()).or_insert(Some(reply.status));
            *status = status.filter(|_| !reply.is_accepted);
        }
        let Some(first) = self.replies.iter().find(|reply| reply.is_accepted).or(self.replies.first()) else {
            return Finding::Unknown(Vec::from_iter(sale.doubt.clone()));
        };
        match (self.tickets, &sale.mishap) {
            _ if !first.is_accepted && self.tickets < 2 => Finding::unknown(first.rejection()),
            (_, Some(mishap)) => Finding::unknown(mishap.clone()),
            (..1, _) => {
                Finding::unknown(Doubt::NoTicket { request: first.request.clone(), text: first.text.clone() })
            }
            (1, _) => Finding::Pass(Proof::ConfirmedOnce {
                requests: Vec::from_iter(requests),
                was_counted_earlier: self.was_counted_earlier,
            }),
            (tickets, _) => {
                Finding::Fail(Fault::FulfilledTwice { tickets, requests: requests.into_keys().collect() })
            }
        }
    }
}
