//! One buyer sends more purchases at once than the shop allows, each with its own key, as from several tabs.

use anyhow::Context as _;

use super::Case;
use crate::race::finding::{Doubt, Fault, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::responses::{Step, one_line};
use crate::race::round::Round;
use crate::race::sale::Sale;

#[derive(Default)]
pub(super) struct Limit {
    /// How far the purchases raised the ticket count.
    pub(super) tickets: Option<i64>,
    pub(super) first_response: String,
}

impl Case for Limit {
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        plan.max_per_buyer.map(|_| 0).ok_or(Skip::Flag("--max-per-buyer"))
    }

    /// A correct shop leaves two of its seats, which is enough for the final burst.
    fn can_send(&self, round: &Round) -> Result<(), Skip> {
        round.can_spare(purchases(round.plan) - 3, false)
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let before = round.await_tickets()?;
        let buyer = round.crowd_buyer(round.plan.seats - round.early_buyers, 1);
        let tabs = (0..purchases(round.plan)).map(|tab| round.client.prepare(buyer.in_tab(tab)));
        let tabs = tabs.collect::<Result<Vec<_>, _>>()?;
        if round.plan.has_named_seats {
            round.early_buyers += tabs.len() as i64;
        }
        let start = round.client.log.responses.len();
        let responses =
            round.client.send(&Vec::from_iter(&tabs), Step::FirstBurst, Some("one buyer's tabs"))?;
        round.confirm_orders()?;

        let counter = round.tickets.as_ref().context("there is no ticket count")?;
        let tickets = counter.settle(before + round.likely_seats(&responses).max(1))? - before;
        *self = Self { tickets: Some(tickets), first_response: one_line(&responses[0].text, 300) };
        round.taken = before + tickets;

        // The totals get one response for each ticket. The others may look like neither a sale nor "sold
        // out".
        let mut sales = Vec::from_iter(responses.into_iter().filter(|it| it.is_success()));
        sales.sort_by_cached_key(|it| -round.likely_seats(&vec![it.clone()]));
        round.client.log.responses.splice(start.., sales.into_iter().take(tickets.max(0) as usize));
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let (limit, purchases) = (sale.plan.max_per_buyer.unwrap_or_default(), purchases(sale.plan));
        match (self.tickets, &sale.mishap) {
            (None, _) | (_, Some(_)) => Finding::Unknown(Vec::from_iter(sale.doubt.clone())),
            (Some(..1), _) => Finding::unknown(Doubt::NoTicket {
                request: "the buyer's first purchase".to_owned(),
                text: self.first_response.clone(),
            }),
            (Some(tickets), _) if tickets > limit => {
                Finding::Fail(Fault::OverTheLimit { purchases, tickets })
            }
            (Some(tickets), _) => Finding::Pass(Proof::WithinLimit { purchases, tickets }),
        }
    }
}

fn purchases(plan: &Plan) -> i64 {
    plan.max_per_buyer.unwrap_or_default() + 2
}
