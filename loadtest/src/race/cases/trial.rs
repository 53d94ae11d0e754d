//! [`Trial`]: one buyer buys alone, while the proxy loses or holds the reply to one of its payment calls.

use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use anyhow::Context as _;

use crate::race::client::{Buyer, Client, Responses};
use crate::race::count::Counter;
use crate::race::finding::{Cause, Doubt, Fault, Finding, Reaction};
use crate::race::payment_proxy::{Call, Ledger, Pause, Target};
use crate::race::plan::Plan;
use crate::race::responses::{Kind, Step};
use crate::race::round::Round;
use crate::race::sale::{Moment, Money, Sale};

/// A shop may call its stub forever, so only this many calls prolong a trial.
const AWAITED_CALLS_MAX: usize = 100;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Default)]
pub(super) struct Trial {
    /// The name of the first purchase's call that was to lose its reply.
    pub(super) target: String,
    pub(super) buyer: i64,
    pub(super) is_timeout: bool,
    pub(super) calls: Vec<Call>,
    /// Whether an earlier purchase still lacked its charge, which may have come during this trial.
    pub(super) has_backlog: bool,
    /// Whether the charge count rose while the stub handled the lost call.
    pub(super) has_lost_a_charge: bool,
    /// The number of calls at the shop's final response, if that followed the loss.
    pub(super) decided_at: Option<usize>,
    /// How far the counts rose, after a wait for refunds.
    pub(super) charges: i64,
    pub(super) tickets: Option<i64>,
    pub(super) ended_at: Moment,
}

pub(super) fn charge_counter<'a, 'b>(counter: &'a Option<Counter<'b>>) -> anyhow::Result<&'a Counter<'b>> {
    counter.as_ref().context("--payment-proxy needs a charge count")
}

pub(super) struct Setup {
    pub(super) target: Target,
    /// The charge count before the trial.
    pub(super) charges: i64,
    /// How long the lost call waits for that count to rise. It does not at first, because the shop might time
    /// out.
    pub(super) count_wait: Option<Duration>,
}

pub(super) fn run(round: &mut Round, setup: &Setup) -> anyhow::Result<Trial> {
    let (buyer, has_backlog) = (round.lone_buyer(), setup.charges < round.taken);
    // After a lost reply, a 402 may also mean that the shop gave up. Only the stub shows a decline.
    let was_declined =
        |(trial, ..): &(Trial, _, _)| trial.lost().is_none() && !trial.calls.is_empty() && trial.charges == 0;
    let result = round.until_accepted(buyer, |round, buyer| buy(round, buyer, setup), was_declined);
    round.ledger.inspect(|ledger| ledger.lose(None));
    let (mut trial, responses, first_call) = result?;

    let taken_before = round.taken;
    if let Some(counter) = &round.tickets {
        let may_have_ticket =
            trial.charges > 0 || responses.last().is_some_and(|last| !last.is_stated_refusal());
        round.taken = counter.reach(taken_before + i64::from(may_have_ticket))?;
        if round.taken > round.early_buyers {
            round.count_second_tickets(round.early_buyers)?;
        }
        trial.tickets = Some(round.taken - taken_before);
    } else if responses.iter().any(|it| it.is_success())
        && (trial.charges > 0 || round.likely_seats(&responses) > 0)
    {
        round.taken += 1;
    }
    round.examples.extend(responses);

    let counter = charge_counter(&round.charges)?;
    let expected = setup.charges + round.taken - taken_before;
    counter.reach(expected)?;
    let after = counter.await_refunds(expected)?;
    round.extra_charges += (after - expected).max(0);
    // The calls are read after the count, so that each of its charges has a call.
    Ok(Trial {
        charges: after - setup.charges,
        calls: round.calls_since(first_call),
        ended_at: round.now(),
        has_backlog,
        ..trial
    })
}

/// Sends the purchase, and retries it after an error. Also returns the index of its first call.
fn buy(round: &mut Round, buyer: Buyer, setup: &Setup) -> anyhow::Result<(Trial, Responses, usize)> {
    let (plan, retries, first_call) = (round.plan, round.retries(), round.now().calls);
    let (ledger, counter) = (round.ledger.context("no proxy is running")?, charge_counter(&round.charges)?);
    let trial =
        Trial { buyer: buyer.order.buyer, is_timeout: setup.target.hold_for.is_some(), ..Trial::default() };
    ledger.lose(Some(setup.target.clone()));
    let purchase = round.client.prepare(buyer)?;

    let mut watch = Watch {
        plan,
        setup,
        ledger,
        counter,
        first_call,
        pauses: ledger.observe(),
        before_call: None,
        trial,
    };
    let mut send = |client: &mut Client, _| {
        let responses = client.send_while(&purchase, Step::LostReply, &mut || watch.count_during_pauses())?;
        // The buyer's retry must get through. After a success, the shop may be paying in the background.
        if !responses[0].is_success() {
            ledger.end_loss();
        }
        let calls = ledger.calls_since(first_call);
        let is_final = !plan.is_queued && responses[0].status != 202 && !responses[0].is_lost();
        watch.trial.decided_at = (is_final && has_lost(&calls)).then_some(calls.len());
        Ok(responses)
    };
    let first = send(&mut round.client, 0)?;
    let responses = round.client.retry_with(first, retries, send)?;
    let orders = round.client.take_orders(&round.examples);
    let had_lost = has_lost(&ledger.calls_since(first_call));
    round.client.confirm(orders, &mut || watch.count_during_pauses())?;
    // A shop that pays in the confirmation gives its final response there.
    let calls = ledger.calls_since(first_call);
    if plan.confirms() && !had_lost && has_lost(&calls) {
        watch.trial.decided_at = Some(calls.len());
    }
    watch.await_reaction(&round.client, responses.iter().any(|it| it.is_success()))?;
    Ok((Trial { charges: counter.read()? - setup.charges, ..watch.trial }, responses, first_call))
}

/// Follows the calls of a trial.
struct Watch<'a> {
    plan: &'a Plan,
    setup: &'a Setup,
    ledger: &'a Ledger,
    counter: &'a Counter<'a>,
    first_call: usize,
    pauses: Receiver<Pause>,
    /// The charge count before the target, and how many replies the shop had by then.
    before_call: Option<(i64, usize)>,
    trial: Trial,
}

impl Watch<'_> {
    /// Counts the charges before and after the stub handles the target. The shop has no reply yet, so it
    /// cannot have followed a link around the proxy.
    fn count_during_pauses(&mut self) -> anyhow::Result<()> {
        let replies = || {
            self.ledger
                .calls_since(self.first_call)
                .iter()
                .filter(|it| !it.is_read && is_delivered(it))
                .count()
        };
        while let Ok(pause) = self.pauses.try_recv() {
            // A count stays valid until the shop gets a reply, also if it hangs up and calls again.
            let before = self.before_call.filter(|&(_, earlier)| earlier == replies());
            match (pause.is_handled, before) {
                (false, None) => self.before_call = Some((self.counter.read()?, replies())),
                (true, Some((before, earlier))) => {
                    let after =
                        self.counter.poll(|count| self.setup.count_wait.filter(|_| count <= before))?;
                    self.trial.has_lost_a_charge = after > before && earlier == replies();
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns once the shop has retried the lost call, or has been silent for a while. A shop that pays in
    /// the background may not even have made that call yet.
    fn await_reaction(&mut self, client: &Client, is_confirmed: bool) -> anyhow::Result<()> {
        let mut active_at = Instant::now();
        loop {
            self.count_during_pauses()?;
            let calls = self.ledger.calls_since(self.first_call);
            let mut awaited = calls.iter().enumerate().filter(|(_, it)| !it.is_read).take(AWAITED_CALLS_MAX);
            let is_in_flight = |call: &Call| call.reply.is_none() || call.is_lost != call.is_closed;
            if awaited.any(|(index, call)| index >= self.trial.calls.len() || is_in_flight(call)) {
                active_at = Instant::now();
            }
            self.trial.calls = calls;

            let trial = &self.trial;
            let is_paying = trial.lost().is_none()
                && trial.calls.iter().all(Call::is_success)
                && self.counter.read()? <= self.setup.charges;
            // A shop that confirms a ticket without the reply may still ask for it in the background.
            let may_call =
                trial.is_open() || (is_confirmed && trial.calls.last().is_some_and(|it| it.is_lost));
            let patience = if is_paying || may_call { self.plan.long_wait() } else { self.plan.count_wait };
            let silence = active_at.elapsed();
            let has_waited = trial.is_timeout
                && trial.lost().is_none()
                && trial.calls.iter().any(|it| it.route == self.setup.target.route && is_delivered(it));
            if trial.was_retried() || has_waited || silence > patience + POLL_INTERVAL {
                return Ok(());
            }
            // Losing each repeat of a shop that backs off would take minutes.
            if silence > self.plan.count_wait + POLL_INTERVAL {
                self.ledger.end_loss();
            }
            client.user.sleep(POLL_INTERVAL)?;
        }
    }
}

fn has_lost(calls: &[Call]) -> bool {
    calls.iter().any(|call| call.is_closed)
}

fn is_delivered(call: &Call) -> bool {
    call.reply.is_some() && !call.is_lost
}

impl Trial {
    pub(super) fn lost(&self) -> Option<&Call> {
        self.calls.iter().find(|call| call.is_lost)
    }

    /// Returns the later calls on the route of the lost one.
    fn retries(&self) -> impl Iterator<Item = &Call> {
        let later = self.calls.iter().skip_while(|call| !call.is_lost).skip(1);
        later.filter(|call| self.lost().is_some_and(|lost| lost.route == call.route))
    }

    pub(super) fn was_retried(&self) -> bool {
        self.retries().any(is_delivered)
    }

    /// Whether the shop has repeated the call until it got a reply, without an error for the buyer.
    pub(super) fn has_persisted(&self, sale: &Sale) -> bool {
        let is_repeat = |call: &Call| self.lost().is_some_and(|lost| lost.identity == call.identity);
        let has_error = sale.readings.any(|it| it.order.buyer == self.buyer && !it.is_success());
        !has_error && self.retries().any(|call| is_repeat(call) && is_delivered(call))
    }

    /// Whether the shop has yet to react to the lost reply, so that its reaction may come after the run.
    pub(super) fn is_open(&self) -> bool {
        self.calls.last().is_some_and(|last| last.is_lost) && self.decided_at != Some(self.calls.len())
    }

    /// Whether it has calls, and only on the routes of the first purchase.
    pub(super) fn is_usual(&self, sale: &Sale) -> bool {
        let is_known =
            |call: &Call| sale.record.first_payment.calls.iter().any(|usual| usual.route == call.route);
        self.calls.iter().any(|call| !call.is_read)
            && self.calls.iter().all(|call| call.is_read || is_known(call))
    }

    /// Returns the most tickets that its buyer may have.
    pub(super) fn purchases(&self, sale: &Sale) -> i64 {
        let own = sale.readings.only(|it| it.step == Step::LostReply && it.order.buyer == self.buyer);
        self.tickets.unwrap_or_else(|| own.only(|it| it.is_success() && it.kind != Kind::Refusal).count())
    }

    /// Returns the finding about its extra charge, if it has one that nothing explains.
    pub(super) fn excess(&self, sale: &Sale, money: &Money) -> Option<Finding> {
        let (lost, own_purchases) = (self.lost()?, self.purchases(sale));
        let (charges, purchases) = match *money {
            // After a mishap, the purchases are not known.
            _ if self.charges <= own_purchases || sale.mishap.is_some() => return None,
            Money::Over { charges, purchases } => (charges, purchases),
            // A held seat may still become the ticket for one charge.
            _ if self.charges == 1 && sale.held_seats > 0 => return None,
            _ if self.charges == 1 && self.tickets.is_some() && self.may_have_late_ticket(sale) => {
                return None;
            }
            _ if sale.may_have_refunded(self.ended_at) => return None,
            _ if self.has_backlog
                && !self.retries().any(|it| it.content == lost.content && it.key != lost.key) =>
            {
                return Some(Finding::unknown(Doubt::Backlog));
            }
            _ => (self.charges, own_purchases),
        };

        let call = lost.name.clone();
        // A stub that honours keys replays its first reply. But if its replies are constant, an equal one
        // proves nothing.
        let is_handled_again =
            self.retries().filter(|call| call.is_success()).filter_map(|call| call.reply).any(|reply| {
                !reply.is_replayed
                    && (lost.reply.is_some_and(|first| first.body != reply.body) || self.is_usual(sale))
            });
        let has_kept_key = lost.key.is_some() && self.retries().all(|call| call.key == lost.key);
        // Many calls, such as one for a receipt, are harmless to repeat.
        let may_be_harmless = !self.has_lost_a_charge
            && !self.is_timeout
            && self.calls.iter().any(|it| !it.is_read && it.route != lost.route);
        let reaction = match self.rejected_repeat() {
            Some(doubt) => return Some(Finding::unknown(doubt)),
            None if self.charges == 1 => Reaction::GaveUp,
            None if has_kept_key && is_handled_again => {
                return Some(Finding::unknown(Doubt::StubIgnoresKeys(call)));
            }
            None if has_kept_key || may_be_harmless || self.retries().next().is_none() => {
                Reaction::AnotherCall
            }
            None if self.retries().any(|call| call.key.is_none()) => Reaction::NoKey,
            None => Reaction::AnotherKey,
        };
        Some(Finding::Fail(Fault::Overcharged {
            charges,
            purchases,
            cause: Cause::LostReply { call, reaction, is_timeout: self.is_timeout },
        }))
    }

    /// Blames the stub if the shop got a 4xx for an exact repeat with a key.
    pub(super) fn rejected_repeat(&self) -> Option<Doubt> {
        let lost = self.lost().filter(|lost| lost.key.is_some())?;
        let repeats = self.retries().filter(|call| (call.key, call.content) == (lost.key, lost.content));
        let mut statuses = repeats.filter(|call| !call.is_lost).filter_map(|call| Some(call.reply?.status));
        let status = statuses.find(|status| (400..500).contains(status) && *status != 429)?;
        Some(Doubt::StubRejectsRepeat { call: lost.name.clone(), status })
    }

    /// Whether its buyer has an order that the ticket count did not show in time.
    fn may_have_late_ticket(&self, sale: &Sale) -> bool {
        sale.readings.any(|it| it.order.buyer == self.buyer && it.is_success() && it.kind != Kind::Refusal)
    }
}
