//! Tracks the events that a script uses, and audits them before and after the run.
//!
//! An event that the script did not create may already have tickets or anomalies from earlier sales. So its
//! first purchase blocks until a baseline audit is done, and only the difference between the two audits is
//! attributed to the run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, mpsc};
use std::time::Duration;

use buyers::{AuditedEvent, Baseline, Evidence, Shop, ShopError};
use ticketing_types::EventId;
use ticketing_types::audit::AuditReport;
use tokio::runtime::Handle;

/// Maximum events per run.
const EVENTS_MAX: usize = 10_000;
/// How long a purchase waits for its event's baseline audit. This blocks the script's virtual user (VU), so
/// it is shorter than the default `--busy-limit`.
const BASELINE_AUDIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Concurrent first purchases of an event wait on its `OnceLock`, so the baseline is taken only once.
/// It is `None` if the event did not exist.
type Baselines = BTreeMap<EventId, Arc<OnceLock<Option<Baseline>>>>;

/// The events of one run, shared by all VUs.
pub(super) struct EventTracker {
    shop: Shop,
    /// Runs the baseline audits while a VU's thread is blocked.
    runtime: Handle,
    events: Mutex<Baselines>,
}

impl EventTracker {
    pub(super) fn new(shop: &Shop) -> Self {
        Self { shop: shop.clone(), runtime: Handle::current(), events: Mutex::default() }
    }

    /// Registers an event that the script has created.
    pub(super) fn after_creation(&self, id: EventId) {
        self.track(id, || Some(Baseline::New));
    }

    /// Blocks the calling VU's thread until the event's baseline is known, or its audit times out.
    pub(super) fn before_purchase(&self, id: EventId) {
        self.track(id.clone(), || {
            let shop = self.shop.clone();
            let (baseline_tx, baseline_rx) = mpsc::channel();
            self.runtime.spawn(async move {
                let result = tokio::time::timeout(BASELINE_AUDIT_TIMEOUT, baseline_audit(&shop, id)).await;
                baseline_tx.send(result)
            });
            match baseline_rx.recv() {
                Ok(Ok(baseline)) => baseline,
                _ => Some(Baseline::Unknown),
            }
        });
    }

    /// Registers a sold ticket's event, in case the shop accepted a request that [`super::request_watcher`]
    /// could not parse.
    pub(super) fn after_sale(&self, id: EventId) {
        self.track(id, || Some(Baseline::Unknown));
    }

    /// Audits all tracked events that exist, and adds them to the evidence.
    pub(super) async fn audit(&self, evidence: &mut Evidence) {
        let events = std::mem::take(&mut *self.lock_events());
        if events.len() > EVENTS_MAX {
            evidence.gaps.push(format!("the script has more than {EVENTS_MAX} events"));
        }
        let (ids, baselines) = self.existing_events(events).await;
        let (audits, at_rest) = self.shop.audit_at_rest(&ids, evidence.plan.rest_timeout).await;
        if let Err(error @ ShopError::TooLarge { .. }) = &audits {
            evidence.gaps.push(error.to_string());
        }
        let audits = audits.ok();
        if audits.as_ref().is_none_or(Vec::is_empty) && self.shop.is_silent().await {
            evidence.gaps.push("the shop stopped responding, so nothing could be audited".to_owned());
        }

        let event = |(before, after)| AuditedEvent { before, after };
        evidence.events = audits.map(|audits| baselines.into_iter().zip(audits).map(event).collect());
        evidence.at_rest = at_rest;
    }

    /// Leaves out the events that the shop does not know. Returns the others' ids and baselines.
    async fn existing_events(&self, events: Baselines) -> (Vec<EventId>, Vec<Baseline>) {
        let mut ids = Vec::new();
        let mut baselines = Vec::new();
        let mut is_shop_down = false;
        for (id, before) in events {
            let before = before.get().cloned().unwrap_or(Some(Baseline::Unknown));
            // Stop probing once the shop is down, or every remaining request would wait for it.
            if !is_shop_down && matches!(before, None | Some(Baseline::Unknown)) {
                let audit = self.shop.audit(&id).await;
                is_shop_down = matches!(audit, Err(ShopError::Unreachable { .. }));
                if is_absent(&audit) {
                    continue;
                }
            }
            ids.push(id);
            baselines.push(before.unwrap_or(Baseline::New));
        }
        (ids, baselines)
    }

    /// Registers an event if there is room, and calls `find_baseline` if it has no baseline yet.
    fn track(&self, id: EventId, find_baseline: impl FnOnce() -> Option<Baseline>) {
        let mut events = self.lock_events();
        // Allow one extra entry, so that `audit` can tell that the limit was exceeded.
        if events.len() <= EVENTS_MAX || events.contains_key(&id) {
            let event = Arc::clone(events.entry(id).or_default());
            // Unlock first, so that a slow audit does not block the purchases of other events.
            drop(events);
            event.get_or_init(find_baseline);
        }
    }

    fn lock_events(&self) -> MutexGuard<'_, Baselines> {
        self.events.lock().expect("no VU panics while it holds the lock")
    }
}

/// Audits an event once it is *at rest*: no purchase is pending, and no seat is on hold.
async fn baseline_audit(shop: &Shop, id: EventId) -> Option<Baseline> {
    if is_absent(&shop.audit(&id).await) {
        return None;
    }
    let (audits, is_at_rest) = shop.audit_at_rest(&[id], BASELINE_AUDIT_TIMEOUT / 2).await;
    match audits.unwrap_or_default().pop() {
        Some(audit) if is_at_rest => Some(Baseline::Audited(Box::new(audit))),
        _ => Some(Baseline::Unknown),
    }
}

fn is_absent(audit: &Result<AuditReport, ShopError>) -> bool {
    matches!(audit, Err(ShopError::Rejected { status: 404, .. }))
}
