//! [`Round`]: one sell-out of the shop. It begins with a single purchase, lets each case send its buyers, and
//! ends with the counts. The cases share its seats and its buyer numbers.

use std::collections::HashMap;
use std::time::Instant;

use goose_k6::session::User;
use tokio::runtime::Handle;

use super::cases;
use super::client::{Buyer, Client, Responses, Retries};
use super::count::{Counter, Unit};
use super::finding::{Doubt, Outcome};
use super::payment_proxy::{Call, Ledger};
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
    /// Whether the first purchase, if there is one, has got exactly one ticket.
    pub(super) has_good_start: bool,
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
}

/// Runs a round, and judges it. Fails only before the first purchase.
pub(super) fn run(
    user: &User,
    plan: &Plan,
    kind: RoundKind,
    ledger: Option<&Ledger>,
    runtime: &Handle,
) -> anyhow::Result<Outcome> {
    if plan.script.reset {
        script::call(user, "reset", Vec::new())?;
    }
    let mut round = Round {
        plan,
        kind,
        client: Client::new(user, plan, kind),
        tickets: Counter::start(Unit::Ticket, user, plan, runtime)?,
        charges: Counter::start(Unit::Charge, user, plan, runtime)?,
        ledger,
        first_payment: FirstPayment::default(),
        has_good_start: !plan.has_lone_purchase(),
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
    };
    if !plan.has_named_seats && plan.template.gives_each_buyer_a_seat() {
        round.client.log.mishaps.push(Doubt::OwnSeats);
    }

    if plan.has_lone_purchase() {
        round.attempt(Round::buy_first);
    }
    let mut table = cases::table();
    for row in table.iter_mut().filter(|row| row.needs(plan, kind).is_ok()) {
        if !round.has_failed() {
            let started_at = Instant::now();
            round.attempt(|round| row.case.send(round));
            row.time = started_at.elapsed();
        }
    }
    let remembers_buyers =
        kind == RoundKind::ResetCheck && round.tickets.is_none() && round.remembers_buyers();

    let record = round.finish();
    Ok(Outcome { remembers_buyers, ..cases::judge(&table, &Sale::new(plan, kind, &record)) })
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
        self.early_buyers > 0 && !self.examples.iter().any(|it| it.is_success())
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
        self.has_good_start = true;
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
    fn finish(mut self) -> Record {
        let (seats, has_failed) = (self.plan.seats, self.has_failed());
        let tickets = self.tickets.take().and_then(|counter| {
            let rise =
                self.client.log.attempt(if has_failed { counter.read() } else { counter.settle(seats) })?;
            let (before, was_late) = (counter.before, counter.was_late.get());
            Some(TicketCount {
                before,
                rise,
                before_burst: self.taken,
                second_tickets: self.second_tickets,
                was_late,
            })
        });

        // A correct shop has sold the first cart, and as many as fitted into the seats of the final burst.
        let carts = 1 + (seats - self.taken).div_euclid(self.quantity);
        let expected = seats - carts * (self.quantity - 1);
        let charges = self.charges.as_ref().filter(|_| !has_failed).map(|counter| {
            let rise =
                counter.settle(expected + self.extra_charges).map_err(|error| script::summary(&error))?;
            Ok(ChargeCount { rise, expected, has_awaited_refunds: self.extra_charges > 0 })
        });

        let calls = self.calls_since(0);
        let log = self.client.log;
        Record {
            responses: log.responses,
            mishaps: log.mishaps,
            tickets,
            charges,
            calls,
            first_payment: self.first_payment,
        }
    }
}

pub(super) fn is_only_declined(responses: &Responses) -> bool {
    responses.iter().any(|it| it.is_declined()) && !responses.iter().any(|it| it.is_success())
}
