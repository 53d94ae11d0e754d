//! Checks the audit's invariant I11: all services have consistent records of each purchase.
//!
//! A finished purchase's hold in inventory, payment in billing and ledger entries no longer change, so each
//! must match the purchase. A finding names the purchase and the two records that disagree.
//!
//! Each service cross-checks its own tables, because only it can read them. Its findings are included here.

use std::collections::HashSet;
use std::fmt::Display;

use ticketing_types::ProblemKind;
use ticketing_types::audit::Invariant;
use ticketing_types::billing::{PaymentDetails, PaymentRecord, PaymentStatus};
use ticketing_types::checkout::{PurchaseRecord, PurchaseStatus};
use ticketing_types::gateway::{EntryKind, EntryRecord, LedgerTotals};
use ticketing_types::inventory::{HoldRecord, HoldStatus};
use ticketing_types::plural;

use super::findings::{Findings, variant_name};
use super::records::RecordIndex;
use super::records::Service::{Billing, Checkout, Gateway, Inventory};

/// `Err` says which two records disagree.
type Comparison = Result<(), String>;

/// Returns the verdict on I11 for one event.
pub(super) fn records_agree(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.start_check(&[Checkout, Inventory, Billing, Gateway]);
    let all_services_read = findings.is_empty();

    for (service, conflict) in index.records.conflicts() {
        findings.fail(format!("in {service}, {conflict}"));
    }
    if index.records.is_event_missing {
        // A purchase gets its price when its seats are held, so a price proves that the event existed.
        for purchase in index.purchases().iter().filter(|purchase| purchase.amount_minor.is_some()) {
            findings.fail(format!(
                "checkout has held seats for {}, but inventory has no such event",
                purchase.id
            ));
        }
    }
    if all_services_read {
        find_holds_without_purchase(index, &mut findings);
        compare_purchases(index, &mut findings);
    }

    findings.verdict(format!(
        "{}, each consistent with its hold, its payment and the ledger",
        plural(index.purchases().len(), "purchase")
    ))
}

/// Finds holds that were sold or paid for without a purchase. Merely holding seats needs no purchase, because
/// a client may call inventory directly.
fn find_holds_without_purchase(index: &RecordIndex<'_>, findings: &mut Findings) {
    let purchase_ids: HashSet<_> = index.purchases().iter().map(|purchase| purchase.id.as_str()).collect();
    for HoldRecord { id, status, .. } in index.holds() {
        if purchase_ids.contains(id.as_str()) {
            continue;
        }
        if *status == HoldStatus::Confirmed {
            findings.fail(format!("inventory has tickets for {id}, but checkout has no such purchase"));
        } else if !index.payments(id.as_str()).is_empty() {
            findings.fail(format!("billing has a payment for {id}, but checkout has no such purchase"));
        } else if index.is_in_ledger(id.as_str()) {
            findings.fail(format!("the ledger has an entry for {id}, but checkout has no such purchase"));
        }
    }
}

fn compare_purchases(index: &RecordIndex<'_>, findings: &mut Findings) {
    for purchase in index.finished() {
        if let Err(mismatch) = FinishedPurchase::gather(index, purchase).compare(index) {
            findings.fail(format!("{} is {}, and {mismatch}", purchase.id, variant_name(purchase.status)));
        }
    }
    index.note_pending(findings);
}

/// All records of one finished purchase.
struct FinishedPurchase<'a> {
    purchase: &'a PurchaseRecord,
    hold: Option<&'a HoldRecord>,
    /// A race without a lock can leave several rows of one payment.
    payments: &'a [&'a PaymentRecord],
    /// The purchase's entries in the payment gateway's ledger.
    entries: &'a [EntryRecord],
}

impl<'a> FinishedPurchase<'a> {
    /// Looks up the purchase's records.
    fn gather(index: &'a RecordIndex<'a>, purchase: &'a PurchaseRecord) -> Self {
        Self {
            purchase,
            hold: index.hold(purchase),
            payments: index.payments(purchase.id.as_str()),
            entries: index.ledger(purchase).map_or(&[], |totals| &totals.entries),
        }
    }

    /// Runs all comparisons, and stops at the first mismatch.
    fn compare(&self, index: &RecordIndex<'_>) -> Comparison {
        self.compare_hold(index)?;
        self.compare_requests()?;
        self.entries.iter().try_for_each(|entry| self.compare_entry(entry))?;

        // If a race left several rows, it is enough that one of them matches the purchase's outcome.
        let outcomes = self.payments.iter().map(|payment| {
            self.compare_outcome(payment)?;
            self.compare_ledger(index, payment)
        });
        outcomes.reduce(Result::or).unwrap_or_else(|| self.check_without_payment())
    }

    /// Compares checkout with inventory.
    fn compare_hold(&self, index: &RecordIndex<'_>) -> Comparison {
        let purchase = self.purchase;
        let Some(hold) = self.hold else {
            return require(
                purchase.amount_minor.is_none(),
                "checkout has held its seats, but inventory has no hold",
            );
        };

        let sources = ["checkout", "inventory"];
        require_equal("buyer", sources, &purchase.buyer, &hold.details.buyer)?;
        require_equal("number of seats", sources, purchase.quantity, hold.quantity)?;
        require_equal("strategy", sources, purchase.strategy, hold.strategy)?;
        // A purchase that is cancelled at once may end before checkout has saved the price.
        if let (Some(amount_minor), Some(currency)) = (purchase.amount_minor, purchase.details.currency) {
            require_equal("price", sources, amount_minor, hold.details.amount.amount_minor())?;
            require_equal("currency", sources, currency, hold.details.amount.currency())?;
        }
        require(
            purchase.details.ticket_ids == hold.details.ticket_ids,
            "checkout and inventory have different tickets for it",
        )?;

        if purchase.status == PurchaseStatus::Cancelled {
            require(hold.details.is_cancelled, "inventory has its tickets as valid")?;
        } else {
            require(!hold.details.is_cancelled, "inventory has its tickets as cancelled")?;
        }

        // I6 covers holds that are past their expiry.
        let is_active = hold.status == HoldStatus::Placed && index.now < hold.expires_at;
        require(!is_active, "inventory still holds its seats")
    }

    /// Compares checkout's payment request with what billing stored.
    fn compare_requests(&self) -> Comparison {
        let rows = self.payments.len();
        let strategy = self.purchase.details.charge_strategy;
        if rows > 1 && strategy.never_charges_twice() {
            return Err(format!("billing has {rows} payments for it, although {strategy} allows one"));
        }

        for request in self.payments.iter().filter_map(|payment| payment.details.request.as_ref()) {
            let hold = self.hold.ok_or("billing was asked to charge for it, but inventory has no hold")?;
            require_equal("buyer", ["checkout", "billing"], &self.purchase.buyer, &request.buyer)?;
            require_equal("card", ["checkout", "billing"], self.purchase.details.card, request.card)?;
            require_equal("price", ["inventory", "billing"], hold.details.amount, request.amount)?;
        }
        Ok(())
    }

    /// Compares one entry of the ledger with the purchase and its hold.
    fn compare_entry(&self, entry: &EntryRecord) -> Comparison {
        let has_valid_reference = match &entry.authorization_id {
            Some(id) => self.has_authorization(id),
            // Only a capture must name its authorization.
            None => entry.kind != EntryKind::Capture,
        };
        require(has_valid_reference, "a ledger entry refers to an authorization that does not exist")?;

        match entry.card {
            Some(card) => {
                require_equal("card", ["checkout", "the ledger"], self.purchase.details.card, card)?
            }
            None => require(
                matches!(entry.kind, EntryKind::Void | EntryKind::Refund),
                "checkout has its card, but a ledger entry has none",
            )?,
        }

        // A void without an amount has no price to compare.
        if entry.kind == EntryKind::Void && entry.amount.amount_minor() == 0 {
            return Ok(());
        }
        let hold = self.hold.ok_or("the ledger has money for it, but inventory has no hold")?;
        match entry.kind {
            // A refund may be partial. `compare_ledger` checks its amount.
            EntryKind::Refund => require_equal(
                "currency",
                ["inventory", "the ledger"],
                hold.details.amount.currency(),
                entry.amount.currency(),
            ),
            _ => require_equal("price", ["inventory", "the ledger"], hold.details.amount, entry.amount),
        }
    }

    /// Compares the purchase's outcome with its payment's status.
    fn compare_outcome(&self, payment: &PaymentRecord) -> Comparison {
        use PaymentStatus::{Captured, Declined, Voided};
        let was_declined = self.purchase.problem_kind() == Some(ProblemKind::PaymentDeclined);
        let is_consistent = match self.purchase.status {
            PurchaseStatus::Rejected if was_declined => payment.status == Declined,
            PurchaseStatus::Rejected => matches!(payment.status, Voided | Declined),
            // A reason means that the shop cancelled the tickets because their payment failed.
            PurchaseStatus::Cancelled if self.purchase.reason.is_some() => payment.status == Voided,
            _ => payment.status == Captured,
        };
        if is_consistent {
            Ok(())
        } else {
            Err(format!("billing has its payment as {}", variant_name(payment.status)))
        }
    }

    /// Compares billing with the ledger.
    fn compare_ledger(&self, index: &RecordIndex<'_>, payment: &PaymentRecord) -> Comparison {
        let totals =
            index.ledger(self.purchase).ok_or("billing has a payment, but the ledger has no entry")?;
        let sources = ["billing", "the ledger"];
        require_equal("captured amount", sources, payment.captured_minor, totals.captured_minor)?;
        require_equal("refunded amount", sources, payment.refunded_minor, totals.refunded_minor)?;

        let has_entry = |kind| self.entries.iter().any(|entry| entry.kind == kind);
        let entries_match_status = match payment.status {
            PaymentStatus::Captured => {
                has_entry(EntryKind::Capture) && !has_entry(EntryKind::Decline) && !has_entry(EntryKind::Void)
            }
            PaymentStatus::Declined => has_entry(EntryKind::Decline) && !has_entry(EntryKind::Authorize),
            _ => has_entry(EntryKind::Void) || totals.voided_authorizations > 0,
        };
        if !entries_match_status {
            let kinds: Vec<_> = self.entries.iter().map(|entry| variant_name(entry.kind)).collect();
            return Err(format!(
                "its payment is {} in billing, but the ledger has: {}",
                variant_name(payment.status),
                kinds.join(", ")
            ));
        }

        self.compare_authorization(payment, totals)?;
        self.compare_refunds(&payment.details)
    }

    /// Checks that the ledger has at most one authorization, and that billing's records agree with it.
    fn compare_authorization(&self, payment: &PaymentRecord, totals: &LedgerTotals) -> Comparison {
        if totals.authorizations > 1 {
            return Err(format!(
                "billing knows one authorization, but the ledger has {}",
                totals.authorizations
            ));
        }

        let ids_match = match &payment.details.authorization_id {
            Some(id) => self.has_authorization(id),
            // A void may overtake the authorization's response, so only a captured payment must know its id.
            None => payment.status != PaymentStatus::Captured,
        };
        require(ids_match, "billing and the ledger have different authorizations for it")?;

        // Without a lock, the void and the request can be in different rows.
        let was_requested = self.payments.iter().any(|row| row.details.request.is_some());
        require(
            was_requested || totals.authorizations == 0,
            "the ledger has an authorization that billing was never asked for",
        )
    }

    /// Checks that billing and the ledger list the same refunds.
    fn compare_refunds(&self, details: &PaymentDetails) -> Comparison {
        let ledger_refunds = || self.entries.iter().filter(|entry| entry.kind == EntryKind::Refund);
        let is_in_billing = |entry: &EntryRecord| {
            details
                .refunds
                .iter()
                .any(|refund| refund.entry_id.as_ref() == Some(&entry.id) && refund.amount == entry.amount)
        };
        require(
            ledger_refunds().count() == details.refunds.len() && ledger_refunds().all(is_in_billing),
            "billing and the ledger have different refunds for it",
        )
    }

    /// Checks a purchase for which billing has no payment.
    fn check_without_payment(&self) -> Comparison {
        let needs_payment = self.purchase.status != PurchaseStatus::Rejected
            || self.purchase.problem_kind() == Some(ProblemKind::PaymentDeclined);
        require(!needs_payment, "checkout has a payment response, but billing has no payment")?;
        require(self.entries.is_empty(), "the ledger has entries for it, but billing has no payment")
    }

    fn has_authorization(&self, id: &str) -> bool {
        self.entries.iter().any(|entry| entry.kind == EntryKind::Authorize && entry.id == id)
    }
}

fn require(condition: bool, mismatch: &str) -> Comparison {
    if condition { Ok(()) } else { Err(mismatch.to_owned()) }
}

/// Compares two copies of a field. `sources` names where `left` and `right` are stored.
fn require_equal<T: PartialEq + Display>(field: &str, sources: [&str; 2], left: T, right: T) -> Comparison {
    if left == right {
        return Ok(());
    }
    let [left_source, right_source] = sources;
    Err(format!("its {field} is {left} in {left_source}, but {right} in {right_source}"))
}
