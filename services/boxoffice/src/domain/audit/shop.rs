//! The audit of the whole shop: the audits of all events together, and the invariant I12, that each record
//! belongs to an event.
//!
//! An event's audit follows its purchases to their payments. A payment does not name its event, so that audit
//! misses a payment whose purchase is lost. I12 checks the other direction: each service lists the ids in its
//! tables, and some event's audit must have seen each of them. Any other record is orphaned, and is reported
//! as a *stray record*.
//!
//! The check is valid even during a sale, if the lists are read before the events. A purchase is saved
//! before its seats are held and its card is charged, and is never deleted after that.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use ticketing_types::audit::{AuditReport, InvariantId, ShopReport, StoredIds, Verdict};
use ticketing_types::{EventId, plural};

use super::findings::Findings;
use super::records::Records;

/// How many failed events, and how many stray records, a report lists.
const LISTED_MAX: usize = 1000;

/// Collects the services' id lists, then the per-event audits.
#[derive(Default)]
pub(crate) struct ShopAudit {
    /// Each service's name, and the ids in its tables.
    id_lists: Vec<(&'static str, StoredIds)>,
    reports: Vec<AuditReport>,
    /// The purchase ids that the per-event audits have seen.
    seen_purchase_ids: HashSet<String>,
    /// Why the audit is incomplete.
    gaps: BTreeSet<String>,
}

impl ShopAudit {
    pub(crate) fn add_list(&mut self, service: &'static str, list: StoredIds) {
        self.id_lists.push((service, list));
    }

    /// Returns the events that any list names.
    pub(crate) fn event_ids(&self) -> BTreeSet<EventId> {
        let ids = self.id_lists.iter().flat_map(|(_, list)| &list.event_ids);
        ids.filter_map(|id| EventId::parse(id).ok()).collect()
    }

    /// Returns the events whose list of purchases in checkout lacks a purchase.
    pub(crate) fn incomplete_event_ids(&self) -> HashSet<String> {
        self.id_lists.iter().flat_map(|(_, list)| &list.incomplete_event_ids).cloned().collect()
    }

    /// Adds an event's report, and the records that it is based on.
    pub(crate) fn add_event(&mut self, report: AuditReport, records: &Records) {
        match &records.checkout {
            Some(checkout) => self
                .seen_purchase_ids
                .extend(checkout.purchases.iter().map(|purchase| purchase.id.to_string())),
            None => self.add_gap("checkout could not be read".to_owned()),
        }
        self.reports.push(report);
    }

    /// Notes that some records were not read, so that no invariant can pass.
    pub(crate) fn add_gap(&mut self, reason: String) {
        self.gaps.insert(reason);
    }

    /// Checks I12, and combines the events' verdicts on each other invariant.
    pub(crate) fn evaluate(&self) -> ShopReport {
        let mut stray_records = self.stray_records();
        let mut findings = self.start_check();
        for message in &stray_records {
            findings.fail(message.clone());
        }
        stray_records.truncate(LISTED_MAX);

        let pass_detail = "each sale, hold, payment and ledger entry belongs to an event";
        let mut invariants = BTreeMap::from([(InvariantId::I12, findings.verdict(pass_detail.to_owned()))]);

        let events = self.reports.len();
        for (name, findings) in self.findings_by_invariant() {
            let pass_detail = format!("satisfied in {}", plural(events, "event"));
            invariants.insert(*name, findings.verdict(pass_detail));
        }

        let failed = self.reports.iter().filter(|report| report.verdict == Verdict::Fail);
        ShopReport {
            events,
            failed_events: failed.take(LISTED_MAX).map(|report| report.event_id.clone()).collect(),
            stray_records,
            verdict: Verdict::all(invariants.values().map(|invariant| invariant.verdict)),
            invariants,
        }
    }

    /// Starts a check that needs all records, so each gap makes it inconclusive.
    fn start_check(&self) -> Findings {
        let mut findings = Findings::default();
        for reason in &self.gaps {
            findings.unknown(reason.clone());
        }
        findings
    }

    /// Groups the per-event findings by invariant.
    fn findings_by_invariant(&self) -> BTreeMap<&InvariantId, Findings> {
        let mut by_invariant = BTreeMap::new();
        for report in &self.reports {
            for (name, invariant) in &report.invariants {
                let findings = by_invariant.entry(name).or_insert_with(|| self.start_check());
                let message = || format!("event {}: {}", report.event_id, invariant.detail);
                match invariant.verdict {
                    Verdict::Pass => {}
                    Verdict::Unknown => findings.unknown(message()),
                    Verdict::Fail => findings.fail(message()),
                }
            }
        }
        by_invariant
    }

    /// Describes each orphaned record, and each inconsistency that a service found in its own tables.
    fn stray_records(&self) -> Vec<String> {
        let audited_event_ids: HashSet<_> =
            self.reports.iter().map(|report| report.event_id.as_str()).collect();
        let mut strays = Vec::new();
        for (service, list) in &self.id_lists {
            strays.extend(list.conflicts.iter().map(|conflict| format!("in {service}, {conflict}")));

            // An unseen id may belong to an event that was not read.
            if !self.gaps.is_empty() {
                continue;
            }
            for id in list.purchase_ids.iter().filter(|id| !self.seen_purchase_ids.contains(*id)) {
                strays.push(format!("{service} has records of {id}, but no event has such a purchase"));
            }
            for id in list.event_ids.iter().filter(|id| !audited_event_ids.contains(id.as_str())) {
                strays.push(format!("{service} has records of the event {id}, which does not exist"));
            }
        }
        strays
    }
}
