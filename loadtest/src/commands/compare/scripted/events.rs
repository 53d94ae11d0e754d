//! Finds the events of a script, and audits each before and after it.
//!
//! An event that the script has not created may have tickets, and damage, of earlier sales. So the first
//! purchase that names it waits until the event is audited. A run answers only for the difference between the
//! two audits.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, mpsc};
use std::time::Duration;

use buyers::{Shop, ShopError};
use ticketing_types::EventId;
use ticketing_types::audit::AuditReport;
use tokio::runtime::Handle;

/// Most events of one run.
const EVENTS_MAX: usize = 10_000;
/// How long a purchase waits for the first audit of its event. Shorter than a VU may be busy.
const FIRST_AUDIT_WAIT: Duration = Duration::from_secs(10);
/// How long the last audit waits for purchases that continue in the background.
const LAST_AUDIT_WAIT: Duration = Duration::from_secs(60);

/// An event before the script's first purchase.
#[derive(Debug, Clone)]
pub(super) enum Before {
    /// The script has created it.
    New,
    /// The shop did not know it.
    Absent,
    Audited(Box<AuditReport>),
    /// It could not be audited, or other buyers were not finished.
    Unknown,
}

/// An event before and after a run.
pub(super) struct Audited {
    pub(super) before: Before,
    pub(super) after: AuditReport,
}

pub(super) struct Events {
    shop: Shop,
    runtime: Handle,
    events: Mutex<BTreeMap<EventId, Arc<OnceLock<Before>>>>,
}

impl Events {
    pub(super) fn new(shop: &Shop) -> Self {
        Self { shop: shop.clone(), runtime: Handle::current(), events: Mutex::default() }
    }

    pub(super) fn after_creation(&self, id: EventId) {
        self.note(id, || Before::New);
    }

    /// Blocks the thread of a VU until the event has its first audit.
    pub(super) fn before_purchase(&self, id: EventId) {
        self.note(id.clone(), || {
            let shop = self.shop.clone();
            let (sender, before) = mpsc::channel();
            self.runtime.spawn(async move {
                sender.send(tokio::time::timeout(FIRST_AUDIT_WAIT, first_audit(&shop, id)).await)
            });
            before.recv().ok().and_then(Result::ok).unwrap_or(Before::Unknown)
        });
    }

    /// Notes the event of a ticket, in case the shop has understood a request that [`super::request_watcher`]
    /// has not.
    pub(super) fn after_sale(&self, id: EventId) {
        self.note(id, || Before::Unknown);
    }

    /// Audits all events that exist. Also returns why the audits are not complete, if so.
    pub(super) async fn audit(&self) -> (Vec<Audited>, Option<String>) {
        let events = std::mem::take(&mut *self.events());
        let is_within_limit = events.len() <= EVENTS_MAX;
        let mut ids = Vec::new();
        let mut befores = Vec::new();
        let mut is_down = false;
        for (id, before) in events {
            let before = before.get().cloned().unwrap_or(Before::Unknown);
            // Each of these requests would wait for a shop that is down.
            if !is_down && matches!(before, Before::Absent | Before::Unknown) {
                let audit = self.shop.audit(&id).await;
                is_down = matches!(audit, Err(ShopError::Unreachable { .. }));
                if is_absent(&audit) {
                    continue;
                }
            }
            ids.push(id);
            befores.push(before);
        }
        let (audits, is_at_rest) = self.shop.audit_at_rest(&ids, LAST_AUDIT_WAIT).await;
        let doubt = if audits.as_ref().is_none_or(Vec::is_empty) && self.shop.is_silent().await {
            Some("the shop stopped responding, so nothing could be audited".to_owned())
        } else if audits.is_none() {
            Some("an audit could not be read, so nothing was counted".to_owned())
        } else if !is_at_rest {
            Some(format!("purchases or holds had not ended {} s after the script", LAST_AUDIT_WAIT.as_secs()))
        } else if !is_within_limit {
            Some(format!("the script has more than {EVENTS_MAX} events"))
        } else {
            None
        };
        let audits = befores.into_iter().zip(audits.unwrap_or_default());
        (audits.map(|(before, after)| Audited { before, after }).collect(), doubt)
    }

    fn note(&self, id: EventId, before: impl FnOnce() -> Before) {
        let mut events = self.events();
        // One more than the limit shows that it was exceeded.
        if events.len() <= EVENTS_MAX || events.contains_key(&id) {
            let event = Arc::clone(events.entry(id).or_default());
            drop(events);
            event.get_or_init(before);
        }
    }

    fn events(&self) -> MutexGuard<'_, BTreeMap<EventId, Arc<OnceLock<Before>>>> {
        self.events.lock().expect("no VU panics while it holds the lock")
    }
}

async fn first_audit(shop: &Shop, id: EventId) -> Before {
    if is_absent(&shop.audit(&id).await) {
        return Before::Absent;
    }
    match shop.audit_at_rest(&[id], FIRST_AUDIT_WAIT / 2).await {
        (Some(mut audits), true) => {
            audits.pop().map_or(Before::Unknown, |audit| Before::Audited(Box::new(audit)))
        }
        _ => Before::Unknown,
    }
}

fn is_absent(audit: &Result<AuditReport, ShopError>) -> bool {
    matches!(audit, Err(ShopError::Refused { status: 404, .. }))
}
