//! [`Evidence`]: the inputs for the verdict on a round (one simulated sale), so that `judge` needs no I/O.
//!
//! It combines what the buyers saw with the shop's audits, which cross-check the services' databases. In a
//! round's *burst* all buyers purchase at once, and in its *storm* they send duplicate requests.

use ticketing_types::ChargeStrategy;
use ticketing_types::audit::AuditReport;

use crate::{Burst, LockTimings, LockUse, Phase, Plan, Progress, Record, Shop};

/// The result of the durability check: whether acknowledged purchases still exist unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Kept {
    /// The number of purchases acknowledged with 201.
    pub seen: u64,
    /// Descriptions of those that are missing or have changed.
    pub lost: Vec<String>,
    /// How many acknowledged purchases could not be read back.
    pub unreadable: u64,
}

/// The inputs for a round's verdict: responses, metrics and audits.
#[derive(Debug, Clone)]
pub struct Evidence {
    /// The plan of the round.
    pub plan: Plan,
    /// The burst's requests and responses.
    pub burst: Burst,
    /// Mean lock timings during the burst, if inventory's counters could be read.
    pub lock_price: Option<LockTimings>,
    /// The services' lock metrics for the burst.
    pub lock_use: LockUse,
    /// The retry storm's requests and responses.
    pub storm: Vec<Record>,
    /// Whether all purchases and holds ended in time.
    pub at_rest: bool,
    /// The audits of the burst's events, if all could be read.
    pub audits: Option<Vec<AuditReport>>,
    /// The audit of the storm's event.
    pub storm_audit: Option<AuditReport>,
    /// The result of reading back each completed purchase.
    pub kept: Kept,
}

impl Evidence {
    /// Returns the charge strategy that the shop actually used, which it reports with each sale.
    pub fn charge_strategy(&self) -> ChargeStrategy {
        let mut sales = self.burst.records.iter().filter(|record| record.answer.is_completed());
        sales.find_map(|sale| sale.answer.charge_strategy).unwrap_or_else(|| self.plan.charge_strategy())
    }

    /// Audits the events until all purchases have ended or the wait times out, then reads back each sale.
    /// `lock_use` is left empty, for the caller to fill in.
    pub async fn gather(
        shop: &Shop,
        plan: &Plan,
        burst: Burst,
        lock_price: Option<LockTimings>,
        storm: Vec<Record>,
        progress: &Progress,
    ) -> Self {
        progress.enter(Phase::Resting, 0);
        let (audits, mut at_rest) = shop.audit_at_rest(&plan.event_ids(), plan.rest_timeout).await;
        let mut storm_audit = None;
        if plan.storm.is_some() {
            let (storm_audits, storm_at_rest) =
                shop.audit_at_rest(&[plan.storm_event_id()], plan.rest_timeout).await;
            storm_audit = storm_audits.and_then(|mut audits| audits.pop());
            at_rest &= storm_at_rest;
        }

        let records: Vec<Record> = burst.records.iter().chain(&storm).cloned().collect();
        let completed = records.iter().filter(|record| record.answer.is_completed()).count();
        progress.enter(Phase::Checking, completed as u64);
        let kept = shop.check_kept(&records).await;

        Self {
            plan: plan.clone(),
            burst,
            lock_price,
            lock_use: LockUse::default(),
            storm,
            at_rest,
            audits,
            storm_audit,
            kept,
        }
    }
}
