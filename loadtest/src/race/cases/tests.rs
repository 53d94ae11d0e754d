//! Gives the judges the evidence of generated shops: correct ones, and ones that differ in one trait.

use std::sync::Arc;

use goose_k6::session::{Exchange, Overlap};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use self::Trait::*;
use super::lost_replies::LostReplies;
use super::trial::Trial;
use super::*;
use crate::cli::{Args, Command};
use crate::race::payment_proxy::{Call, Reply};
use crate::race::plan::ScriptSteps;
use crate::race::responses::{Order, Response, ScriptSays, Step};
use crate::race::sale::{ChargeCount, Moment, Record, TicketCount};
use crate::race::template::Template;
use crate::race::wording;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Trait {
    Plain,
    // Overselling and carts.
    SellsLastSeatTwice,
    KeepsDeclinedSeat,
    BuyersDidNotMeet,
    LimitsRate,
    EarlierStepRejects,
    // Repeats.
    SellsRepeat,
    DeniesLateRetry,
    // Charges.
    ChargesALoser,
    MissesACharge,
    ChargesRepeatAndMissesOne,
    RefundsRepeatLate,
    // Lost replies.
    FreshKey,
    NoKey,
    FreshKeyAndMissesOne,
    FreshKeyAndRefundsLate,
    GivesUp,
    PaysWithAnotherCall,
    ChargesALoserWhileStubRewordsReplays,
    StubIgnoresKeys,
    StubRejectsRepeat,
    BypassesProxy,
    ConfirmsWithoutRetry,
    RecoversWithGet,
    NeverReacts,
    ChargesEarlierBuyerLate,
    MissesEarlierBuyerAndFreshKey,
    PaysAgainAfterLostReceipt,
}

/// Each trait with the worst verdict, the case that has it, and a part of that case's text.
const EXPECTED: [(Trait, Verdict, Name, &str); 27] = [
    (Plain, Verdict::Pass, Name::LateRetry, "gets its ticket"),
    (SellsLastSeatTwice, Verdict::Fail, Name::Overselling, "Oversold"),
    (KeepsDeclinedSeat, Verdict::Unknown, Name::Overselling, "keeping the seats of declined cards. Reset"),
    (BuyersDidNotMeet, Verdict::Unknown, Name::Charges, "did not overlap"),
    (LimitsRate, Verdict::Unknown, Name::Overselling, "got 429"),
    (SellsRepeat, Verdict::Fail, Name::Repeats, "Not idempotent"),
    (DeniesLateRetry, Verdict::Fail, Name::LateRetry, "Ticket denied"),
    (ChargesALoser, Verdict::Fail, Name::Charges, "charged without a ticket"),
    (MissesACharge, Verdict::Unknown, Name::Charges, "tickets without a charge. Check"),
    (ChargesRepeatAndMissesOne, Verdict::Fail, Name::Charges, "right after the repeated purchases"),
    (RefundsRepeatLate, Verdict::Pass, Name::Charges, "No extra charge"),
    (FreshKey, Verdict::Fail, Name::LostReplies, "another Idempotency-Key header.\nIf refunds take"),
    (NoKey, Verdict::Fail, Name::Charges, "without an Idempotency-Key"),
    (FreshKeyAndMissesOne, Verdict::Fail, Name::LostReplies, "2 charges for 1 purchase"),
    (FreshKeyAndRefundsLate, Verdict::Pass, Name::LostReplies, "no extra charge"),
    (GivesUp, Verdict::Fail, Name::LostReplies, "gave up"),
    (PaysWithAnotherCall, Verdict::Fail, Name::LostReplies, "paid with another call"),
    (ChargesALoserWhileStubRewordsReplays, Verdict::Fail, Name::Charges, "Overcharged"),
    (StubIgnoresKeys, Verdict::Unknown, Name::Charges, "charged again. Add --replay-keys"),
    (StubRejectsRepeat, Verdict::Unknown, Name::Charges, "rejected that with 400"),
    (BypassesProxy, Verdict::Unknown, Name::LostReplies, "around the proxy"),
    (ConfirmsWithoutRetry, Verdict::Pass, Name::LostReplies, "a later retry was not tested"),
    (RecoversWithGet, Verdict::Pass, Name::LostReplies, "no extra charge"),
    (PaysAgainAfterLostReceipt, Verdict::Fail, Name::LostReplies, "paid with another call"),
    (ChargesEarlierBuyerLate, Verdict::Unknown, Name::LostReplies, "charge came late"),
    (MissesEarlierBuyerAndFreshKey, Verdict::Fail, Name::LostReplies, "another Idempotency-Key"),
    (NeverReacts, Verdict::Unknown, Name::LostReplies, "made no further call"),
];

/// Writes down what a round would see.
struct Shop {
    rng: SmallRng,
    plan: Plan,
    record: Record,
    refusal_status: u16,
    buyers: i64,
    tickets: i64,
    charges: i64,
}

impl Shop {
    fn new(seed: u64, has_carts: bool) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed);
        let seats = rng.random_range(14..40);
        let count = if rng.random_bool(0.5) { "--count=localhost:1" } else { "--insecure" };
        let body = if has_carts { "{buyer},{quantity}" } else { "{buyer}" };
        let flags =
            format!("loadtest race localhost:1 --seats={seats} -d {body} --charges=localhost:1 {count}");
        let args: Args = testkit::parse_flags(flags.split(' '));
        let Command::Race(args) = args.command else { panic!("{flags}") };
        let template = Template::from_args(&args).unwrap();
        let plan = Plan::new(&args, template, ScriptSteps::default(), Some("proxy".to_owned())).unwrap();
        let refusal_status = *[200, 409, 422].choose(&mut rng).unwrap();
        Self { rng, plan, record: Record::default(), refusal_status, buyers: 0, tickets: 0, charges: 0 }
    }

    fn order(&mut self, quantity: i64) -> Order {
        self.buyers += 1;
        Order { buyer: self.buyers, seat: 1, quantity }
    }

    fn respond(&mut self, order: Order, step: Step, status: u16, body: &str, says: ScriptSays) {
        let exchange = Exchange { status, body: body.to_owned().into(), ..Exchange::default() };
        self.record.responses.push(Arc::new(Response::new(&self.plan, &exchange, order, "key", step, says)));
    }

    /// Issues a ticket, and returns its response.
    fn issue(&mut self, order: Order, step: Step) -> String {
        self.tickets += order.quantity;
        let body = format!(r#"{{"ticket": {}}}"#, 1000 * self.tickets + self.rng.random_range(0..1000));
        self.respond(order, step, 200, &body, ScriptSays::Nothing);
        body
    }

    fn sell(&mut self, step: Step, quantity: i64) -> (Order, String) {
        let order = self.order(quantity);
        self.charges += 1;
        let key = self.rng.random();
        self.record.calls.push(call("charges", Some(key), 200, key));
        (order, self.issue(order, step))
    }

    fn refuse(&mut self, order: Order, step: Step) {
        self.respond(order, step, self.refusal_status, r#"{"error": "sold out"}"#, ScriptSays::Nothing);
    }

    fn now(&self) -> Moment {
        Moment { responses: self.record.responses.len(), calls: self.record.calls.len() }
    }

    fn lose_a_reply(&mut self, shop_trait: Trait) -> Trial {
        let order = self.order(1);
        let key = (!matches!(shop_trait, NoKey | PaysAgainAfterLostReceipt)).then_some(1);
        let (retries, charges) = match shop_trait {
            FreshKey | FreshKeyAndMissesOne | FreshKeyAndRefundsLate | MissesEarlierBuyerAndFreshKey => {
                (vec![call("charges", Some(2), 200, 2)], 2)
            }
            ChargesEarlierBuyerLate => (vec![Call { content: 1, ..call("charges", Some(2), 200, 2) }], 2),
            NoKey | StubIgnoresKeys => (vec![call("charges", key, 200, 2)], 2),
            PaysWithAnotherCall | PaysAgainAfterLostReceipt => {
                (vec![call("charges", key, 200, 1), call("debits", Some(2), 200, 2)], 2)
            }
            ChargesALoserWhileStubRewordsReplays => (vec![call("charges", key, 201, 2)], 1),
            StubRejectsRepeat => (vec![call("charges", key, 400, 2)], 1),
            RecoversWithGet => (vec![Call { is_read: true, ..call("charges/*", None, 200, 1) }], 1),
            GivesUp | ConfirmsWithoutRetry | NeverReacts => (Vec::new(), 1),
            _ => (vec![call("charges", key, 200, 1)], 1),
        };
        let lost = Call { is_lost: true, is_closed: true, ..call("charges", key, 200, 1) };
        let calls = [vec![lost; self.rng.random_range(1..=3)], retries].concat();
        self.record.calls.extend(calls.clone());
        self.charges += charges;

        let has_ticket = !matches!(shop_trait, GivesUp | StubRejectsRepeat);
        if has_ticket {
            self.issue(order, Step::LostReply);
        } else {
            self.respond(order, Step::LostReply, 402, "not paid", ScriptSays::Nothing);
        }
        Trial {
            buyer: order.buyer,
            has_backlog: matches!(shop_trait, ChargesEarlierBuyerLate | MissesEarlierBuyerAndFreshKey),
            has_lost_a_charge: !matches!(shop_trait, BypassesProxy | PaysAgainAfterLostReceipt),
            decided_at: (!matches!(shop_trait, NeverReacts | RecoversWithGet)).then_some(calls.len()),
            calls,
            charges,
            tickets: self.plan.tickets.as_ref().map(|_| has_ticket.into()),
            ended_at: self.now(),
            ..Trial::default()
        }
    }
}

fn call(path: &str, key: Option<u64>, status: u16, body: u64) -> Call {
    let (name, reply) = (format!("POST /{path}"), Some(Reply { status, body, is_replayed: false }));
    Call { route: name.clone(), name, key, identity: key.unwrap_or_default(), reply, ..Call::default() }
}

fn set_case(table: &mut [Row], name: Name, case: impl Case + 'static) {
    let row = table.iter_mut().find(|row| row.name == name).unwrap();
    row.case = Box::new(case);
}

fn play(seed: u64, shop_trait: Trait, has_carts: bool) -> (Plan, Outcome) {
    let mut shop = Shop::new(seed, has_carts);
    let (seats, quantity) = (shop.plan.seats, if has_carts { 2 } else { 1 });
    let is = |traits: &[Trait]| traits.contains(&shop_trait);

    shop.sell(Step::First, 1);
    shop.record.first_payment.calls = shop.record.calls.clone();
    shop.record.first_payment.is_charged = true;
    let (repeater, ticket) = shop.sell(Step::First, 1);
    if is(&[SellsRepeat]) {
        shop.charges += 1;
        shop.issue(repeater, Step::Repeat);
    } else {
        shop.respond(repeater, Step::Repeat, 200, &ticket, ScriptSays::Nothing);
    }
    shop.charges += i64::from(is(&[ChargesRepeatAndMissesOne, RefundsRepeatLate]));
    shop.charges -= i64::from(is(&[ChargesEarlierBuyerLate, MissesEarlierBuyerAndFreshKey]));
    let charges = charges::Charges { after_repeats: shop.charges, counted_at: shop.now() };
    let trials = if is(&[SellsRepeat]) { Vec::new() } else { vec![shop.lose_a_reply(shop_trait)] };
    if has_carts {
        shop.sell(Step::FirstBurst, 2);
    }

    if is(&[KeepsDeclinedSeat]) {
        let order = shop.order(1);
        shop.respond(order, Step::FirstBurst, 402, "declined", ScriptSays::Nothing);
    }
    while shop.tickets + i64::from(is(&[KeepsDeclinedSeat])) < seats - (2 * quantity - 1) {
        shop.sell(Step::FirstBurst, 1);
    }
    let before_burst = shop.tickets;
    // Without a count, a cart proves only one seat, so it takes several too many.
    for _ in 0..if is(&[SellsLastSeatTwice]) { 2 + 3 * (quantity - 1) } else { 1 } {
        shop.sell(Step::FinalBurst, quantity);
    }
    for index in 0..shop.rng.random_range(3..20) {
        let order = shop.order(quantity);
        match shop_trait {
            LimitsRate if index == 1 => shop.respond(order, Step::FinalBurst, 429, "", ScriptSays::Nothing),
            _ => shop.refuse(order, Step::FinalBurst),
        }
    }
    if has_carts {
        let order = shop.order(2);
        shop.refuse(order, Step::LateCart);
        shop.sell(Step::LateBuyer, 1);
    }
    for _ in 0..2 {
        let order = shop.order(1);
        match shop_trait {
            EarlierStepRejects => {
                shop.respond(order, Step::LateBuyer, 409, "no cart", ScriptSays::EarlierStepRejected)
            }
            _ => shop.refuse(order, Step::LateBuyer),
        }
    }
    for _ in 0..2 {
        match shop_trait {
            DeniesLateRetry | SellsRepeat => shop.refuse(repeater, Step::LateRetry),
            _ => shop.respond(repeater, Step::LateRetry, 200, &ticket, ScriptSays::Nothing),
        }
    }

    let has_extra_charge = trials.iter().any(|trial| trial.charges > 1);
    if is(&[RefundsRepeatLate, FreshKeyAndRefundsLate]) {
        shop.record.calls.push(call("refunds", None, 200, 0));
    } else if is(&[MissesACharge, ChargesRepeatAndMissesOne, FreshKeyAndMissesOne]) {
        shop.record.calls.pop();
    } else {
        shop.charges += 1 + i64::from(is(&[ChargesALoser, ChargesALoserWhileStubRewordsReplays]));
    }
    let expected = seats - 2 * (quantity - 1);
    shop.record.charges = Some(Ok(ChargeCount {
        rise: shop.charges - 1,
        expected,
        uncharged: 0,
        has_awaited_refunds: has_extra_charge,
    }));
    let count = TicketCount {
        rise: shop.tickets,
        before_burst,
        second_tickets: is(&[SellsRepeat]).into(),
        ..TicketCount::default()
    };
    shop.record.tickets = shop.plan.tickets.as_ref().map(|_| count);

    let overlap = Overlap {
        sent: 100,
        peak_in_flight: if is(&[BuyersDidNotMeet]) { 1 } else { 100 },
        ..Overlap::default()
    };
    let mut table = table_for(&shop.plan, RoundKind::First, true);
    set_case(
        &mut table,
        Name::SecondClick,
        second_click::SecondClick { copies: Some(3), ..Default::default() },
    );
    set_case(&mut table, Name::Charges, charges);
    set_case(&mut table, Name::LostReplies, LostReplies { trials });
    set_case(&mut table, Name::Carts, carts::Carts { is_sold: has_carts });
    set_case(&mut table, Name::Overselling, overselling::Overselling { overlaps: vec![overlap] });
    let outcome = judge(&table, &Sale::new(&shop.plan, RoundKind::First, &shop.record));
    (shop.plan, outcome)
}

#[test]
fn each_trait_of_a_generated_shop_gets_its_finding_and_no_other_failure() {
    for (shop_trait, verdict, name, text) in EXPECTED {
        for seed in 0..20 {
            let has_carts = seed % 2 == 1;
            let (plan, outcome) = play(seed, shop_trait, has_carts);
            let context = format!("{shop_trait:?}, seed {seed}: {:#?}", outcome.cases);
            assert_eq!((outcome.verdict(), outcome.finding(name).verdict()), (verdict, verdict), "{context}");
            assert!(wording::finding(&plan, outcome.finding(name)).join(" ").contains(text), "{context}");

            let mut failures = outcome.cases.iter().filter(|case| case.finding.verdict() == Verdict::Fail);
            assert!(failures.all(|case| case.finding == *outcome.finding(name)), "{context}");
            let carts =
                if has_carts { outcome.finding(Name::Overselling) } else { &Finding::Skipped(Skip::NoCarts) };
            assert_eq!(outcome.finding(Name::Carts), carts, "{context}");
        }
    }
}

#[test]
fn the_rejection_of_an_earlier_step_does_not_make_other_responses_sales() {
    for seed in 0..20 {
        let (_, outcome) = play(seed, EarlierStepRejects, false);
        assert_ne!(outcome.verdict(), Verdict::Fail, "seed {seed}: {:#?}", outcome.cases);
    }
}
