//! Checks I11: all services have consistent records of each purchase.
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
use ticketing_types::checkout::{PurchaseDetails, PurchaseRecord, PurchaseStatus};
use ticketing_types::gateway::{EntryKind, EntryRecord};
use ticketing_types::inventory::{HoldDetails, HoldRecord, HoldStatus};
use ticketing_types::plural;

use super::findings::{Findings, name};
use super::records::RecordIndex;

/// `Err` says which two records disagree.
type Comparison = Result<(), String>;

pub(super) fn records_agree(index: &RecordIndex<'_>) -> Invariant {
    let mut findings = index.check(&["checkout", "inventory", "billing", "gateway"]);
    let can_compare = findings.is_empty();
    for (service, conflict) in index.records.conflicts() {
        findings.fail(format!("in {service}, {conflict}"));
    }
    if index.records.is_event_missing {
        for purchase in index.purchases().iter().filter(|purchase| purchase.amount_minor.is_some()) {
            findings.fail(format!(
                "checkout has held seats for {}, but inventory has no such event",
                purchase.id
            ));
        }
    }
    if can_compare {
        find_holds_without_purchase(index, &mut findings);
        compare_purchases(index, &mut findings);
    }
    findings.verdict(format!(
        "{}, each consistent with its hold, its payment and the ledger",
        plural(index.purchases().len(), "purchase")
    ))
}

/// A client of inventory may hold seats without a purchase. But only a purchase sells them, or pays for them.
fn find_holds_without_purchase(index: &RecordIndex<'_>, findings: &mut Findings) {
    let purchases: HashSet<_> = index.purchases().iter().map(|purchase| purchase.id.as_str()).collect();
    for HoldRecord { id, status, .. } in
        index.holds().iter().filter(|hold| !purchases.contains(hold.id.as_str()))
    {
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
    let mut without_details = 0;
    for purchase in index.purchases().iter().filter(|purchase| purchase.status != PurchaseStatus::Pending) {
        match FinishedPurchase::of(index, purchase).map(|case| case.compare(index)) {
            Some(Ok(())) => {}
            Some(Err(what)) => {
                findings.fail(format!("{} is {}, and {what}", purchase.id, name(purchase.status)))
            }
            None => without_details += 1,
        }
    }
    if without_details > 0 {
        findings.unknown(format!(
            "a service running an older version sent incomplete records of {}",
            plural(without_details, "purchase")
        ));
    }
    index.note_pending(findings);
}

/// All records of one finished purchase.
struct FinishedPurchase<'a> {
    purchase: &'a PurchaseRecord,
    details: &'a PurchaseDetails,
    hold: Option<(&'a HoldRecord, &'a HoldDetails)>,
    /// A race without a lock can leave several rows of one payment.
    payments: Vec<(&'a PaymentRecord, &'a PaymentDetails)>,
    entries: &'a [EntryRecord],
}

impl<'a> FinishedPurchase<'a> {
    /// Returns `None` if a service has not sent its details.
    fn of(index: &RecordIndex<'a>, purchase: &'a PurchaseRecord) -> Option<Self> {
        let hold = match index.hold(purchase) {
            Some(hold) => Some((hold, hold.details.as_ref()?)),
            None => None,
        };
        let rows = index.payments(purchase.id.as_str()).iter();
        let payments = rows.map(|&row| Some((row, row.details.as_ref()?))).collect::<Option<_>>()?;
        let entries = match index.ledger(purchase) {
            Some(totals) if totals.entries.is_empty() => return None,
            Some(totals) => totals.entries.as_slice(),
            None => &[],
        };
        Some(Self { purchase, details: purchase.details.as_ref()?, hold, payments, entries })
    }

    fn compare(&self, index: &RecordIndex<'_>) -> Comparison {
        self.compare_hold(index)?;
        self.compare_requests()?;
        self.entries.iter().try_for_each(|entry| self.compare_entry(entry))?;
        // If a race left several rows, only one must match the purchase's outcome. The others stay as they
        // were.
        let outcomes = self.payments.iter().map(|(payment, details)| {
            self.compare_outcome(payment)?;
            self.compare_ledger(index, payment, details)
        });
        outcomes.reduce(Result::or).unwrap_or_else(|| self.needs_no_payment())
    }

    /// Compares checkout with inventory.
    fn compare_hold(&self, index: &RecordIndex<'_>) -> Comparison {
        let Self { purchase, details, .. } = self;
        let Some((hold, held)) = self.hold else {
            return require(
                purchase.amount_minor.is_none(),
                "checkout has held its seats, but inventory has no hold",
            );
        };
        let sides = ["checkout", "inventory"];
        same("buyer", sides, &purchase.buyer, &held.buyer)?;
        same("number of seats", sides, purchase.quantity, hold.quantity)?;
        same("strategy", sides, purchase.strategy, hold.strategy)?;
        // A purchase that is cancelled at once may end before checkout has saved the price.
        if let (Some(amount_minor), Some(currency)) = (purchase.amount_minor, details.currency) {
            same("price", sides, amount_minor, held.amount.amount_minor())?;
            same("currency", sides, currency, held.amount.currency())?;
        }
        require(
            details.ticket_ids == held.ticket_ids,
            "checkout and inventory have different tickets for it",
        )?;
        match (purchase.status, held.is_cancelled) {
            (PurchaseStatus::Cancelled, false) => Err("inventory has its tickets as valid".to_owned()),
            (PurchaseStatus::Completed | PurchaseStatus::Rejected, true) => {
                Err("inventory has its tickets as cancelled".to_owned())
            }
            // I6 covers holds that are past their expiry.
            _ => require(
                hold.status != HoldStatus::Placed || hold.expires_at <= index.now,
                "inventory still holds its seats",
            ),
        }
    }

    /// Compares checkout's payment request with what billing stored.
    fn compare_requests(&self) -> Comparison {
        let rows = self.payments.len();
        let strategy = self.details.charge_strategy;
        if rows > 1 && strategy.never_charges_twice() {
            return Err(format!("billing has {rows} payments for it, although {strategy} allows one"));
        }
        for request in self.payments.iter().filter_map(|(_, details)| details.request.as_ref()) {
            let (_, held) =
                self.hold.ok_or("billing was asked to charge for it, but inventory has no hold")?;
            same("buyer", ["checkout", "billing"], &self.purchase.buyer, &request.buyer)?;
            same("card", ["checkout", "billing"], self.details.card, request.card)?;
            same("price", ["inventory", "billing"], held.amount, request.amount)?;
        }
        Ok(())
    }

    /// Compares one entry of the ledger with the purchase and its hold.
    fn compare_entry(&self, entry: &EntryRecord) -> Comparison {
        let names_authorization = entry.authorization_id.as_ref().map(|id| self.has_authorization(id));
        require(
            names_authorization.unwrap_or(entry.kind != EntryKind::Capture),
            "a ledger entry refers to an authorization that does not exist",
        )?;
        match entry.card {
            Some(card) => same("card", ["checkout", "the ledger"], self.details.card, card)?,
            None => require(
                matches!(entry.kind, EntryKind::Void | EntryKind::Refund),
                "checkout has its card, but a ledger entry has none",
            )?,
        }
        if entry.kind == EntryKind::Void && entry.amount.amount_minor() == 0 {
            return Ok(());
        }
        let (_, held) = self.hold.ok_or("the ledger has money for it, but inventory has no hold")?;
        match entry.kind {
            // A refund may be partial. `compare_ledger` checks its amount.
            EntryKind::Refund => {
                same("currency", ["inventory", "the ledger"], held.amount.currency(), entry.amount.currency())
            }
            _ => same("price", ["inventory", "the ledger"], held.amount, entry.amount),
        }
    }

    /// Compares the purchase's outcome with its payment's status.
    fn compare_outcome(&self, payment: &PaymentRecord) -> Comparison {
        use PaymentStatus::{Captured, Declined, Voided};
        let fits = match (self.purchase.status, self.purchase.reason.as_deref()) {
            (PurchaseStatus::Rejected, _)
                if self.purchase.problem_kind() == Some(ProblemKind::PaymentDeclined) =>
            {
                payment.status == Declined
            }
            (PurchaseStatus::Rejected, _) => matches!(payment.status, Voided | Declined),
            // The shop cancelled the tickets because their payment failed.
            (PurchaseStatus::Cancelled, Some(_)) => payment.status == Voided,
            _ => payment.status == Captured,
        };
        if fits { Ok(()) } else { Err(format!("billing has its payment as {}", name(payment.status))) }
    }

    /// Compares billing with the ledger.
    fn compare_ledger(
        &self,
        index: &RecordIndex<'_>,
        payment: &PaymentRecord,
        details: &PaymentDetails,
    ) -> Comparison {
        let totals =
            index.ledger(self.purchase).ok_or("billing has a payment, but the ledger has no entry")?;
        let sides = ["billing", "the ledger"];
        same("captured amount", sides, payment.captured_minor, totals.captured_minor)?;
        same("refunded amount", sides, payment.refunded_minor, totals.refunded_minor)?;

        let has = |kind| self.entries.iter().any(|entry| entry.kind == kind);
        let fits_status = match payment.status {
            PaymentStatus::Captured => {
                has(EntryKind::Capture) && !has(EntryKind::Decline) && !has(EntryKind::Void)
            }
            PaymentStatus::Declined => has(EntryKind::Decline) && !has(EntryKind::Authorize),
            _ => has(EntryKind::Void) || totals.voided_authorizations > 0,
        };
        if !fits_status {
            let kinds: Vec<_> = self.entries.iter().map(|entry| name(entry.kind)).collect();
            return Err(format!(
                "its payment is {} in billing, but the ledger has: {}",
                name(payment.status),
                kinds.join(", ")
            ));
        }

        if totals.authorizations > 1 {
            return Err(format!(
                "billing knows one authorization, but the ledger has {}",
                totals.authorizations
            ));
        }
        // A void may overtake the authorization's response, so only a captured payment must know its id.
        let knows_authorization = details.authorization_id.as_ref().map(|id| self.has_authorization(id));
        require(
            knows_authorization.unwrap_or(payment.status != PaymentStatus::Captured),
            "billing and the ledger have different authorizations for it",
        )?;
        // Without a lock, the void and the request can be in different rows.
        require(
            self.payments.iter().any(|(_, row)| row.request.is_some()) || totals.authorizations == 0,
            "the ledger has an authorization that billing was never asked for",
        )?;

        let refunds = self.entries.iter().filter(|entry| entry.kind == EntryKind::Refund);
        let is_known = |entry: &EntryRecord| {
            details
                .refunds
                .iter()
                .any(|refund| (refund.entry_id.as_ref(), refund.amount) == (Some(&entry.id), entry.amount))
        };
        require(
            refunds.clone().count() == details.refunds.len() && refunds.clone().all(is_known),
            "billing and the ledger have different refunds for it",
        )
    }

    fn needs_no_payment(&self) -> Comparison {
        let was_asked = self.purchase.status != PurchaseStatus::Rejected
            || self.purchase.problem_kind() == Some(ProblemKind::PaymentDeclined);
        require(!was_asked, "checkout has a payment response, but billing has no payment")?;
        require(self.entries.is_empty(), "the ledger has entries for it, but billing has no payment")
    }

    fn has_authorization(&self, id: &str) -> bool {
        self.entries.iter().any(|entry| entry.kind == EntryKind::Authorize && entry.id == id)
    }
}

fn require(holds: bool, otherwise: &str) -> Comparison {
    if holds { Ok(()) } else { Err(otherwise.to_owned()) }
}

fn same<T: PartialEq + Display>(what: &str, [here, there]: [&str; 2], one: T, other: T) -> Comparison {
    if one == other { Ok(()) } else { Err(format!("its {what} is {one} in {here}, but {other} in {there}")) }
}
