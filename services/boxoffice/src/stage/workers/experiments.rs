//! Keeps the verdicts on the recent experiments, in memory.
//!
//! A round or a scene has its own evidence, and is recorded when it ends. The purchases of phones, slides and
//! labs come from outside, so the box office notes each request that it proxies for them. It has them judged
//! when a client asks, because a late buyer can still change the verdict.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use buyers::{Burst, Evidence, Plan, Progress, PurchaseResponse, Race, Record, Shop, judge};
use parking_lot::Mutex;
use service_core::headers::parse_header;
use ticketing_types::checkout::{BuyTickets, PurchaseStatus};
use ticketing_types::header::{LOCK_STRATEGY, PAYMENT_KEY};
use ticketing_types::{Buyer, EventId, IdempotencyKey, PaymentKey, Strategy};

use crate::stage::domain::experiment::{Experiment, plan_of};

const RECORDS_MAX: usize = 200;
const WATCHED_MAX: usize = 30;
/// The most requests for one watched event. With more, its verdict is unknown.
const REQUESTS_MAX: usize = 5000;
const AUDIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The recent experiments. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Experiments(Arc<Inner>);

struct Inner {
    shop: Shop,
    /// Newest first.
    records: Mutex<VecDeque<Experiment>>,
    watched: Mutex<VecDeque<Watched>>,
    /// The time origin of the watched requests.
    started_at: Instant,
    /// Concurrent clients wait for the same audits.
    judging: tokio::sync::Mutex<()>,
}

/// The requests for one event.
#[derive(Clone)]
struct Watched {
    event_id: EventId,
    /// Numbers the purchases. A retry or a second click has the same key.
    purchases: HashMap<(Buyer, String), u32>,
    requests: Vec<Record>,
    /// The protections that the requests have chosen.
    settings: HashSet<(Option<Strategy>, PaymentKey)>,
    /// How many requests its final verdict covers.
    judged: usize,
}

impl Experiments {
    pub(crate) fn new(shop: &Shop) -> Self {
        let (records, watched, judging) = Default::default();
        Self(Arc::new(Inner {
            shop: shop.without_retries(),
            records,
            watched,
            started_at: Instant::now(),
            judging,
        }))
    }

    /// Keeps a verdict, in place of an earlier one for its event.
    pub(crate) fn record(&self, experiment: Option<Experiment>) {
        let Some(experiment) = experiment else { return };
        let mut records = self.0.records.lock();
        records.retain(|other| other.event_id != experiment.event_id);
        records.push_front(experiment);
        records.truncate(RECORDS_MAX);
    }

    /// Notes a request for a watched event, which has just got its response.
    pub(crate) fn watch(
        &self,
        order: BuyTickets,
        key: &IdempotencyKey,
        headers: &HeaderMap,
        sent_at: Instant,
        response: PurchaseResponse,
    ) {
        let event_id = &order.items.lines()[0].event_id;
        let mut all = self.0.watched.lock();
        if !all.iter().any(|it| it.event_id == *event_id) {
            // Anyone can name an event that does not exist, and must not evict a real one with that.
            if !matches!(response.status, Some(201 | 202 | 409)) {
                return;
            }
            let (purchases, requests, settings, judged) = Default::default();
            all.push_front(Watched { event_id: event_id.clone(), purchases, requests, settings, judged });
            all.truncate(WATCHED_MAX);
        }
        let watched = all.iter_mut().find(|it| it.event_id == *event_id && it.requests.len() <= REQUESTS_MAX);
        let Some(Watched { purchases, requests, settings, .. }) = watched else { return };
        let payment_key = parse_header(headers, PAYMENT_KEY).ok().flatten().unwrap_or(PaymentKey::Stable);
        settings.insert((parse_header(headers, LOCK_STRATEGY).ok().flatten(), payment_key));

        let (key, next_index) = (key.as_str().to_owned(), purchases.len() as u32);
        let index = *purchases.entry((order.buyer, key.clone())).or_insert(next_index);
        requests.push(Record {
            group: "watched",
            index,
            attempt: 0,
            idempotency_key: format!("{index} {key}"),
            items: order.items.lines().into(),
            sent_ms: (sent_at - self.0.started_at).as_secs_f64() * 1000.0,
            latency_ms: sent_at.elapsed().as_secs_f64() * 1000.0,
            response,
        });
    }

    /// Returns all verdicts, newest first.
    pub(crate) async fn list(&self) -> Vec<Experiment> {
        let _judging = self.0.judging.lock().await;
        let is_open = |it: &&Watched| it.judged < it.requests.len();
        let unjudged = Vec::from_iter(self.0.watched.lock().iter().rev().filter(is_open).cloned());
        // An older verdict must not outlast a failure to renew it.
        self.0.records.lock().retain(|it| !unjudged.iter().any(|open| open.event_id == it.event_id));
        let judge_all = async {
            for watched in unjudged {
                self.judge(watched).await;
            }
        };
        _ = tokio::time::timeout(AUDIT_TIMEOUT, judge_all).await;
        self.0.records.lock().iter().cloned().collect()
    }

    /// Adds the audit, without waiting for unfinished purchases.
    pub(crate) async fn audit(&self, mut evidence: Evidence) -> Evidence {
        evidence.plan.rest_timeout = Duration::ZERO;
        let progress = Progress::default();
        tokio::time::timeout(AUDIT_TIMEOUT, evidence.clone().audit(&self.0.shop, &progress))
            .await
            .unwrap_or(evidence)
    }

    async fn judge(&self, Watched { event_id, mut requests, settings, .. }: Watched) {
        let Ok(event) = self.0.shop.event(&event_id).await else { return };
        let count = requests.len();
        // If a buyer has chosen another protection, the one in the name gets neither credit nor blame.
        let is_as_named =
            |plan: &Plan| settings.iter().all(|it| *it == (Some(plan.strategy), plan.payment_key()));
        if let Some((name, plan)) = plan_of(&event).filter(|(_, plan)| is_as_named(plan)) {
            // The purchases are not read back, because their buyers may have cancelled them.
            let mut evidence = self.audit(Evidence::new(&plan, Race::of(&plan), Burst::default())).await;
            for request in &mut requests {
                if self.complete(request, &plan).await.is_none() {
                    return;
                }
            }
            evidence.burst = Burst::of(requests);
            evidence
                .gaps
                .extend((count > REQUESTS_MAX).then(|| format!("only {REQUESTS_MAX} requests were kept")));
            let report = judge::round(&evidence);
            self.record(Some(Experiment::of_round(name, &report)));
            if !evidence.at_rest || !report.is_counted() {
                return;
            }
        }
        self.0
            .watched
            .lock()
            .iter_mut()
            .filter(|it| it.event_id == event_id)
            .for_each(|it| it.judged = count);
    }

    /// Adds the outcome of a pending purchase. Returns `None` if that cannot be read.
    async fn complete(&self, request: &mut Record, plan: &Plan) -> Option<()> {
        let response = &mut request.response;
        if let (Some(202), Some(id)) = (response.status, &response.purchase_id) {
            let purchase = self.0.shop.purchase_view(id).await.ok()?;
            response.status = Some(if purchase.status == PurchaseStatus::Completed { 201 } else { 202 });
            response.timings = Some(purchase.timings);
        }
        // A buyer who comes while another one pays has not raced for the seat.
        if let Some(it) = response.timings.filter(|_| response.is_completed() && plan.clicks == 1) {
            let until_paying_ms = it.admission_wait_ms.unwrap_or_default() + it.total_ms - it.payment_ms;
            request.latency_ms = request.latency_ms.min(until_paying_ms);
        }
        Some(())
    }
}
