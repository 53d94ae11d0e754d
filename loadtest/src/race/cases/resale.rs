//! [`Resale`]: after an order has released its seats, single buyers show how many have come back.

use anyhow::ensure;

use crate::race::client::Responses;
use crate::race::finding::{Doubt, Skip};
use crate::race::orders::Placed;
use crate::race::plan::Plan;
use crate::race::responses::{Kind, Readings, SoldOut, Step, one_line};
use crate::race::round::{Round, is_only_declined};
use crate::race::sale::Sale;

/// One buyer for the seat, and one who finds none.
const BUYERS_MIN: i64 = 2;

#[derive(Debug, Clone, Default)]
pub(in crate::race) struct Resale {
    /// The seats of the released order.
    pub(super) had: i64,
    pub(super) responses: Responses,
}

/// Says whether a case that resells can run at all.
pub(super) fn needs(plan: &Plan) -> Result<i64, Skip> {
    match () {
        // The late buyers have asked for each seat, and so used all their numbers.
        () if plan.has_named_seats => Err(Skip::NamedSeats),
        () if plan.is_queued => Err(Skip::NeverSoldOut),
        () if !plan.has_lone_purchase() => Err(Skip::MoreSeats),
        () => Ok(0),
    }
}

pub(super) fn can_send(round: &Round) -> Result<(), Skip> {
    if round.late_buyers_left() < BUYERS_MIN { Err(Skip::MoreSeats) } else { Ok(()) }
}

impl Resale {
    /// Buys until a buyer is rejected. The first `together` buyers come at once. With `keeps_unpaid`, one new
    /// order stays unconfirmed.
    pub(super) fn run(
        round: &mut Round,
        released: Placed,
        together: i64,
        keeps_unpaid: bool,
    ) -> anyhow::Result<Self> {
        // The shop may release the seats, and update its count, in the background.
        let before = match &round.tickets {
            Some(counter) => counter.settle(i64::MIN)?,
            None => round.client.user.sleep(round.plan.count_wait).map(|()| 0)?,
        };

        let buyers = Vec::from_iter((0..together).map(|_| round.late_buyer(1)));
        let group = buyers.into_iter().map(|it| round.client.prepare(it)).collect::<Result<Vec<_>, _>>()?;
        let mut responses =
            round.client.send(&Vec::from_iter(&group), Step::Resale, Some("a released seat"))?;
        while round.late_buyers_left() > 0 {
            let buyer = round.late_buyer(1);
            let own = round.client.buy(buyer, Step::Resale, round.retries())?;
            responses.extend(own.iter().cloned());
            if round.likely_seats(&own) == 0 && !is_only_declined(&own) {
                break;
            }
        }

        let mut orders = round.take_orders();
        let resale = Self { had: released.response.order.quantity, responses };
        if orders.len() as i64 >= resale.had {
            round.released.push(released);
        }
        round.unpaid = if keeps_unpaid { orders.pop() } else { None };
        let expected = before + orders.len() as i64;
        round.client.confirm(orders, &mut || Ok(()))?;
        // A ticket that appeared later would look like that of a late payment.
        if let Some(counter) = round.tickets.as_ref().filter(|_| round.plan.confirms()) {
            ensure!(counter.reach(expected)? >= expected, "the ticket count did not rise for a resold seat");
        }
        round.last_resale = resale.clone();
        Ok(resale)
    }

    /// Returns how many seats were certainly sold, and why there may be more.
    pub(super) fn freed(&self, sale: &Sale) -> (i64, Option<Doubt>) {
        let earlier =
            Vec::from_iter(sale.record.responses.iter().filter(|it| it.step != Step::Return).cloned());
        let all = Readings::of(&[earlier, self.responses.clone()].concat());
        let (own, sold_out) = (all.at(&[Step::Resale]), SoldOut::in_round(&all));
        let unclear = own.iter().find(|it| it.kind == Kind::Unknown);
        let doubt = match unclear.or(own.last().filter(|last| !sold_out.matches(last))) {
            Some(last) if last.kind == Kind::Sale => Some(Doubt::OutOfBuyers),
            Some(other) => Some(Doubt::NotSoldOutAgain(one_line(&other.text, 300))),
            None => None,
        };
        (own.of_kind(&[Kind::Sale]).seats(), doubt)
    }
}
