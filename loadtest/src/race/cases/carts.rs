//! A shop can protect its last seat, and still sell two seats when one is left. So if it sells a single cart
//! of two seats, each buyer of the final burst wants one too, and an odd number of seats is free. One of
//! these carts must then find a single seat, whatever their order.

use super::{Case, repeats};
use crate::race::client::Responses;
use crate::race::finding::{Doubt, Finding, Proof, Skip};
use crate::race::plan::{Plan, RoundKind};
use crate::race::responses::{Kind, Step};
use crate::race::round::{Round, is_only_declined};
use crate::race::sale::Sale;

pub(in crate::race) const CART_SEATS: i64 = 2;

#[derive(Default)]
pub(super) struct Carts {
    /// Whether the single cart got its seats. If the shop limits an order's size, the rejection of the later
    /// ones would prove nothing.
    pub(super) is_sold: bool,
}

impl Case for Carts {
    /// The single cart needs its seats, and the final burst as many more.
    fn needs(&self, plan: &Plan, _: RoundKind) -> Result<i64, Skip> {
        if plan.has_carts { Ok(2 * CART_SEATS) } else { Err(Skip::NoCarts) }
    }

    fn send(&mut self, round: &mut Round) -> anyhow::Result<()> {
        let buyer = round.crowd_buyer(1, CART_SEATS);
        let buy = |round: &mut Round, buyer| {
            let purchase = round.client.prepare(buyer)?;
            let responses = round.client.send_retrying(&purchase, Step::FirstBurst, round.retries())?;
            Ok((purchase, responses))
        };
        let (purchase, responses) =
            round.until_accepted(buyer, buy, |(_, responses)| is_only_declined(responses))?;
        match round.add_taken(&responses)? {
            0 => {}
            CART_SEATS => (self.is_sold, round.quantity) = (true, CART_SEATS),
            rise => round.client.log.mishaps.push(Doubt::CartCountedAs { rise }),
        }

        round.examples.push(responses[0].clone());

        // Its buyer repeats it, because a shop may handle carts in other code than single seats.
        if self.is_sold && round.plan.twice > 0 && round.second_tickets == 0 {
            let repeats = round.client.send_retrying(&purchase, Step::CartRepeat, round.retries())?;
            count_second_cart(round, &[&responses[1..], &repeats].concat())?;
        }
        Ok(())
    }

    fn judge(&self, sale: &Sale) -> Finding {
        let late_sales = sale.readings.only(|it| it.step == Step::LateBuyer && it.kind == Kind::Sale).count();
        match self.is_sold {
            false if sale.doubt.is_some() && !sale.is_oversold => Finding::Skipped(Skip::NoCartSold),
            false => Finding::Skipped(Skip::CartRejected),
            true if late_sales >= CART_SEATS => Finding::unknown(Doubt::CartsRejected),
            true => Finding::Pass(Proof::NoOversell { tickets: sale.tickets.most, is_exact: sale.is_exact }),
        }
    }
}

fn count_second_cart(round: &mut Round, responses: &Responses) -> anyhow::Result<()> {
    round.confirm_orders()?;
    if round.tickets.is_some() {
        return round.count_second_tickets(round.early_buyers + CART_SEATS);
    }
    if repeats::suspects(&round.read_with(responses)).any(|it| it.step == Step::CartRepeat && !it.repeats_id)
    {
        round.second_tickets = CART_SEATS;
        round.taken += CART_SEATS;
    }
    Ok(())
}
