//! Runs the manual's shop (`shop.rs`) through sequences of crashes, retries, cancellations and gateway
//! faults, and checks this invariant: every purchase ends with tickets, with no money kept, or on the list
//! for manual review.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use Event::*;

use super::gateway::Behavior::{self, *};
use super::interleavings::Harness;
use super::pages::Recipes;
use super::payment::{Payment, Transfer};
use super::scenarios::{UNKNOWN_CARD, order};
use super::shop::{Abort, Order, Program, World};
use super::tables::{Counter, check_seats, open_events};

const SEATS: i64 = 3;
const DAY_MINUTES: u32 = 24 * 60;
/// How long the shop retries a gateway call, before it lists the purchase for manual review.
const RETRY_MINUTES: u32 = 60;
const DEADLINE_PASSES: Event = Minutes(RETRY_MINUTES + 1);

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Buy(Order),
    Cancel(Order),
    /// What the gateway does with its next call.
    Next(Behavior),
    /// The next request, job or webhook crashes after this many steps.
    CrashAfter(usize),
    /// Pauses a purchase just before its gateway call. A paid one is cancelled, and its refund is paused.
    PauseBeforeCall(Order),
    /// Like `PauseBeforeCall`, but pauses just after the call.
    PauseAfterCall(Order),
    /// All paused requests continue.
    Resume,
    /// The background job retries unfinished payments and refunds.
    Job,
    /// An operator resolves the purchases that are listed for review.
    Operator,
    /// This much time passes.
    Minutes(u32),
    /// The gateway completes its unfinished calls.
    GatewayFinishes,
    /// The bank reverses every accepted refund.
    RefundsFail,
    /// Delivers the newest webhook without acknowledging it, so that it arrives again.
    EarlyWebhook,
    /// Delivers and acknowledges all pending webhooks.
    Webhooks,
}

const ANA: Order = order("ana", &[(1, 1)]);
const OTHER_CARD: Order = Order { card: "amex", amount: 120, ..ANA };

/// Each case's name, events and resulting status for Ana. A star means that her purchase is listed for manual
/// review.
#[rustfmt::skip]
pub(super) const CASES: &[(&str, &[Event], &str)] = &[
    ("a retry with another card", &[Next(LosesReply), Buy(ANA), Buy(OTHER_CARD)], "paid"),
    ("a retry while the key is in use", &[Next(IsSlow), Buy(ANA), Buy(ANA), GatewayFinishes, Job], "paid"),
    ("an error that is not saved", &[Next(LosesReply), Buy(ANA), Next(Rejects), Buy(ANA), Job], "paid"),
    ("an unknown card", &[Buy(UNKNOWN_CARD)], "declined"),
    ("the amount 0", &[Buy(Order { amount: 0, ..ANA })], "declined"),
    ("an unknown card after a rate limit", &[Next(Rejects), Buy(UNKNOWN_CARD), Job], "declined"),
    ("an unknown card after a timeout", &[Next(Unreachable), Buy(UNKNOWN_CARD), Job, DEADLINE_PASSES], "reserved*"),
    ("a 400 after a lost reply", &[Next(LosesReply), Buy(ANA), Next(FindsInvalid), Job, Job], "paid"),
    ("a 400 beside a paused try", &[PauseBeforeCall(ANA), Next(FindsInvalid), Buy(ANA), Resume], "paid"),
    ("a late 400", &[Next(FindsInvalid), PauseAfterCall(ANA), Next(LosesReply), Buy(ANA), Resume, Job], "paid"),
    ("a charge that fails for good", &[Next(FailsWithoutEffect), Buy(ANA), Job, Cancel(ANA), DEADLINE_PASSES], "reserved*"),
    ("a person frees the seat", &[Next(FailsWithoutEffect), Buy(ANA), DEADLINE_PASSES, Operator], "declined"),
    ("a charge succeeds after its error", &[Next(FailsAndCompletes), Buy(ANA), GatewayFinishes, Webhooks], "paid"),
    ("a charge succeeds after the person", &[Next(FailsAndCompletes), Buy(ANA), DEADLINE_PASSES, Operator, GatewayFinishes, Webhooks], "manual_refund*"),
    ("a forgotten key", &[Next(LosesReply), Buy(ANA), Minutes(DAY_MINUTES), Buy(ANA), Job], "reserved*"),
    ("a late retry of a saved purchase", &[CrashAfter(2), Buy(ANA), Minutes(DAY_MINUTES), Buy(ANA)], "paid"),
    ("a late cancellation", &[Buy(ANA), Minutes(DAY_MINUTES), Next(Unreachable), Cancel(ANA), Job], "refunded"),
    ("a late webhook of the charge", &[Buy(ANA), Cancel(ANA), Webhooks], "refunded"),
    ("a refused refund", &[Buy(ANA), Next(Declines), Cancel(ANA), Job, DEADLINE_PASSES, Job], "cancelled*"),
    ("a refund that is in the list", &[Buy(ANA), Next(Unreachable), Cancel(ANA), DEADLINE_PASSES, Job, Operator], "closed"),
    ("a refund fails later", &[Buy(ANA), Cancel(ANA), Minutes(20 * DAY_MINUTES), RefundsFail, Webhooks], "manual_refund*"),
    ("a refund fails before it is saved", &[Buy(ANA), PauseAfterCall(ANA), RefundsFail, Webhooks, Resume], "manual_refund*"),
    ("a webhook comes twice", &[Buy(ANA), Cancel(ANA), RefundsFail, EarlyWebhook, Operator, Webhooks], "closed"),
];

/// Returns a random sequence of events. An entry that is repeated in a list is chosen more often.
pub(super) fn generate(seed: u64) -> Vec<Event> {
    const BUYERS: [Order; 3] = [ANA, order("ben", &[(2, 1), (1, 2)]), order("cleo", &[(1, 1), (2, 1)])];
    #[rustfmt::skip]
    const FAULTS: [Behavior; 8] = [Unreachable, Rejects, FindsInvalid, LosesReply, IsSlow, Declines, FailsWithoutEffect, FailsAndCompletes];
    let rng = &mut StdRng::seed_from_u64(seed);
    // A single buyer gets further in a purchase's lifecycle, and several compete for the seats.
    let buyer_count = *[1, 1, 2, 3].choose(rng).unwrap();
    let buyers = &BUYERS[..buyer_count];

    let mut events = Vec::new();
    for _ in 0..20 {
        let (card, amount) = *[("visa", 100), ("visa", 100), ("amex", 120)].choose(rng).unwrap();
        let order = Order { card, amount, ..*buyers.choose(rng).unwrap() };
        if rng.random_bool(0.5) {
            events.push(Next(*FAULTS.choose(rng).unwrap()));
        }
        if rng.random_bool(0.2) {
            events.push(CrashAfter(rng.random_range(0..14)));
        }

        let minutes = *[1, RETRY_MINUTES + 1, DAY_MINUTES].choose(rng).unwrap();
        #[rustfmt::skip]
        let choices = [
            Buy(order), Buy(order), Buy(order), Buy(order), Cancel(order), Cancel(order), Cancel(order),
            PauseBeforeCall(order), PauseAfterCall(order), Resume, Job, Operator, Operator, Minutes(minutes), Minutes(minutes),
            GatewayFinishes, RefundsFail, EarlyWebhook, Webhooks,
        ];
        events.push(*choices.choose(rng).unwrap());
    }
    events
}

/// How the shop handles an ambiguous gateway error. `Declines` ignores the manual's rule "after any other
/// error, change nothing".
#[derive(Clone, Copy, PartialEq)]
pub(super) enum AfterError {
    ChangesNothing,
    Declines,
}

/// Returns the statuses right after the events, or the invariant that is violated after recovery.
pub(super) async fn verify(
    harness: &mut Harness,
    recipes: &Recipes,
    after_error: AfterError,
    events: &[Event],
) -> Result<Vec<String>, String> {
    let world = World::default();
    open_events(harness, recipes, SEATS).await;
    let mut run = Run { harness, recipes, world: &world, after_error, paused: Vec::new(), crash_after: None };
    run.play(events).await?;
    let statuses = run.statuses().await;

    // 1. The faults end, and an hour passes. Only the purchases listed for review may be unfinished.
    run.crash_after = None;
    run.play(&[Next(Works), Resume, GatewayFinishes, Job, Webhooks, DEADLINE_PASSES]).await?;
    run.check_invariant().await?;
    let needs_manual_refund = run.statuses().await.iter().any(|status| status == "manual_refund*");

    // 2. The operator can resolve all of those.
    run.play(&[Operator]).await?;
    run.check_invariant().await?;
    // Only an operator's decline or a failed refund justifies a manual refund.
    if needs_manual_refund && !events.iter().any(|event| matches!(event, Operator | RefundsFail)) {
        return Err("the shop has declined a card that was charged".into());
    }
    match run.statuses().await.into_iter().find(|status| status.ends_with('*')) {
        Some(status) => Err(format!("the person leaves {status}")),
        None => Ok(statuses),
    }
}

struct PausedPayment {
    payment: Payment,
    age_minutes: u32,
}

/// One execution of a sequence of events.
struct Run<'a> {
    harness: &'a mut Harness,
    recipes: &'a Recipes,
    world: &'a World,
    after_error: AfterError,
    paused: Vec<PausedPayment>,
    crash_after: Option<usize>,
}

impl Run<'_> {
    async fn play(&mut self, events: &[Event]) -> Result<(), String> {
        for &event in events {
            match event {
                Next(behavior) => self.world.gateway.borrow_mut().next = behavior,
                CrashAfter(steps) => self.crash_after = Some(steps),
                GatewayFinishes => self.world.gateway.borrow_mut().finish_work(),
                RefundsFail => self.world.gateway.borrow_mut().fail_refunds(),
                Minutes(minutes) => self.advance_time(minutes).await,
                _ => self.run_program(event).await?,
            }
        }
        Ok(())
    }

    async fn advance_time(&mut self, minutes: u32) {
        self.world.gateway.borrow_mut().advance_time(minutes);
        let sql = format!("update purchase set retry_until = retry_until - interval '{minutes} minutes'");
        self.harness.solo_session().write(&sql).await.unwrap();
        // The manual's limit: no request stays paused for a day.
        for paused in &mut self.paused {
            paused.age_minutes += minutes;
        }
        self.paused.retain(|paused| paused.age_minutes < DAY_MINUTES - RETRY_MINUTES);
    }

    /// Handles an event that runs code of the shop. An injected crash is not an error.
    async fn run_program(&mut self, event: Event) -> Result<(), String> {
        let mut program = Program::new(self.harness.solo_session(), self.recipes, self.world);
        program.declines_after_any_error = self.after_error == AfterError::Declines;
        program.steps_until_crash = self.crash_after.take().unwrap_or(usize::MAX);
        let result = match event {
            Buy(order) => program.buy(order).await,
            Cancel(order) => program.cancel(order).await,
            Job => program.run_job().await,
            Operator => program.resolve_review_list().await,
            EarlyWebhook | Webhooks => deliver_webhooks(&mut program, event).await,
            PauseBeforeCall(order) | PauseAfterCall(order) => {
                pause(&mut program, &mut self.paused, order, event).await
            }
            Resume => resume(&mut program, &mut self.paused).await,
            _ => unreachable!("`play` handles {event:?}"),
        };
        match result {
            Ok(()) => Ok(()),
            Err(abort) => {
                program.roll_back().await;
                if matches!(abort, Abort::Crash) { Ok(()) } else { Err(format!("{event:?}: {abort:?}")) }
            }
        }
    }

    /// Returns each purchase's status, sorted by buyer, with a star if it is listed for review.
    async fn statuses(&mut self) -> Vec<String> {
        let review_list = Program::new(self.harness.solo_session(), self.recipes, self.world)
            .rows_of("list")
            .await
            .unwrap();
        let purchases =
            self.harness.solo_session().read("select id, status from purchase order by buyer").await.unwrap();
        let star = |id: &str| if review_list.iter().any(|listed| listed["id"] == id) { "*" } else { "" };
        purchases.iter().map(|purchase| format!("{}{}", purchase["status"], star(&purchase["id"]))).collect()
    }

    async fn check_invariant(&mut self) -> Result<(), String> {
        let mut purchases = check_seats(self.harness, SEATS, Counter::MustMatch).await?;
        purchases.sort_by(|a, b| a["buyer"].cmp(&b["buyer"]));
        for (purchase, status) in purchases.iter().zip(self.statuses().await) {
            let gateway = self.world.gateway.borrow();
            let id = &purchase["id"];
            let by_hand =
                self.world.manual_refunds.borrow().iter().filter(|refunded_id| *refunded_id == id).count();
            let charges = gateway.charges_of(id).len();
            let kept = gateway.unrefunded_charges(id);
            let is_right = match status.as_str() {
                listed if listed.ends_with('*') => by_hand == 0,
                "paid" => kept == 1 && by_hand == 0,
                "new" | "refused" | "declined" | "refunded" => kept == 0 && by_hand == 0,
                // The gateway may have completed a refund after the operator's, as the manual warns.
                "closed" => charges == 1 && by_hand == 1,
                _ => false,
            };
            if !is_right || charges > 1 {
                let buyer = &purchase["buyer"];
                return Err(format!(
                    "{buyer} is {status}, with {charges} charges, {kept} kept, and {by_hand} returned by hand"
                ));
            }
        }
        Ok(())
    }
}

/// The gateway repeats a webhook until the shop has handled it.
async fn deliver_webhooks(program: &mut Program<'_>, event: Event) -> Result<(), Abort> {
    let gateway = &program.world.gateway;
    let webhooks = gateway.borrow().webhooks.clone();
    if let (EarlyWebhook, Some(newest)) = (event, webhooks.back()) {
        return program.receive(newest).await;
    }
    for webhook in &webhooks {
        program.receive(webhook).await?;
        gateway.borrow_mut().webhooks.pop_front();
    }
    Ok(())
}

async fn resume(program: &mut Program<'_>, paused: &mut Vec<PausedPayment>) -> Result<(), Abort> {
    while let Some(PausedPayment { payment, .. }) = paused.pop() {
        program.complete(payment).await?;
    }
    Ok(())
}

async fn pause(
    program: &mut Program<'_>,
    paused: &mut Vec<PausedPayment>,
    order: Order,
    event: Event,
) -> Result<(), Abort> {
    // A new purchase gets as far as its payment. A paid one is cancelled, and gets as far as its refund.
    program.reserve(order).await?;
    program.return_seats(str::to_owned).await?;
    for transfer in [Transfer::Pay, Transfer::Refund] {
        let Some(mut payment) = program.prepare(transfer).await? else { continue };
        if matches!(event, PauseAfterCall(_)) {
            program.send(&mut payment).await?;
        }
        paused.push(PausedPayment { payment, age_minutes: 0 });
    }
    Ok(())
}
