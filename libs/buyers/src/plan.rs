//! [`Plan`]: the settings of a round, and the event ids and orders that follow from them.
//!
//! A round is one simulated sale. It has a *burst*, in which all buyers send their purchase at once, and
//! optionally a *retry storm* of duplicate requests. A *run* consists of one or more rounds.

use std::fmt;
use std::time::Duration;

use serde::Serialize;
use service_core::fault_syntax::{Effect, FaultSpec};
use ticketing_types::{Buyer, Card, Cart, ChargeStrategy, EventId, Line, PaymentKey, Quantity, Strategy};

use crate::{Order, Race};

/// How many copies of its purchase a "triple" buyer of the retry storm sends.
pub(crate) const REQUESTS_PER_TRIPLE: u32 = 3;
/// The maximum number of attempts per retrying buyer of the retry storm.
pub(crate) const RETRY_ATTEMPTS_MAX: u32 = 12;
const RUN_ID_LEN: usize = 12;

/// Identifies a run: up to 12 letters and digits. It gives runs with the same seed different event ids.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct RunId(String);

impl RunId {
    /// Creates a random id.
    pub fn fresh() -> Self {
        Self(uuid::Uuid::new_v4().simple().to_string()[..RUN_ID_LEN].to_owned())
    }

    /// Creates an id from the first 12 lower-case letters and digits of a text.
    pub fn named(text: &str) -> Self {
        let is_allowed = |c: &char| c.is_ascii_lowercase() || c.is_ascii_digit();
        Self(text.chars().filter(is_allowed).take(RUN_ID_LEN).collect())
    }
}

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The size of the retry storm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StormPlan {
    /// Buyers who send the same purchase three times at the same moment.
    pub triples: u32,
    /// Buyers whose card loses the gateway's reply, and who retry.
    pub lost_replies: u32,
}

impl Default for StormPlan {
    fn default() -> Self {
        Self { triples: 20, lost_replies: 20 }
    }
}

/// One round: one strategy, one burst, and an optional retry storm.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The run that this round belongs to.
    pub run: RunId,
    /// The same seed generates the same buyers.
    pub seed: u64,
    /// Part of every idempotency key. Run and seed are public; a stranger who could guess a key would get the
    /// stored response, and with it the id that cancels the purchase.
    pub secret: uuid::Uuid,
    /// How inventory protects the seats.
    pub strategy: Strategy,
    /// How checkout and billing protect the money. `None`: the default of the strategy.
    pub charge_strategy: Option<ChargeStrategy>,
    /// Whether billing's retries reuse their idempotency key at the payment gateway. `None`: they do.
    pub payment_key: Option<PaymentKey>,
    /// The id of the burst's only event. `None`: the ids follow from the run and the seed.
    pub event: Option<EventId>,
    /// What the events' names call the experiment. `None`: it follows from the race.
    pub scenario: Option<&'static str>,
    /// The number of events in the burst. Buyer `n` wants a ticket for event `n mod events`.
    pub events: u32,
    /// Seats of each event.
    pub capacity: u32,
    /// Buyers of the burst; each wants one ticket. 0 for a steady sale, which has no fixed number.
    pub buyers: u32,
    /// How many times each of these buyers sends its purchase at the same moment: 2 is a double click.
    pub clicks: u32,
    /// The test card of these buyers.
    pub card: Card,
    /// The retry storm after the burst.
    pub storm: Option<StormPlan>,
    /// A fault for every purchase, such as `inventory.critical-section=delay=5ms` to make the race easier to
    /// hit.
    pub fault: Option<FaultSpec>,
    /// The purchase timeout. The default exceeds the services' timeouts, so that they can report the outcome.
    pub request_timeout: Duration,
    /// How long to wait for all purchases to finish. The default exceeds a seat hold's lifetime.
    pub rest_timeout: Duration,
}

impl Plan {
    /// Creates a plan with one event of 100 seats, 1,000 buyers, the default storm and seed 1.
    pub fn new(run: RunId, strategy: Strategy) -> Self {
        Self {
            run,
            seed: 1,
            secret: uuid::Uuid::new_v4(),
            strategy,
            charge_strategy: None,
            payment_key: None,
            event: None,
            scenario: None,
            events: 1,
            capacity: 100,
            buyers: 1000,
            clicks: 1,
            card: Card::CardOk,
            storm: Some(StormPlan::default()),
            fault: None,
            request_timeout: Duration::from_secs(115),
            rest_timeout: Duration::from_secs(90),
        }
    }

    /// How the money is protected in this round.
    pub fn charge_strategy(&self) -> ChargeStrategy {
        self.charge_strategy.unwrap_or(self.strategy.default_charge_strategy())
    }

    /// How payment keys are made in this round.
    pub fn payment_key(&self) -> PaymentKey {
        self.payment_key.unwrap_or(self.strategy.default_payment_key())
    }

    /// Names the experiment. The page's `labels.js` has a title for each name.
    pub fn scenario(&self) -> &'static str {
        self.scenario.unwrap_or_else(|| match Race::of(self) {
            Race::DoubleClick => "double-click",
            Race::DuplicatePayment => "delivered-twice",
            Race::LostReply => "lost-reply",
            _ => "sale",
        })
    }

    /// Lists the protections, as an event's name has them after the scenario.
    pub fn protections(&self) -> String {
        format!("seats={} charges={} keys={}", self.strategy, self.charge_strategy(), self.payment_key())
    }

    /// Returns the event that this burst buyer wants a ticket for.
    pub fn event_id(&self, buyer: u32) -> EventId {
        self.event.clone().unwrap_or_else(|| self.prefixed_event_id(&format!("round{}", buyer % self.events)))
    }

    /// All events of the burst.
    pub fn event_ids(&self) -> Vec<EventId> {
        (0..self.events).map(|buyer| self.event_id(buyer)).collect()
    }

    /// The event of the storm.
    pub fn storm_event_id(&self) -> EventId {
        self.prefixed_event_id("storm")
    }

    /// Seats of the storm's event: enough for every attempt to become another purchase, which happens if
    /// nothing deduplicates them.
    pub(crate) fn storm_capacity(&self) -> u32 {
        let Some(storm) = self.storm else { return 1 };
        let requests_max = storm.triples * REQUESTS_PER_TRIPLE + storm.lost_replies * RETRY_ATTEMPTS_MAX;
        requests_max.max(1)
    }

    /// The order of a buyer in the burst.
    pub fn burst_order(&self, index: u32) -> Order {
        self.order("burst", self.event_id(index), index, self.card)
    }

    /// All orders of the burst: one for each click of each buyer.
    pub fn burst_orders(&self) -> Vec<Order> {
        (0..self.buyers * self.clicks).map(|click| self.burst_order(click / self.clicks)).collect()
    }

    /// The order that a buyer sends three times.
    pub(crate) fn triple_order(&self, index: u32) -> Order {
        self.order("triple", self.storm_event_id(), index, Card::CardOk)
    }

    /// The order of a buyer whose reply is lost.
    pub(crate) fn lost_reply_order(&self, index: u32) -> Order {
        self.order("lost", self.storm_event_id(), index, Card::CardLostReply)
    }

    /// The order that tests the strategy before the burst.
    pub(crate) fn probe_order(&self, event_id: EventId) -> Order {
        let order = self.order("probe", event_id, 0, Card::CardOk);
        // Keep only a fault that lets the purchase succeed. It also tests whether the shop allows faults.
        let fault = order.fault.filter(|fault| matches!(fault.effect, Effect::Delay(_) | Effect::Duplicate));
        Order { fault, ..order }
    }

    /// The event of the probe: one seat.
    pub(crate) fn probe_event_id(&self) -> EventId {
        self.prefixed_event_id("probe")
    }

    /// Returns an event id that is unique to this run and seed.
    fn prefixed_event_id(&self, prefix: &str) -> EventId {
        EventId::parse(format!("{prefix}-{}-{}", self.run, self.seed))
            .expect("at most 50 lower-case characters, digits and dashes")
    }

    /// Returns an order for one ticket, with the plan's strategies and fault.
    fn order(&self, group: &'static str, event_id: EventId, index: u32, card: Card) -> Order {
        let buyer_name = format!("{group}-{index}-{}", self.run);
        let line = Line { event_id, quantity: Quantity::try_from(1).expect("1 is a quantity") };
        Order {
            group,
            index,
            idempotency_key: format!("{group}-{index}-{}-{}-{}", self.run, self.seed, self.secret.simple()),
            buyer: Buyer::parse(buyer_name).expect("short, no control characters"),
            items: Cart::try_from(vec![line]).expect("one line"),
            card,
            strategy: self.strategy,
            charge_strategy: self.charge_strategy,
            payment_key: self.payment_key,
            fault: self.fault.clone(),
            instance_index: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_gives_the_same_orders_again() {
        let plan = Plan::new(RunId::named("a1"), Strategy::Raft);
        assert_eq!(plan.burst_order(5), plan.clone().burst_order(5));

        let other_seed = Plan { seed: 2, ..plan.clone() };
        assert_ne!(plan.burst_order(5).idempotency_key, other_seed.burst_order(5).idempotency_key);
        // The sides of a comparison share a secret, and their scenes share the buyers' names.
        let other_run = Plan { run: RunId::named("b2"), ..plan.clone() };
        assert_ne!(plan.burst_order(5).idempotency_key, other_run.burst_order(5).idempotency_key);
        assert_ne!(plan.event_id(0), other_seed.event_id(0));
        assert_ne!(plan.event_id(0), plan.storm_event_id());
    }

    #[test]
    fn buyers_are_spread_evenly_over_the_events() {
        let plan = Plan { events: 3, ..Plan::new(RunId::named("a1"), Strategy::Raft) };
        let event_of = |index| plan.burst_order(index).items.lines()[0].event_id.clone();
        assert_eq!(plan.event_ids(), [event_of(0), event_of(1), event_of(2)]);
        assert_eq!(event_of(3), event_of(0));
    }

    #[test]
    fn the_keys_of_a_round_cannot_be_guessed() {
        let plan = || Plan::new(RunId::named("a1"), Strategy::Raft);
        assert_eq!(plan().event_id(0), plan().event_id(0));
        assert_ne!(plan().burst_order(5).idempotency_key, plan().burst_order(5).idempotency_key);
    }

    #[test]
    fn the_largest_seed_still_makes_an_event_id() {
        let plan = Plan { seed: u64::MAX, events: u32::MAX, ..Plan::new(RunId::fresh(), Strategy::None) };
        assert!(plan.event_id(u32::MAX - 1).as_str().len() <= 64);
        assert!(plan.storm_event_id().as_str().contains(&u64::MAX.to_string()));
    }
}
