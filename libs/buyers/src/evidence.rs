//! [`Evidence`]: everything that the judge knows about one round (one simulated sale).
//!
//! A comparison's round, a sale, a k6 script and each experiment of the page fill in this type. It has facts
//! only: the plan, which says what was guaranteed; what the buyers saw, and when; what the audits found; and
//! which faults were active. In a round's *burst* the buyers purchase, and in its *storm* they send duplicate
//! requests.

use std::collections::BTreeMap;

use service_core::fault_syntax::Effect;
use ticketing_types::audit::AuditReport;
use ticketing_types::{Card, ChargeStrategy, Strategy};

use crate::failover::Failover;
use crate::held_lock::Observations;
use crate::shop::Fault;
use crate::{Burst, LockCounters, LockUse, Phase, Plan, Progress, Record, Shop, ShopError};

/// The inputs for a round's verdict.
#[derive(Debug, Clone)]
pub struct Evidence {
    /// The plan of the round. A script's plan has only the strategies and the fault.
    pub plan: Plan,
    /// The race that the round was meant to provoke.
    pub race: Race,
    /// The burst's requests and responses.
    pub burst: Burst,
    /// The retry storm's requests and responses.
    pub storm: Vec<Record>,
    /// The burst's events, if all their audits could be read.
    pub events: Option<Vec<AuditedEvent>>,
    /// The audit of the storm's event.
    pub storm_audit: Option<AuditReport>,
    /// Whether all purchases and holds ended in time.
    pub at_rest: bool,
    /// The result of reading back each completed purchase.
    pub kept: Kept,
    /// The services' lock metrics for the burst.
    pub lock_use: LockUse,
    /// How many holders lost their lock, for each service that reported a count.
    pub lost_locks: BTreeMap<&'static str, u64>,
    /// The faults that were switched on in the shop.
    pub faults: Vec<Fault>,
    /// Describes each part of the round that could not be observed.
    pub gaps: Vec<String>,
}

/// A race that a round provokes.
#[derive(Debug, Clone)]
pub enum Race {
    /// Buyers compete for an event's last seats.
    LastSeat,
    /// Sales overlap at any seat, by chance. Only a side without protection can show that they did.
    LostUpdate,
    /// A buyer sends concurrent requests with the same idempotency key.
    DoubleClick,
    /// Each payment request reaches billing twice.
    DuplicatePayment,
    /// The payment gateway's responses are lost, so billing retries.
    LostReply,
    /// A holder of inventory's lock is paused between its read and its write.
    PausedHolder {
        /// Whether another buyer got a ticket during the pause.
        was_overtaken: bool,
    },
    /// Two buyers, or one buyer's two clicks, run step by step.
    Stepped {
        /// Whether both had read the row, or queued in the lock cluster, before the first write.
        has_competed: bool,
        /// Whether they took a lock, but only one instance was up.
        has_one_instance: bool,
    },
    /// The lock cluster elects a new leader during the sale.
    Election(Failover),
    /// The lock cluster elects a new leader while a buyer holds the lock.
    HeldLock(Observations),
    /// A k6 script decides what the buyers send.
    Scripted,
}

/// An event before and after a round.
#[derive(Debug, Clone)]
#[expect(missing_docs, reason = "the names say it all")]
pub struct AuditedEvent {
    pub before: Baseline,
    pub after: AuditReport,
}

/// An event's state before the round's first purchase.
#[derive(Debug, Clone)]
pub enum Baseline {
    /// The event had no sales.
    New,
    /// The event already existed, and had this audit.
    Audited(Box<AuditReport>),
    /// The event could not be audited, or other purchases were still in progress.
    Unknown,
}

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

impl Evidence {
    /// Returns the evidence of a burst that has not been audited yet.
    pub fn new(plan: &Plan, race: Race, burst: Burst) -> Self {
        Self {
            plan: plan.clone(),
            race,
            burst,
            storm: Vec::new(),
            events: None,
            storm_audit: None,
            at_rest: false,
            kept: Kept::default(),
            lock_use: LockUse::default(),
            lost_locks: BTreeMap::new(),
            faults: Vec::new(),
            gaps: Vec::new(),
        }
    }

    /// Audits the plan's events until all purchases have ended or the wait times out, then reads back each
    /// sale.
    pub async fn audit(mut self, shop: &Shop, progress: &Progress) -> Self {
        let plan = &self.plan;
        progress.enter(Phase::Resting, 0);
        let (audits, at_rest) = shop.audit_at_rest(&plan.event_ids(), plan.rest_timeout).await;
        if let Err(error @ ShopError::TooLarge { .. }) = &audits {
            self.gaps.push(error.to_string());
        }
        let new_event = |after| AuditedEvent { before: Baseline::New, after };
        self.events = audits.ok().map(|audits| audits.into_iter().map(new_event).collect());
        self.at_rest = at_rest;
        if plan.storm.is_some() {
            let (audits, at_rest) = shop.audit_at_rest(&[plan.storm_event_id()], plan.rest_timeout).await;
            self.storm_audit = audits.ok().and_then(|mut audits| audits.pop());
            self.at_rest &= at_rest;
        }

        let records: Vec<Record> = self.burst.records.iter().chain(&self.storm).cloned().collect();
        let completed = records.iter().filter(|record| record.response.is_completed()).count();
        progress.enter(Phase::Checking, completed as u64);
        self.kept = shop.check_kept(&records).await;
        self
    }

    /// Asks whether any holder has lost its lock since the scrape `before`, if the round relied on a lock
    /// alone. Call this after the audit: a paused holder may write long after its buyer has gone.
    pub async fn check_holders(&mut self, shop: &Shop, before: &LockCounters) {
        let is_unfenced = self.plan.strategy == Strategy::RaftUnfenced
            || self.charge_strategy() == ChargeStrategy::RaftUnfenced;
        if is_unfenced {
            let (counters, faults) = tokio::join!(shop.lock_counters(), shop.faults());
            self.lost_locks = counters.lost_locks_since(before);
            self.faults = Fault::all_in(&faults.unwrap_or_default());
        }
    }

    /// Returns the weakest charge strategy that the shop reported with a sale.
    pub fn charge_strategy(&self) -> ChargeStrategy {
        let used = self.burst.records.iter().filter_map(|record| record.response.charge_strategy);
        let strength =
            |used: &ChargeStrategy| (used.never_charges_twice(), *used == ChargeStrategy::RaftUnfenced);
        used.min_by_key(strength).unwrap_or_else(|| self.plan.charge_strategy())
    }

    /// Returns the audits of the burst's events.
    pub fn audits(&self) -> impl Iterator<Item = &AuditReport> {
        self.events.iter().flatten().map(|event| &event.after)
    }

    /// Returns how much the round has raised one of the audit's counts, over the burst's events.
    pub fn increase(&self, count: fn(&AuditReport) -> i64) -> i64 {
        self.events.iter().flatten().map(|event| event.increase(count)).sum()
    }
}

impl Race {
    /// Returns the race that a burst with this plan provokes.
    pub fn of(plan: &Plan) -> Self {
        let has_duplicates = plan.fault.as_ref().is_some_and(|fault| {
            fault.point == "checkout.payment-request" && fault.effect == Effect::Duplicate
        });
        if plan.clicks > 1 {
            Self::DoubleClick
        } else if has_duplicates {
            Self::DuplicatePayment
        } else if plan.card == Card::CardLostReply {
            Self::LostReply
        } else {
            Self::LastSeat
        }
    }
}

impl AuditedEvent {
    /// Returns the audit from before the round, if the event existed then.
    pub fn audit_before(&self) -> Option<&AuditReport> {
        match &self.before {
            Baseline::Audited(audit) => Some(audit),
            Baseline::New | Baseline::Unknown => None,
        }
    }

    /// Returns how much one of the audit's counts rose during the round, or 0 if it fell.
    pub fn increase(&self, count: fn(&AuditReport) -> i64) -> i64 {
        (count(&self.after) - self.audit_before().map_or(0, count)).max(0)
    }
}
