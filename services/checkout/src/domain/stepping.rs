//! A purchase that a presenter runs step by step, as in a debugger, to demonstrate the race.
//!
//! It runs the same code as any other purchase, but waits at breakpoints for minutes. With the
//! usual limits, its hold would expire, its call to inventory would be repeated, and the recovery
//! worker would finish it.

use std::time::Duration;

use service_kit::tasks::repeat;
use ticketing_types::stepping::{Step, TIME_MAX};
use ticketing_types::{CallContext, HoldTtlMs, PurchaseId};
use tokio_util::task::AbortOnDropHandle;

use super::{Checkout, Settings};

/// How often the purchase's row is marked as active. A lease is no longer renewed after
/// `Driving::silence_max` without a write, so this must be shorter.
const TOUCH_INTERVAL: Duration = Duration::from_secs(5);

/// Raises the timeouts of this `Checkout` clone, and keeps the purchase's lease alive until the handle is
/// dropped.
pub(super) fn extend_timeouts(checkout: &mut Checkout, id: &PurchaseId) -> AbortOnDropHandle<()> {
    let hold_ttl = HoldTtlMs::try_from(u64::from(HoldTtlMs::MAX)).expect("the largest value is valid");
    checkout.settings =
        Settings { budget: TIME_MAX, lock_call_timeout: TIME_MAX, hold_ttl, ..checkout.settings };

    let store = checkout.store.clone();
    let id = id.clone();
    let keep_alive = repeat(TOUCH_INTERVAL, checkout.shutdown.clone(), move || {
        let store = store.clone();
        let id = id.clone();
        async move { store.touch(&id).await }
    });
    AbortOnDropHandle::new(tokio::spawn(keep_alive))
}

/// Waits at the breakpoint between the hold and the payment, if the request has breakpoints. Inventory has
/// left its critical section by then, hence `Step::Unlocked`.
pub(super) async fn breakpoint_before_charge(context: &CallContext) {
    if let Some(request) = &context.fault.controlled {
        Box::pin(request.wait_at(Step::Unlocked.breakpoint(), Step::Unlocked, || ())).await;
    }
}
