//! [`Resale`]: after an order has released its seats, single buyers show how many have come back.

use anyhow::ensure;

use crate::race::client::Responses;
use crate::race::count::Counter;
use crate::race::finding::{Doubt, Fault, Finding, Release, Skip};
use crate::race::orders::Placed;
use crate::race::plan::Plan;
use crate::race::responses::{Kind, Readings, SoldOut, Step, one_line};
use crate::race::round::{Round, is_only_declined};
use crate::race::sale::Sale;

/// One buyer for the seat, and one who finds none.
const BUYERS_MIN: i64 = 2;
const TOGETHER: i64 = 3;
/// A group leaves these buyers for the rest of its case, and for the later ones.
const RESERVE: i64 = 8;

/// An order that is about to expire or be cancelled.
pub(super) struct Released {
    pub(super) order: Placed,
    /// The ticket count before that.
    tickets: i64,
}

#[derive(Debug, Clone, Default)]
pub(in crate::race) struct Resale {
    /// The seats of the released order.
    had: i64,
    /// The seats of earlier released orders that had not come back, and may have done so now.
    outstanding: i64,
    /// The released seats that have still not come back.
    pub(super) missing: i64,
    /// The tickets that the shop has issued by itself, as to a waiting list.
    reissued: i64,
    responses: Responses,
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

impl Released {
    pub(super) fn new(round: &Round, order: Placed) -> anyhow::Result<Self> {
        Ok(Self { order, tickets: round.tickets.as_ref().map_or(Ok(0), Counter::read)? })
    }
}

impl Resale {
    /// Buys until a buyer is rejected. With `keeps_unpaid`, one new order stays unconfirmed.
    pub(super) fn run(
        round: &mut Round,
        released: Released,
        by: Release,
        keeps_unpaid: bool,
    ) -> anyhow::Result<Self> {
        let (had, outstanding) = (released.order.response.order.quantity, round.last_resale.missing);
        let mut resale = Self { had, outstanding, ..Self::default() };
        // A shop may release expired holds when a buyer comes, so several come at once.
        let has_group = by == Release::Expiry && round.late_buyers_left() >= TOGETHER + RESERVE;
        let mut before = resale.buy(round, &released, if has_group { TOGETHER } else { 0 })?;
        let mut orders = round.take_orders();
        // An expiry has had its long wait already.
        if by == Release::Cancellation && orders.is_empty() && resale.reissued == 0 && can_send(round).is_ok()
        {
            round.client.user.sleep(round.plan.long_wait() - 2 * round.plan.count_wait)?;
            before = resale.buy(round, &released, 0)?;
            orders = round.take_orders();
        }

        let freed = orders.len() as i64 + resale.reissued;
        resale.missing = (outstanding + had - freed).max(0);
        if freed >= had {
            round.released.push(released.order);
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

    /// Returns the ticket count before its first buyer.
    fn buy(&mut self, round: &mut Round, released: &Released, together: i64) -> anyhow::Result<i64> {
        // The shop may release the seats, and update its count, in the background.
        let tickets = match &round.tickets {
            Some(counter) => counter.settle(i64::MIN)?,
            None => round.client.user.sleep(round.plan.count_wait).map(|()| 0)?,
        };
        self.reissued = (tickets - released.tickets).max(0);

        let buyers = Vec::from_iter((0..together).map(|_| round.late_buyer(1)));
        let group = buyers.into_iter().map(|it| round.client.prepare(it)).collect::<Result<Vec<_>, _>>()?;
        self.responses.extend(round.client.send(
            &Vec::from_iter(&group),
            Step::Resale,
            Some("a released seat"),
        )?);
        while round.late_buyers_left() > 0 {
            let buyer = round.late_buyer(1);
            let own = round.client.buy(buyer, Step::Resale, round.retries())?;
            self.responses.extend(own.iter().cloned());
            if round.likely_seats(&own) == 0 && !is_only_declined(&own) {
                break;
            }
        }
        Ok(tickets)
    }

    /// Returns the seats that came back, unless they are too many or the evidence leaves that open.
    pub(super) fn judge(&self, sale: &Sale, by: Release) -> Result<i64, Finding> {
        let (sold, doubt) = self.sold(sale);
        let (had, freed, is_exact) = (self.had, sold + self.reissued, doubt.is_none());
        match doubt {
            _ if freed > had + self.outstanding => {
                Err(Finding::Fail(Fault::ReleasedTwice { by, had, freed, is_exact }))
            }
            _ if freed > had => Err(Finding::unknown(Doubt::LateRelease)),
            Some(doubt) => Err(Finding::unknown(doubt)),
            None => Ok(freed),
        }
    }

    /// Returns how many seats were certainly sold, and why there may be more.
    pub(super) fn sold(&self, sale: &Sale) -> (i64, Option<Doubt>) {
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
