//! The four services' records, and the queries that the invariant checks run on them.
//!
//! A purchase leaves up to four records: its own in checkout, a *hold* (its reserved seats) in inventory, a
//! payment in billing, and entries in the payment gateway's ledger. [`RecordIndex`] joins them by their id.

use std::collections::HashMap;
use std::time::Duration;

use ticketing_types::audit::PaymentCounts;
use ticketing_types::billing::{BillingRecords, PaymentRecord};
use ticketing_types::checkout::{CheckoutRecords, PurchaseRecord, PurchaseStatus};
use ticketing_types::gateway::{Ledger, LedgerTotals};
use ticketing_types::inventory::{EventView, HoldRecord, HoldStatus, InventoryRecords};
use ticketing_types::{PaymentKey, ProblemKind, plural};
use timestamp::Timestamp;

use super::findings::Findings;

/// The grace period after a deadline, because the recovery worker polls only every few seconds.
pub(super) const GRACE: Duration = Duration::from_secs(30);
/// How long a purchase may go without progress, including lock waits.
const STALL_MAX: Duration = Duration::from_secs(60);

/// A service whose records the audit reads.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Service {
    Inventory,
    Checkout,
    Billing,
    Gateway,
}

/// What the services returned. `None` means that a service could not be read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Records {
    pub(crate) inventory: Option<InventoryRecords>,
    pub(crate) checkout: Option<CheckoutRecords>,
    pub(crate) billing: Option<BillingRecords>,
    /// The payment gateway's ledger.
    pub(crate) gateway: Option<Ledger>,
    /// Whether inventory responded that it has no such event.
    pub(crate) is_event_missing: bool,
}

impl Records {
    /// Merges a second read of checkout, made after all other records were read.
    ///
    /// A purchase that began or changed between the two reads was in progress while the other services were
    /// read, so it counts as pending. Every other finished purchase was stable throughout, and its records
    /// must be consistent.
    pub(crate) fn merge_second_read(&mut self, second_read: Option<CheckoutRecords>) {
        let (Some(first_read), Some(mut second_read)) = (&self.checkout, second_read) else {
            self.checkout = None;
            return;
        };

        let earlier_by_id: HashMap<_, _> =
            first_read.purchases.iter().map(|purchase| (&purchase.id, purchase)).collect();
        for purchase in &mut second_read.purchases {
            let is_unchanged = earlier_by_id.get(&purchase.id).is_some_and(|earlier| *earlier == purchase);
            if !is_unchanged {
                purchase.status = PurchaseStatus::Pending;
            }
        }
        self.checkout = Some(second_read);
    }

    /// Returns the inconsistencies that each service found in its own tables, with the service's name.
    pub(super) fn conflicts(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let by_service = [
            ("checkout", self.checkout.as_ref().map(|records| &records.conflicts)),
            ("inventory", self.inventory.as_ref().map(|records| &records.conflicts)),
            ("billing", self.billing.as_ref().map(|records| &records.conflicts)),
            ("the ledger", self.gateway.as_ref().map(|records| &records.conflicts)),
        ];
        by_service.into_iter().flat_map(|(service, conflicts)| {
            conflicts.into_iter().flatten().map(move |conflict| (service, conflict))
        })
    }
}

/// The records, indexed by the id that a purchase, its hold and its payment share.
pub(super) struct RecordIndex<'a> {
    pub(super) records: &'a Records,
    /// The time against which deadlines are checked.
    pub(super) now: Timestamp,
    holds: HashMap<&'a str, &'a HoldRecord>,
    ledger: HashMap<&'a str, &'a LedgerTotals>,
    /// A race without a lock can leave several rows of one payment.
    payments: HashMap<&'a str, Vec<&'a PaymentRecord>>,
    /// The purchases, sorted by buyer and idempotency key.
    by_key: Vec<&'a PurchaseRecord>,
}

impl<'a> RecordIndex<'a> {
    pub(super) fn new(records: &'a Records, now: Timestamp) -> Self {
        let holds = records.inventory.iter().flat_map(|records| &records.holds);
        let totals = records.gateway.iter().flat_map(|ledger| &ledger.totals);

        let mut payments: HashMap<&str, Vec<&PaymentRecord>> = HashMap::new();
        for payment in records.billing.iter().flat_map(|records| &records.payments) {
            payments.entry(payment.id.as_str()).or_default().push(payment);
        }

        let mut by_key: Vec<_> = records.checkout.iter().flat_map(|records| &records.purchases).collect();
        by_key.sort_by_key(|purchase| buyer_and_key(purchase));

        Self {
            by_key,
            records,
            now,
            holds: holds.map(|hold| (hold.id.as_str(), hold)).collect(),
            ledger: totals.map(|totals| (totals.reference.as_str(), totals)).collect(),
            payments,
        }
    }

    /// Starts a check that needs the records of these services. It is inconclusive if one could not be read.
    pub(super) fn start_check(&self, required: &[Service]) -> Findings {
        let services = [
            (Service::Inventory, "inventory", self.records.inventory.is_some()),
            (Service::Checkout, "checkout", self.records.checkout.is_some()),
            (Service::Billing, "billing", self.records.billing.is_some()),
            (Service::Gateway, "gateway", self.records.gateway.is_some()),
        ];
        let mut findings = Findings::default();
        for (service, name, was_read) in services {
            if required.contains(&service) && !was_read {
                findings.unknown(format!("{name} could not be read"));
            }
        }
        findings
    }

    /// Marks a check as inconclusive if purchases are pending.
    pub(super) fn note_pending(&self, findings: &mut Findings) {
        match self.pending().count() as i64 {
            0 => {}
            count => findings.unknown(format!("{} pending", plural(count, "purchase"))),
        }
    }

    /// Returns the event and its stock; `None` if inventory could not be read.
    pub(super) fn event(&self) -> Option<&'a EventView> {
        self.records.inventory.as_ref().map(|records| &records.event)
    }

    pub(super) fn purchases(&self) -> &'a [PurchaseRecord] {
        self.records.checkout.as_ref().map_or(&[], |records| &records.purchases)
    }

    pub(super) fn holds(&self) -> &'a [HoldRecord] {
        self.records.inventory.as_ref().map_or(&[], |records| &records.holds)
    }

    pub(super) fn hold(&self, purchase: &PurchaseRecord) -> Option<&'a HoldRecord> {
        self.holds.get(purchase.id.as_str()).copied()
    }

    pub(super) fn payments(&self, id: &str) -> &[&'a PaymentRecord] {
        self.payments.get(id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn ledger(&self, purchase: &PurchaseRecord) -> Option<&'a LedgerTotals> {
        self.ledger.get(purchase.id.as_str()).copied()
    }

    pub(super) fn is_in_ledger(&self, id: &str) -> bool {
        self.ledger.contains_key(id)
    }

    /// Returns the number of tickets of a purchase; `None` if inventory could not be read.
    fn tickets(&self, purchase: &PurchaseRecord) -> Option<i64> {
        self.records.inventory.as_ref()?;
        Some(self.hold(purchase).map_or(0, |hold| hold.tickets))
    }

    /// Returns how often the card was charged for a purchase.
    pub(super) fn charges(&self, purchase: &PurchaseRecord) -> i64 {
        self.ledger(purchase).map_or(0, charges_in)
    }

    /// Whether an authorization blocks the buyer's money: it is neither captured nor voided.
    pub(super) fn has_open_authorization(&self, purchase: &PurchaseRecord) -> bool {
        self.ledger(purchase)
            .is_some_and(|totals| totals.authorizations > totals.voided_authorizations + totals.captures)
    }

    /// Returns how often the payment gateway captured money for a purchase.
    pub(super) fn captures(&self, purchase: &PurchaseRecord) -> i64 {
        self.ledger(purchase).map_or(0, |totals| totals.captures)
    }

    /// Returns the captured amount minus refunds, in minor units.
    pub(super) fn net_minor(&self, purchase: &PurchaseRecord) -> i64 {
        let totals = self.ledger(purchase);
        totals.map_or(0, |totals| totals.captured_minor - totals.refunded_minor)
    }

    /// Whether the shop kept money for a finished purchase that has no tickets.
    pub(super) fn is_charged_without_ticket(&self, purchase: &PurchaseRecord) -> bool {
        purchase.status != PurchaseStatus::Pending
            && self.net_minor(purchase) > 0
            && self.tickets(purchase) == Some(0)
    }

    /// Whether a purchase has valid tickets, and its money is neither taken nor about to be.
    pub(super) fn has_unpaid_tickets(&self, purchase: &PurchaseRecord) -> bool {
        let should_be_paid = match purchase.status {
            // The capture may still follow, unless every authorization was voided.
            PurchaseStatus::Pending => {
                let totals = self.ledger(purchase);
                totals.is_some_and(|totals| totals.voided_authorizations >= totals.authorizations.max(1))
            }
            // A reason means that the shop cancelled the tickets because their payment failed.
            PurchaseStatus::Cancelled => purchase.reason.is_none(),
            PurchaseStatus::Completed | PurchaseStatus::Rejected => true,
        };
        let is_free = purchase.amount_minor.is_some_and(|amount| amount <= 0);
        let has_tickets = self.tickets(purchase).is_some_and(|tickets| tickets > 0);
        let is_known_unpaid = self.records.gateway.is_some() && self.captures(purchase) == 0;
        should_be_paid && !is_free && has_tickets && is_known_unpaid
    }

    /// Groups the purchases by buyer and idempotency key.
    pub(super) fn by_key(&self) -> impl Iterator<Item = &[&'a PurchaseRecord]> {
        self.by_key.chunk_by(|one, other| buyer_and_key(one) == buyer_and_key(other))
    }

    /// Counts the wrong payments among the purchases that `is_included` selects.
    pub(super) fn payment_counts(&self, is_included: fn(&PurchaseRecord) -> bool) -> PaymentCounts {
        let mut counts = PaymentCounts::default();
        for group in self.by_key().filter(|group| group.iter().all(|purchase| is_included(purchase))) {
            counts.double_charged += excess_charges(group.iter().map(|purchase| self.charges(purchase)));
            for purchase in group {
                counts.charged_by_retries += self.charged_by_retries(purchase);
                counts.charged_without_ticket += i64::from(self.is_charged_without_ticket(purchase));
                counts.ticket_without_charge += i64::from(self.has_unpaid_tickets(purchase));
            }
        }
        counts
    }

    /// Counts the charges that billing repeated with a fresh key. In a race, each request saves its own
    /// payment before it charges. So only a retry causes more charges than saved payments.
    fn charged_by_retries(&self, purchase: &PurchaseRecord) -> i64 {
        if purchase.payment_key != PaymentKey::Fresh {
            return 0;
        }
        match self.payments(purchase.id.as_str()).len() as i64 {
            // Without billing's record, a retry cannot be told apart from a race.
            0 => 0,
            saved_payments => (self.charges(purchase) - saved_payments).max(0),
        }
    }

    pub(super) fn pending(&self) -> impl Iterator<Item = &'a PurchaseRecord> {
        self.purchases().iter().filter(|purchase| purchase.status == PurchaseStatus::Pending)
    }

    pub(super) fn finished(&self) -> impl Iterator<Item = &'a PurchaseRecord> {
        self.purchases().iter().filter(|purchase| purchase.status != PurchaseStatus::Pending)
    }

    /// Returns when a pending purchase must have ended or progressed.
    pub(super) fn deadline(&self, purchase: &PurchaseRecord) -> Timestamp {
        let mut deadline = purchase.updated_at + STALL_MAX;
        if let Some(hold) = self.hold(purchase) {
            deadline = deadline.max(hold.expires_at);
        }
        deadline + GRACE
    }

    /// Whether no purchase is pending and no seat is on hold. Before that, numbers of different services may
    /// differ, because they were read one after the other.
    pub(super) fn at_rest(&self) -> bool {
        let none_held = self.event().is_some_and(|event| event.held == 0);
        self.records.checkout.is_some() && none_held && self.pending().next().is_none()
    }

    /// Returns the quantity of each purchase that was rejected as sold out. Omits carts with several events,
    /// because another event may have caused the rejection.
    pub(super) fn sold_out_quantities(&self) -> impl Iterator<Item = i64> {
        let is_sold_out = |purchase: &&PurchaseRecord| {
            purchase.problem_kind() == Some(ProblemKind::SoldOut)
                && purchase.quantity == purchase.quantity_all
        };
        self.purchases().iter().filter(is_sold_out).map(|purchase| purchase.quantity)
    }

    /// Counts the free seats that buyers were wrongly denied. A seat that was ever held or sold does not
    /// count, because rejections during that time were correct. Rejecting an order for two seats is also
    /// correct if only one is left. Returns 0 until the sale is at rest.
    pub(super) fn undersold(&self) -> i64 {
        let Some(event) = self.event() else { return 0 };
        if !self.at_rest() {
            return 0;
        }

        let was_freed =
            |hold: &&HoldRecord| matches!(hold.status, HoldStatus::Released | HoldStatus::Expired);
        let freed: i64 = self.holds().iter().filter(was_freed).map(|hold| hold.quantity).sum();
        let always_free = event.capacity - event.sold - event.returned - freed;
        let denied: i64 = self.sold_out_quantities().filter(|&quantity| quantity <= always_free).sum();
        denied.min(always_free).max(0)
    }
}

/// Counts the charges of one payment. An authorization that is never captured counts, too: it blocks the
/// buyer's money.
pub(crate) fn charges_in(totals: &LedgerTotals) -> i64 {
    totals.authorizations.max(totals.captures)
}

/// Counts the charges beyond the first, given the charge counts of the purchases that share a buyer and key.
pub(crate) fn excess_charges(charges: impl Iterator<Item = i64>) -> i64 {
    (charges.sum::<i64>() - 1).max(0)
}

fn buyer_and_key(purchase: &PurchaseRecord) -> (&str, &str) {
    (purchase.buyer.as_str(), &purchase.idempotency_key)
}
