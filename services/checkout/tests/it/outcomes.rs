//! Each step of a purchase against each outcome of its call: what the driver stores, and how the purchase
//! ends after recovery. The saga's own tests start from an `Outcome`; these start from the HTTP response.

use std::time::{Duration, Instant};

use checkout::assemble;
use checkout::domain::driver::{Driver, Stop};
use checkout::domain::purchase::{Purchase, now};
use checkout::domain::saga::State::{self, *};
use checkout::domain::{Checkout, steps};
use checkout::store::PurchaseWrite;
use checkout::workers::recovery::Recovery;
use testkit::{DEADLINE, TestDb, for_each_engine, send};
use ticketing_types::{CallContext, PurchaseId, Strategy};
use tokio_util::sync::CancellationToken;

use crate::mock::{Call, Fault, MockServices, PRICE_MINOR};
use crate::shop::{LONG_TIMEOUT, Shop, config, order};
use crate::store::purchase;

/// Each step, its call, and how the purchase ends if the call succeeds. A refund makes two calls.
const STEPS: [(State, Call, State); 9] = [
    (PlacingHold, Call::PlaceHold, Completed),
    (Authorizing, Call::Authorize, Completed),
    (ConfirmingHold, Call::ConfirmHold, Completed),
    (Capturing, Call::Capture, Completed),
    (ReleasingHold, Call::ReleaseHold, Rejected),
    (VoidingPayment, Call::Void, Rejected),
    (Refunding, Call::CancelTickets, Cancelled),
    (Refunding, Call::Refund, Cancelled),
    (RevokingTickets, Call::CancelTickets, Cancelled),
];

/// What a driver does with a failed call.
#[derive(Debug, PartialEq)]
enum Handling {
    /// Saves the same step for a retry.
    Retry,
    /// The same, and asks for an operator.
    NeedsDecision,
    /// Deletes the purchase, because nothing was done.
    Delete,
    /// Continues to this final state.
    End(State),
}

fn expected_handling(step: State, fault: Fault) -> Handling {
    match (step, fault) {
        (_, Fault::LostRequest | Fault::LostReply | Fault::UnknownOutcome) => Handling::Retry,
        (PlacingHold, Fault::Busy | Fault::Misrouted) => Handling::Delete,
        // The step itself retries a hold whose lock was lost.
        (PlacingHold, Fault::StaleToken) => Handling::End(Completed),
        (_, Fault::Busy | Fault::StaleToken) | (Authorizing, Fault::Misrouted) => Handling::Retry,
        (PlacingHold | Authorizing, Fault::InvalidRequest) => Handling::End(Rejected),
        _ => Handling::NeedsDecision,
    }
}

/// An instance without workers, whose leases and backoffs end at once.
struct Instance {
    checkout: Checkout,
    mock: MockServices,
}

impl Instance {
    async fn new(db: &TestDb) -> Self {
        let mock = MockServices::with_stock(1000).await;
        let mut config = config(db, &mock);
        config.recovery_stale = Duration::ZERO;
        config.call_timeout = LONG_TIMEOUT;
        config.lock_wait = LONG_TIMEOUT;
        Self { checkout: assemble(&config, &CancellationToken::new()).await.unwrap(), mock }
    }

    /// Runs a new purchase until it has this state, and saves it.
    async fn purchase_in(&self, state: State) -> Purchase {
        let mut purchase = purchase("ann", &uuid::Uuid::now_v7().to_string(), Strategy::Atomic);
        assert!(self.checkout.store.insert(&purchase).await.unwrap());

        while purchase.saga.state() != state {
            match (purchase.saga.state(), state) {
                (ConfirmingHold, ReleasingHold | VoidingPayment | Rejected) | (Completed, _) => {
                    purchase.saga.cancel();
                    continue;
                }
                (Capturing, RevokingTickets) => self.mock.expire_payment(purchase.id.as_str()),
                _ => {}
            }
            let before = purchase.saga.state();
            let outcome = steps::call(&self.checkout, &mut purchase, &CallContext::default()).await;
            purchase.saga.record(outcome);
            assert_ne!(purchase.saga.state(), before, "a decided step must advance towards {state:?}");
        }
        assert_eq!(self.checkout.store.update(&purchase, now()).await.unwrap(), PurchaseWrite::Done);
        purchase
    }

    /// Runs a driver that retries for this long, and reads what it has stored.
    async fn drive(&self, purchase: &Purchase, retry_for: Duration) -> Handling {
        let deadline = Instant::now() + retry_for;
        let mut driver = Driver::new(&self.checkout, purchase.clone(), CallContext::default(), deadline);
        while driver.run().await == Stop::Sold {}

        let Some(stored) = self.checkout.store.get(&purchase.id).await.unwrap() else {
            return Handling::Delete;
        };
        if stored.saga.state() != purchase.saga.state() {
            Handling::End(stored.saga.state())
        } else if stored.view().reason.as_deref() == Some("needs-decision") {
            Handling::NeedsDecision
        } else {
            Handling::Retry
        }
    }

    /// Returns the number of purchases that the recovery worker has resumed.
    async fn recover(&self) -> usize {
        let mut worker = Recovery::new(self.checkout.clone(), LONG_TIMEOUT, 1);
        tokio::time::timeout(DEADLINE, worker.run_once()).await.expect("recovery ends").unwrap()
    }

    async fn assert_ended(&self, id: &PurchaseId, end: State, case: &str) {
        let stored = self.checkout.store.get(id).await.unwrap().expect(case);
        assert_eq!(stored.saga.state(), end, "{case}: the final state");

        let is_sold = end == Completed;
        let due_minor = if is_sold { PRICE_MINOR } else { 0 };
        assert_eq!(self.mock.paid_minor(id.as_str()), due_minor, "{case}: only a sale costs money");
        assert_eq!(self.mock.has_valid_tickets(id.as_str()), is_sold, "{case}: only a sale has tickets");
        assert!(!self.mock.has_reservation(id.as_str()), "{case}: no seat or money may stay reserved");
    }
}

for_each_engine! {
    async fn recovery_finds_every_unfinished_purchase_and_no_other(db: TestDb) {
        let instance = Instance::new(&db).await;
        for (step, _, end) in STEPS {
            let id = instance.purchase_in(step).await.id;
            assert_eq!(instance.recover().await, 1, "recovery must find a purchase in {step:?}");
            instance.assert_ended(&id, end, &format!("a crash in {step:?}")).await;
        }

        for end in [Completed, Rejected, Cancelled] {
            instance.purchase_in(end).await;
            assert_eq!(instance.checkout.store.stale(1).await.unwrap(), [], "{end:?} needs no recovery");
        }
    }

    async fn recovery_finishes_a_cancellation_that_was_saved_just_before_a_crash(db: TestDb) {
        let instance = Instance::new(&db).await;
        let store = &instance.checkout.store;
        let cases = [
            (PlacingHold, Rejected),
            (Authorizing, Rejected),
            (ConfirmingHold, Rejected),
            (Capturing, Cancelled),
            (Completed, Cancelled),
        ];
        for (state, end) in cases {
            let case = format!("a cancellation in {state:?}");
            let id = instance.purchase_in(state).await.id;
            store.cancel(&id).await.unwrap().expect(&case);

            assert_eq!(store.renew().await.unwrap(), 1, "the lease of {case} must be renewed");
            assert_eq!(instance.recover().await, 1, "recovery must find {case}");
            instance.assert_ended(&id, end, &case).await;
        }
    }
}

#[tokio::test]
async fn a_failed_call_is_retried_unless_it_decides_its_step() {
    let faults = [
        Fault::Busy,
        Fault::StaleToken,
        Fault::LostRequest,
        Fault::LostReply,
        Fault::UnknownOutcome,
        Fault::Misrouted,
        Fault::InvalidRequest,
        Fault::GatewayRefuses,
    ];

    let db = testkit::sqlite();
    let instance = Instance::new(&db).await;
    for (step, call, end_after_retry) in STEPS {
        for fault in faults {
            let case = format!("{fault:?} at {call:?} in {step:?}");
            let purchase = instance.purchase_in(step).await;
            instance.mock.inject(call, fault);

            let handling = instance.drive(&purchase, Duration::ZERO).await;
            assert_eq!(handling, expected_handling(step, fault), "{case}: only a final response ends a step");

            instance.recover().await;
            match handling {
                Handling::Delete => assert_eq!(instance.mock.hold(purchase.id.as_str()), None, "{case}"),
                Handling::End(end) => instance.assert_ended(&purchase.id, end, &case).await,
                _ => instance.assert_ended(&purchase.id, end_after_retry, &case).await,
            }
        }
    }
}

#[tokio::test]
async fn a_rejection_compensates_everything_that_may_have_been_done() {
    // A step, its call, the fault of each attempt, and the final state.
    let cases: [(State, Call, &[Fault], State); 7] = [
        (PlacingHold, Call::PlaceHold, &[Fault::LostReply, Fault::InvalidRequest], Rejected),
        (Authorizing, Call::Authorize, &[Fault::LostReply, Fault::InvalidRequest], Rejected),
        (Authorizing, Call::Authorize, &[Fault::LostReply, Fault::Busy, Fault::InvalidRequest], Rejected),
        (ConfirmingHold, Call::ConfirmHold, &[Fault::HoldExpires], Rejected),
        (ConfirmingHold, Call::ConfirmHold, &[Fault::HoldCloses], Rejected),
        (Capturing, Call::Capture, &[Fault::PaymentExpires], Cancelled),
        // The tickets exist, so the sale stands.
        (ReleasingHold, Call::ReleaseHold, &[Fault::HoldIsConfirmed], Completed),
    ];

    let db = testkit::sqlite();
    let instance = Instance::new(&db).await;
    for (step, call, faults, end) in cases {
        let purchase = instance.purchase_in(step).await;
        for &fault in faults {
            instance.mock.inject(call, fault);
        }

        let retry_for = if faults.len() > 1 { DEADLINE } else { Duration::ZERO };
        instance.drive(&purchase, retry_for).await;
        instance.assert_ended(&purchase.id, end, &format!("{faults:?} in {step:?}")).await;
    }
}

#[tokio::test]
async fn a_duplicate_payment_request_with_an_unknown_outcome_leaves_no_money_reserved() {
    use Fault::{InvalidRequest, LostReply};

    let shop = Shop::open(testkit::sqlite(), 10).await;
    let cases = [[InvalidRequest, LostReply], [LostReply, InvalidRequest], [Fault::Busy, LostReply]];
    for (key, faults) in cases.into_iter().enumerate() {
        // Both copies of the retry are rejected.
        for fault in faults.into_iter().chain([InvalidRequest; 2]) {
            shop.mock.inject(Call::Authorize, fault);
        }

        let request = shop.buy_request(&key.to_string(), &order("ann", 1));
        send(request.header("fault", "checkout.payment-request=duplicate")).await;
        shop.wait_until_idle().await;
        assert_eq!(shop.mock.calls(Call::Void), key + 1, "{faults:?}: an unknown payment must be voided");
        shop.mock.assert_consistent();
    }
    shop.close().await;
}
