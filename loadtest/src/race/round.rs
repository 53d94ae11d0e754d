//! [`Round`]: one sell-out of the shop. It begins with a single purchase, lets each case send its buyers, and
//! ends with the counts. The cases share its seats and its buyer numbers.

use std::collections::HashMap;
use std::mem;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use goose_k6::session::User;
use tokio::runtime::Handle;

use super::cases::{self, CART_SEATS, LateConfirmations, Resale};
use super::client::{Buyer, Client, Responses, Retries};
use super::count::{Counter, Unit};
use super::finding::{Doubt, Name, Outcome, Skip};
use super::orders::Placed;
use super::payment_proxy::{Call, Ledger, Target};
use super::plan::{Plan, RoundKind};
use super::responses::{Kind, Readings, Step};
use super::sale::{ChargeCount, FirstPayment, Moment, Record, Sale, TicketCount};
use super::script;

/// More declines in a row suggest that the request itself has a bad card.
const REPLACEMENTS_MAX: usize = 2;

pub(super) struct Round<'a> {
    pub(super) plan: &'a Plan,
    pub(super) kind: RoundKind,
    pub(super) client: Client<'a>,
    pub(super) tickets: Option<Counter<'a>>,
    pub(super) charges: Option<Counter<'a>>,
    pub(super) ledger: Option<&'a Ledger>,
    pub(super) first_payment: FirstPayment,
    /// Whether each purchase so far seems to have got exactly one ticket.
    pub(super) may_repeat: bool,
    /// The early responses. Until "sold out" is known, later ones are compared with them.
    pub(super) examples: Responses,
    /// Whether the shop has responded to a repeat with the same id.
    pub(super) has_keys: bool,
    /// The first buyer who has repeated a sale.
    pub(super) repeater: Option<Buyer>,
    /// How many buyers of each sort have come.
    pub(super) early_buyers: i64,
    pub(super) crowd_buyers: i64,
    pub(super) late_buyers: i64,
    /// The seats that are taken before the final burst, and those of them that repeats took. Without a ticket
    /// count, these are guesses.
    pub(super) taken: i64,
    pub(super) second_tickets: i64,
    /// The seats that each buyer of the final burst wants.
    pub(super) quantity: i64,
    /// The extra charges that were still there after a case had waited for their refund.
    pub(super) extra_charges: i64,
    /// The payment call whose lost reply has left a charge.
    pub(super) charging_call: Option<Target>,
    /// Whether the first order was in the ticket count, or in the charge count, before its confirmation.
    pub(super) counts_unconfirmed: bool,
    charges_unconfirmed: bool,
    /// Whether the last order stays unconfirmed, so that it can expire.
    keeps_last_order: bool,
    has_outlasted_hold: bool,
    /// Whether the first order could not be confirmed, so that no other could be.
    cannot_confirm: bool,
    pub(super) unpaid: Option<Placed>,
    /// The orders whose seats have been sold again.
    pub(super) released: Vec<Placed>,
    pub(super) last_resale: Resale,
    pub(super) late_confirmations: Vec<LateConfirmations>,
}

/// Runs a round, and judges it. Fails only before the first purchase.
pub(super) fn run(
    user: &User,
    plan: &Plan,
    kind: RoundKind,
    is_last: bool,
    ledger: Option<&Ledger>,
    runtime: &Handle,
) -> anyhow::Result<Outcome> {
    if plan.script.reset {
        script::call(user, "reset", Vec::new())?;
    }
    let mut table = cases::table_for(plan, kind, is_last);
    let mut round = Round {
        plan,
        kind,
        client: Client::new(user, plan, kind),
        tickets: Counter::start(Unit::Ticket, user, plan, runtime)?,
        charges: Counter::start(Unit::Charge, user, plan, runtime)?,
        ledger,
        first_payment: FirstPayment::default(),
        may_repeat: !plan.has_lone_purchase(),
        examples: Vec::new(),
        has_keys: false,
        repeater: None,
        early_buyers: 0,
        crowd_buyers: 0,
        late_buyers: 0,
        taken: 0,
        second_tickets: 0,
        quantity: 1,
        extra_charges: 0,
        charging_call: None,
        counts_unconfirmed: false,
        charges_unconfirmed: false,
        keeps_last_order: table.iter().any(|row| row.name == Name::Expiry && row.skip.is_none()),
        has_outlasted_hold: false,
        cannot_confirm: false,
        unpaid: None,
        released: Vec::new(),
        last_resale: Resale::default(),
        late_confirmations: Vec::new(),
    };
    if !plan.has_named_seats && plan.template.gives_each_buyer_a_seat() {
        round.client.log.mishaps.push(Doubt::OwnSeats);
    }

    if plan.has_lone_purchase() {
        round.attempt(Round::buy_first);
    }
    for row in table.iter_mut().filter(|row| !row.is_after_sale()) {
        if !round.has_failed() {
            row.send(&mut round);
        }
    }
    let remembers_buyers =
        kind == RoundKind::ResetCheck && round.tickets.is_none() && round.remembers_buyers();

    let record = round.finish();
    let sale = Sale::new(plan, kind, &record);

    // These cases release seats, so they come after the totals. A mishap leaves the free seats unknown.
    let mut mishap = sale.doubt.clone();
    for row in table.iter_mut().filter(|row| row.is_after_sale() && row.skip.is_none()) {
        if mishap.is_none() && !sale.says_sold_out() {
            row.skip = Some(Skip::NeverSoldOut);
        } else if mishap.is_none() {
            row.send(&mut round);
            mishap = round.client.log.mishaps.first().cloned();
        }
        row.mishap.clone_from(&mishap);
    }
    Ok(Outcome { remembers_buyers, ..cases::judge(&table, &sale) })
}

impl Round<'_> {
    /// Runs some steps. After an error in them, the round continues, but cannot pass.
    pub(super) fn attempt<T>(&mut self, steps: impl FnOnce(&mut Self) -> anyhow::Result<T>) -> Option<T> {
        let result = steps(self);
        self.client.log.attempt(result)
    }

    /// Their numbers and seats fall, so that the id of a ticket does not equal them.
    pub(super) fn early_buyer(&mut self) -> Buyer {
        let Plan { twice, buyers, seats, .. } = *self.plan;
        let earlier = self.early_buyers;
        self.early_buyers += 1;
        Buyer::new(if earlier == 0 { twice + buyers + 1 } else { twice + 1 - earlier }, seats - earlier, 1)
    }

    /// Returns the next of the `--buyers`. The final burst gets the rest of them.
    pub(super) fn crowd_buyer(&mut self, seat: i64, quantity: i64) -> Buyer {
        self.crowd_buyers += 1;
        Buyer::new(self.plan.twice + self.crowd_buyers, seat, quantity)
    }

    /// Returns one of the `--buyers` who buys alone, before the bursts.
    pub(super) fn lone_buyer(&mut self) -> Buyer {
        self.early_buyers += 1;
        self.crowd_buyer(self.plan.seats + 1 - self.early_buyers, 1)
    }

    pub(super) fn late_buyers_left(&self) -> i64 {
        self.plan.seats + 1 - self.early_buyers.min(1) - self.late_buyers
    }

    pub(super) fn free_seats(&self) -> i64 {
        self.plan.seats
            - if self.plan.has_named_seats { self.early_buyers.max(self.taken) } else { self.taken }
    }

    /// Says whether a case can take these seats, and leave three for the bursts, and those of the carts.
    pub(super) fn can_spare(&self, seats: i64, before_carts: bool) -> Result<(), Skip> {
        let for_carts = if before_carts { 2 * CART_SEATS } else { 2 * (self.quantity - 1) };
        let has_enough = self.plan.has_lone_purchase() && self.free_seats() >= seats + 3 + for_carts;
        if has_enough { Ok(()) } else { Err(Skip::MoreSeats) }
    }

    pub(super) fn take_orders(&mut self) -> Vec<Placed> {
        self.client.take_orders(&self.examples)
    }

    /// Confirms each new order, if the shop needs that.
    pub(super) fn confirm_orders(&mut self) -> anyhow::Result<()> {
        let orders = self.take_orders();
        self.client.confirm(orders, &mut || Ok(()))
    }

    /// Confirms the orders from the final burst on. `time` has passed since it began.
    pub(super) fn confirm_last_orders(&mut self, time: Duration) -> anyhow::Result<()> {
        self.has_outlasted_hold = self.plan.hold.is_some_and(|hold| time > hold);
        let mut orders = self.take_orders();
        self.unpaid = orders.pop_if(|_| self.keeps_last_order && !self.counts_unconfirmed);
        // In the totals, its seats count as sold.
        if let (Some(order), Some(counter)) = (&self.unpaid, &mut self.tickets) {
            counter.ignored -= order.response.order.quantity;
        }
        self.client.confirm(orders, &mut || Ok(()))
    }

    /// Returns the ticket count once it has the earlier purchases, which must not count as later ones.
    pub(super) fn await_tickets(&self) -> anyhow::Result<i64> {
        let count = self.tickets.as_ref().context("there is no ticket count")?.reach(self.taken)?;
        ensure!(count >= self.taken, "the ticket count rose by {count} instead of {}", self.taken);
        Ok(count)
    }

    /// The first early buyer has used one of their numbers, and the highest seat.
    pub(super) fn late_buyer(&mut self, quantity: i64) -> Buyer {
        self.late_buyers += 1;
        let number = self.plan.twice + self.plan.buyers + self.early_buyers.min(1) + self.late_buyers;
        // A reset check has no burst, so it continues with the numbers of those buyers.
        let number = (number - 1) % self.plan.highest_buyer() + 1;
        Buyer::new(number, self.late_buyers.min(self.plan.seats), quantity)
    }

    pub(super) fn retries(&self) -> Retries {
        Retries::usual(self.has_keys)
    }

    /// A declined card says nothing about the shop, so another buyer then tries for the same seats. Returns
    /// the last buyer's result.
    pub(super) fn until_accepted<T>(
        &mut self,
        buyer: Buyer,
        mut buy: impl FnMut(&mut Self, Buyer) -> anyhow::Result<T>,
        was_declined: impl Fn(&T) -> bool,
    ) -> anyhow::Result<T> {
        let order = buyer.order;
        let mut result = buy(self, buyer)?;
        for _ in 0..REPLACEMENTS_MAX {
            if was_declined(&result) {
                let replacement = self.crowd_buyer(order.seat, order.quantity);
                result = buy(self, replacement)?;
            }
        }
        Ok(result)
    }

    /// Classifies the examples, followed by these responses.
    pub(super) fn read_with(&self, responses: &Responses) -> Readings {
        Readings::of(&[&self.examples[..], responses].concat())
    }

    /// Guesses how many seats these responses took.
    pub(super) fn likely_seats(&self, responses: &Responses) -> i64 {
        let sales = self.read_with(responses).likely_sales(!self.plan.refused_text.is_empty());
        sales.only(|sale| sale.index >= self.examples.len()).seats_of_buyers()
    }

    /// Adds the seats that these responses took, and returns their number. Waits for a queue.
    pub(super) fn add_taken(&mut self, responses: &Responses) -> anyhow::Result<i64> {
        self.confirm_orders()?;
        let added = match &self.tickets {
            None => self.likely_seats(responses),
            Some(counter) => {
                let accepted = responses.iter().filter(|it| !it.is_stated_refusal()).map(|it| it.order);
                let by_seat = accepted
                    .map(|it| (if self.plan.has_named_seats { it.seat } else { it.buyer }, it.quantity));
                let wanted: i64 = HashMap::<_, _>::from_iter(by_seat).values().sum();
                counter.reach(self.taken + wanted)? - self.taken
            }
        };
        self.taken += added;
        Ok(added)
    }

    /// Waits for a stable ticket count. Seats beyond those that the buyers `wanted` are second tickets.
    pub(super) fn count_second_tickets(&mut self, wanted: i64) -> anyhow::Result<()> {
        if let Some(counter) = &self.tickets {
            self.taken = counter.settle(wanted)?;
            self.second_tickets = self.second_tickets.max(self.taken - wanted);
        }
        Ok(())
    }

    /// Classifies the examples, and the responses after the final burst.
    pub(super) fn read_with_late(&self) -> Readings {
        let is_late = |step| matches!(step, Step::LateCart | Step::LateBuyer | Step::Return);
        self.read_with(&self.client.log.responses.iter().filter(|it| is_late(it.step)).cloned().collect())
    }

    pub(super) fn calls_since(&self, start: usize) -> Vec<Call> {
        self.ledger.map_or_default(|ledger| ledger.calls_since(start))
    }

    pub(super) fn now(&self) -> Moment {
        Moment { responses: self.client.log.responses.len(), calls: self.ledger.map_or(0, Ledger::len) }
    }

    fn has_failed(&self) -> bool {
        self.cannot_confirm || (self.early_buyers > 0 && !self.examples.iter().any(|it| it.is_success()))
    }

    /// A single purchase shows what a sale looks like, and which payment calls it makes.
    fn buy_first(&mut self) -> anyhow::Result<()> {
        let buyer = self.early_buyer();
        let mut first_call = 0;
        let buy = |round: &mut Self, buyer| {
            first_call = round.now().calls;
            round.client.buy(buyer, Step::First, Retries { after_silence: false, max: 1 })
        };
        self.examples = self.until_accepted(buyer, buy, is_only_declined)?;
        if self.has_failed() {
            return Ok(());
        }
        self.taken = 1;
        let has_risen = |counter: &Option<Counter>| match counter {
            Some(counter) if self.plan.confirms() => counter.read().map(|rise| rise > 0),
            _ => Ok(false),
        };
        (self.counts_unconfirmed, self.charges_unconfirmed) =
            (has_risen(&self.tickets)?, has_risen(&self.charges)?);
        self.attempt(Self::confirm_orders);
        self.cannot_confirm = self.plan.confirms()
            && self
                .client
                .log
                .mishaps
                .iter()
                .any(|it| matches!(it, Doubt::Rejected { .. } | Doubt::StepFailed(_)));
        if self.cannot_confirm {
            return Ok(());
        }

        // Later, these seats would look like the second ticket of a repeat.
        let rise = self.tickets.as_ref().map(Counter::read).transpose()?.unwrap_or_default();
        if rise > self.examples.len() as i64 {
            self.client.log.mishaps.push(Doubt::SeveralTickets { rise });
            return Ok(());
        }
        if let (Some(_), Some(charges), RoundKind::First) = (self.ledger, &self.charges, self.kind) {
            // The calls may continue after the response.
            let is_charged = charges.reach(1)? > 0;
            self.first_payment = FirstPayment { is_charged, calls: self.calls_since(first_call) };
        }
        self.may_repeat = true;
        Ok(())
    }

    /// Whether the first buyer still gets a ticket with a new key, although the shop is sold out. In such a
    /// shop, a ticket that a reset has kept would look like a sale.
    fn remembers_buyers(&mut self) -> bool {
        if !self.read_with_late().is_sold_out() {
            return false;
        }
        let first = self.examples.iter().find(|it| it.is_success()).map(|it| (it.order.buyer, it.order.seat));
        let (number, seat) = first.unwrap_or((self.plan.twice + self.plan.buyers + 1, 1));
        // An earlier step may work only once for each buyer, as a registration does.
        let Ok(purchase) = self.client.prepare(Buyer::new(number, seat, 1)) else { return false };
        self.client.send(&[&purchase], Step::Return, None).is_ok()
            && self.read_with_late().last().is_some_and(|it| it.is_success() && it.kind != Kind::Refusal)
    }

    /// Reads the final counts. A reset check also waits for the charges, so that its late charges and
    /// refunds do not reach the first round.
    fn finish(&mut self) -> Record {
        let (seats, has_failed) = (self.plan.seats, self.has_failed());
        let tickets = self.tickets.as_ref().and_then(|counter| {
            let rise =
                self.client.log.attempt(if has_failed { counter.read() } else { counter.settle(seats) })?;
            let (before, was_late) = (counter.before, counter.was_late.get());
            Some(TicketCount {
                before,
                after: before + rise + counter.ignored,
                rise,
                before_burst: self.taken,
                second_tickets: self.second_tickets,
                was_late,
            })
        });

        // A correct shop has sold the first cart, and as many as fitted into the seats of the final burst.
        let carts = 1 + (seats - self.taken).div_euclid(self.quantity);
        let uncharged = i64::from(self.unpaid.is_some() && !self.charges_unconfirmed);
        let expected = seats - carts * (self.quantity - 1) - uncharged;
        let charges = self.charges.as_ref().filter(|_| !has_failed).map(|counter| {
            let rise =
                counter.settle(expected + self.extra_charges).map_err(|error| script::summary(&error))?;
            Ok(ChargeCount { rise, expected, uncharged, has_awaited_refunds: self.extra_charges > 0 })
        });

        Record {
            responses: mem::take(&mut self.client.log.responses),
            mishaps: mem::take(&mut self.client.log.mishaps),
            tickets,
            charges,
            calls: self.calls_since(0),
            first_payment: mem::take(&mut self.first_payment),
            has_unpaid_order: self.unpaid.is_some(),
            has_outlasted_hold: self.has_outlasted_hold,
        }
    }
}

pub(super) fn is_only_declined(responses: &Responses) -> bool {
    responses.iter().any(|it| it.is_declined()) && !responses.iter().any(|it| it.is_success())
}
