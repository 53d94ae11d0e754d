//! Runs sequences of crashes, retries, cancellations and gateway faults, and checks this invariant: every
//! purchase ends with tickets, with no money kept, or on the list for manual review.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use Event::*;

use super::gateway::Behavior::{self, *};
use super::interleavings::Harness;
use super::pages::Recipes;
use super::payment::Payment;
use super::scenarios::{UNKNOWN_CARD, order};
use super::shop::{Order, Program, Stop, World};
use super::tables::{check_seats, open_events};

const SEATS: i64 = 3;
const DAY: u32 = 24 * 60;

#[derive(Clone, Copy, Debug)]
pub(super) enum Event {
    Buy(Order),
    Cancel(Order),
    /// What the gateway does with its next call.
    Next(Behavior),
    /// The next request, job or webhook crashes after this many steps.
    CrashAfter(usize),
    /// Pauses a purchase just before its gateway call; the next variant pauses just after it. If the purchase
    /// is already paid, its cancellation is paused instead.
    PauseBeforeCall(Order),
    PauseAfterCall(Order),
    Resume,
    Job,
    Operator,
    Minutes(u32),
    GatewayFinishes,
    RefundsFail,
    /// Delivers the newest webhook without acknowledging it, so that it arrives again.
    EarlyWebhook,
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
    ("an unknown card after a timeout", &[Next(Unreachable), Buy(UNKNOWN_CARD), Job, Minutes(61)], "reserved*"),
    ("a 400 after a lost reply", &[Next(LosesReply), Buy(ANA), Next(FindsInvalid), Job, Job], "paid"),
    ("a 400 beside a paused try", &[PauseBeforeCall(ANA), Next(FindsInvalid), Buy(ANA), Resume], "paid"),
    ("a late 400", &[Next(FindsInvalid), PauseAfterCall(ANA), Next(LosesReply), Buy(ANA), Resume, Job], "paid"),
    ("a charge that fails for good", &[Next(FailsWithoutEffect), Buy(ANA), Job, Cancel(ANA), Minutes(61)], "reserved*"),
    ("a person frees the seat", &[Next(FailsWithoutEffect), Buy(ANA), Minutes(61), Operator], "declined"),
    ("a charge succeeds after its error", &[Next(FailsAndCompletes), Buy(ANA), GatewayFinishes, Webhooks], "paid"),
    ("a charge succeeds after the person", &[Next(FailsAndCompletes), Buy(ANA), Minutes(61), Operator, GatewayFinishes, Webhooks], "manual_refund*"),
    ("a forgotten key", &[Next(LosesReply), Buy(ANA), Minutes(DAY), Buy(ANA), Job], "reserved*"),
    ("a late retry of a saved purchase", &[CrashAfter(2), Buy(ANA), Minutes(DAY), Buy(ANA)], "paid"),
    ("a late cancellation", &[Buy(ANA), Minutes(DAY), Next(Unreachable), Cancel(ANA), Job], "refunded"),
    ("a late webhook of the charge", &[Buy(ANA), Cancel(ANA), Webhooks], "refunded"),
    ("a refused refund", &[Buy(ANA), Next(Refuses), Cancel(ANA), Job, Minutes(61), Job], "cancelled*"),
    ("a refund that is in the list", &[Buy(ANA), Next(Unreachable), Cancel(ANA), Minutes(61), Job, Operator], "closed"),
    ("a refund fails later", &[Buy(ANA), Cancel(ANA), Minutes(20 * DAY), RefundsFail, Webhooks], "manual_refund*"),
    ("a refund fails before it is saved", &[Buy(ANA), PauseAfterCall(ANA), RefundsFail, Webhooks, Resume], "manual_refund*"),
    ("a webhook comes twice", &[Buy(ANA), Cancel(ANA), RefundsFail, EarlyWebhook, Operator, Webhooks], "closed"),
];

pub(super) fn generate(seed: u64) -> Vec<Event> {
    const BUYERS: [Order; 3] = [ANA, order("ben", &[(2, 1), (1, 2)]), order("cleo", &[(1, 1), (2, 1)])];
    #[rustfmt::skip]
    const FAULTS: [Behavior; 8] = [Unreachable, Rejects, FindsInvalid, LosesReply, IsSlow, Refuses, FailsWithoutEffect, FailsAndCompletes];
    let random = &mut StdRng::seed_from_u64(seed);
    // A single buyer gets further in a purchase's lifecycle, and several compete for the seats.
    let buyers = &BUYERS[..*[1, 1, 2, 3].choose(random).unwrap()];
    let mut events = Vec::new();
    for _ in 0..20 {
        let (card, amount) = *[("visa", 100), ("visa", 100), ("amex", 120)].choose(random).unwrap();
        let order = Order { card, amount, ..*buyers.choose(random).unwrap() };
        events.extend(random.random_bool(0.5).then(|| Next(*FAULTS.choose(random).unwrap())));
        events.extend(random.random_bool(0.2).then(|| CrashAfter(random.random_range(0..14))));
        let minutes = *[1, 61, DAY].choose(random).unwrap();
        #[rustfmt::skip]
        let choices = [
            Buy(order), Buy(order), Buy(order), Buy(order), Cancel(order), Cancel(order), Cancel(order),
            PauseBeforeCall(order), PauseAfterCall(order), Resume, Job, Operator, Operator, Minutes(minutes), Minutes(minutes),
            GatewayFinishes, RefundsFail, EarlyWebhook, Webhooks,
        ];
        events.push(*choices.choose(random).unwrap());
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
    run.play(&[Next(Works), Resume, GatewayFinishes, Job, Webhooks, Minutes(61)]).await?;
    run.check_invariant().await?;
    let needs_manual_refund = run.statuses().await.iter().any(|status| status == "manual_refund*");

    // 2. The operator can resolve all of those.
    run.play(&[Operator]).await?;
    run.check_invariant().await?;
    if needs_manual_refund && !events.iter().any(|event| matches!(event, Operator | RefundsFail)) {
        return Err("the shop has declined a card that was charged".into());
    }
    match run.statuses().await.into_iter().find(|status| status.ends_with('*')) {
        Some(status) => Err(format!("the person leaves {status}")),
        None => Ok(statuses),
    }
}

struct Run<'a> {
    harness: &'a mut Harness,
    recipes: &'a Recipes,
    world: &'a World,
    after_error: AfterError,
    /// The paused payments, each with its pause so far in minutes.
    paused: Vec<(Payment, u32)>,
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
                Minutes(minutes) => self.pass(minutes).await,
                _ => self.act(event).await?,
            }
        }
        Ok(())
    }

    async fn pass(&mut self, minutes: u32) {
        self.world.gateway.borrow_mut().pass(minutes);
        let sql = format!("update purchase set retry_until = retry_until - interval '{minutes} minutes'");
        self.harness.alone().write(&sql).await.unwrap();
        // The manual's limit: no request stays paused for a day.
        self.paused.iter_mut().for_each(|(_, paused)| *paused += minutes);
        self.paused.retain(|(_, paused)| *paused < DAY - 60);
    }

    async fn act(&mut self, event: Event) -> Result<(), String> {
        let mut program = Program::new(self.harness.alone(), self.recipes, self.world);
        program.declines_after_any_error = self.after_error == AfterError::Declines;
        program.steps_until_crash = self.crash_after.take().unwrap_or(usize::MAX);
        let result = match event {
            Buy(order) => program.buy(order).await,
            Cancel(order) => program.cancel(order).await,
            Job => program.run_job().await,
            Operator => program.work_through_list().await,
            EarlyWebhook | Webhooks => deliver(&mut program, event).await,
            _ => pause_or_resume(&mut program, &mut self.paused, event).await,
        };
        match result {
            Ok(()) => Ok(()),
            Err(stop) => {
                program.roll_back().await;
                if matches!(stop, Stop::Crash) { Ok(()) } else { Err(format!("{event:?}: {stop:?}")) }
            }
        }
    }

    /// Returns each purchase's status, sorted by buyer, with a star if it is listed for review.
    async fn statuses(&mut self) -> Vec<String> {
        let list =
            Program::new(self.harness.alone(), self.recipes, self.world).rows_of("list").await.unwrap();
        let all = self.harness.alone().read("select id, status from purchase order by buyer").await.unwrap();
        let star = |id: &str| if list.iter().any(|listed| listed["id"] == id) { "*" } else { "" };
        all.iter().map(|purchase| format!("{}{}", purchase["status"], star(&purchase["id"]))).collect()
    }

    async fn check_invariant(&mut self) -> Result<(), String> {
        let mut purchases = check_seats(self.harness, SEATS, true).await?;
        purchases.sort_by(|a, b| a["buyer"].cmp(&b["buyer"]));
        for (purchase, status) in purchases.iter().zip(self.statuses().await) {
            let (gateway, id) = (self.world.gateway.borrow(), &purchase["id"]);
            let by_hand = self.world.returned_by_hand.borrow().iter().filter(|it| *it == id).count();
            let (charges, kept) = (gateway.charges_of(id).len(), gateway.kept(id));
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
async fn deliver(program: &mut Program<'_>, event: Event) -> Result<(), Stop> {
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

async fn pause_or_resume(
    program: &mut Program<'_>,
    paused: &mut Vec<(Payment, u32)>,
    event: Event,
) -> Result<(), Stop> {
    let (PauseBeforeCall(order) | PauseAfterCall(order)) = event else {
        while let Some((payment, _)) = paused.pop() {
            program.complete(payment).await?;
        }
        return Ok(());
    };
    program.reserve(order).await?;
    program.return_seats(str::to_owned).await?;
    for block in ["pay", "refund"] {
        let Some(mut payment) = program.prepare(block).await? else { continue };
        if matches!(event, PauseAfterCall(_)) {
            program.send(&mut payment).await?;
        }
        paused.push((payment, 0));
    }
    Ok(())
}
