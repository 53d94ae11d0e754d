//! Ensures that all instances on one database use the same lock cluster.
//!
//! Two clusters could both grant an event's lock, which would then protect nothing. So a background task
//! fetches the cluster id and proposes it to the database's [`Agreement`]. The check repeats, because the
//! cluster may start after the instance, and gets a new id if it loses its data. See decision 0031.
//!
//! An instance is *admitted* unless another running instance has registered a different id. Only an admitted
//! instance may use the cluster's locks.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::stream::{FuturesUnordered, StreamExt as _};
use kit_text::Secret;
use kit_text::input::http_url;
use lock_client::ClientConfig;
use reqwest::header::{AUTHORIZATION, HeaderValue};
use serde_json::Value;
use service_db::{Agreement, Db, Proposal};
use service_kit::{bearer, response_body};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::GuardError;

/// The additional delay between checks while nothing is waiting for the result.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The delay between checks while startup or a request is waiting for the result.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(50);
/// Timeout for fetching the cluster id from one member. Covers a new connection and a request on the slowest
/// network.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The hedging delay: without a response by then, the next member is also asked.
const HEDGE_AFTER: Duration = Duration::from_secs(1);
/// How long an instance waits to be admitted. Long enough for the other instances to notice a new cluster,
/// and for the database to notice that a process has ended.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(4);

// The messages for a rejected instance.
const OTHER_SHOP: &str = "another shop is running on this database, with its own lock cluster. Both could \
    sell the same seat. Stop the other shop, or give this one its own databases: end the database URL with \
    another name, such as /second";
const OTHER_CLUSTER: &str = "another instance is running on this database, with another lock cluster. Both \
    could hold the same lock. Stop that instance, give all instances the same --lock-urls, or use another \
    database";

/// Identifies one run of a whole shop. Each run has its own lock cluster, even if a copied data folder gives
/// it the same cluster id as another.
#[derive(Clone, Copy, Debug)]
pub struct ShopRun(i32);

impl ShopRun {
    pub fn random() -> Self {
        Self(rand::random())
    }
}

/// Whether this instance may use its lock cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    NotChecked,
    /// Every check so far has ended with an error. Contains the latest error.
    Unknown(String),
    Admitted,
    /// The database is in use with another shop or cluster. Contains the message for the operator.
    Rejected(&'static str),
}

/// A handle to the background task. Dropping it stops the checks.
#[derive(Debug)]
pub(crate) struct ClusterIdCheck {
    verdict: watch::Receiver<Verdict>,
    /// Wakes the task before [`CHECK_INTERVAL`] has passed.
    check_now: Arc<Notify>,
    task: AbortOnDropHandle<()>,
}

impl ClusterIdCheck {
    /// Starts the periodic check, and fails if the instance is rejected. Waits at most
    /// [`ADMISSION_TIMEOUT`]. A standalone service (one without a `shop`) does not wait for an unreachable
    /// cluster: it starts after the first failed check.
    pub(crate) async fn start(
        cluster: &ClientConfig,
        db: &Db,
        shop: Option<ShopRun>,
    ) -> anyhow::Result<Self> {
        let (verdict_tx, verdict) = watch::channel(Verdict::NotChecked);
        let check_now = Arc::new(Notify::new());
        let checker = Checker::new(cluster, db, shop)?;
        let task = tokio::spawn(checker.run(verdict_tx, check_now.clone()));
        let id_check = Self { verdict, check_now, task: AbortOnDropHandle::new(task) };

        let is_standalone = shop.is_none();
        let may_start = |verdict: &Verdict| match verdict {
            Verdict::Unknown(_) => is_standalone,
            Verdict::Admitted => true,
            Verdict::NotChecked | Verdict::Rejected(_) => false,
        };
        if let Verdict::Rejected(reason) = id_check.wait_for(may_start, ADMISSION_TIMEOUT).await {
            bail!(reason);
        }
        Ok(id_check)
    }

    /// Waits until the instance is admitted, which it usually is already.
    pub(crate) async fn ensure_admitted(&self, wait: Duration) -> Result<(), GuardError> {
        if *self.verdict.borrow() == Verdict::Admitted {
            return Ok(());
        }

        let verdict = Box::pin(self.wait_for(|verdict| *verdict == Verdict::Admitted, wait)).await;
        let reason = match verdict {
            Verdict::Admitted => return Ok(()),
            Verdict::Rejected(reason) => return Err(GuardError::NotConfigured(reason.to_owned())),
            Verdict::Unknown(reason) => reason,
            Verdict::NotChecked => "no response yet".to_owned(),
        };
        Err(GuardError::LockUnavailable(format!(
            "cannot check that all instances use the same one: {reason}"
        )))
    }

    /// Stops checking, so that instances with a different cluster can use the database.
    pub(crate) fn stop(&self) {
        self.task.abort();
    }

    /// Returns the first verdict that satisfies `is_final`, or the latest one on timeout.
    async fn wait_for(&self, is_final: impl Fn(&Verdict) -> bool, wait: Duration) -> Verdict {
        let mut verdicts = self.verdict.clone();
        let waiting = verdicts.wait_for(|verdict| {
            // This runs for each new verdict, so the task keeps checking rapidly during the wait.
            self.check_now.notify_one();
            is_final(verdict)
        });
        _ = timeout(wait, waiting).await;
        self.verdict.borrow().clone()
    }
}

/// The state of the background task.
struct Checker {
    http: reqwest::Client,
    /// Member URLs, starting with the one that most recently responded.
    urls: Vec<String>,
    authorization: Option<HeaderValue>,
    /// The low 32 bits of the cluster id, which are random. Kept while no member responds.
    cluster_id: Option<i32>,
    shop: Option<ShopRun>,
    agreement: Agreement,
}

impl Checker {
    fn new(cluster: &ClientConfig, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<Self> {
        let urls: Vec<_> = cluster.urls.iter().filter_map(|url| http_url(url).ok()).collect();
        let mut http = service_kit::client::http_client_builder()
            .connect_timeout(RESPONSE_TIMEOUT)
            .timeout(RESPONSE_TIMEOUT);
        if !urls.iter().any(|url| url.starts_with("https:")) {
            // Reading the system's certificates would delay each start.
            http = http.tls_certs_only([]);
        }

        let token = cluster.token.as_deref().and_then(Secret::new);
        let authorization = token.as_ref().map(bearer::authorization).transpose()?;
        let agreement = Agreement::of(db);
        Ok(Self { http: http.build()?, urls, authorization, cluster_id: None, shop, agreement })
    }

    /// Checks in an endless loop, and publishes each verdict.
    async fn run(mut self, verdict_tx: watch::Sender<Verdict>, check_now: Arc<Notify>) {
        loop {
            let previous = verdict_tx.borrow().clone();
            let verdict = match (self.check().await, &previous) {
                (Ok(verdict), _) => verdict,
                // Keep the last verdict: an unreachable database cannot admit another instance either.
                (Err(_), Verdict::Admitted | Verdict::Rejected(_)) => previous.clone(),
                (Err(error), _) => Verdict::Unknown(error.to_string()),
            };
            // Warn only when the verdict changes. `start` reports a rejection by the first check.
            if let Verdict::Rejected(reason) = &verdict
                && matches!(previous, Verdict::Unknown(_) | Verdict::Admitted)
            {
                tracing::warn!("this instance takes no locks for now: {reason}");
            }
            verdict_tx.send_replace(verdict);

            sleep(CHECK_INTERVAL_MIN).await;
            _ = timeout(CHECK_INTERVAL, check_now.notified()).await;
        }
    }

    /// Proposes the shop run, if there is one, and then the cluster id to the database.
    async fn check(&mut self) -> anyhow::Result<Verdict> {
        if let Some(ShopRun(shop)) = self.shop
            && self.agreement.propose("shop", shop).await? == Proposal::Rejected
        {
            return Ok(Verdict::Rejected(OTHER_SHOP));
        }

        self.cluster_id = self.fetch_cluster_id().await.or(self.cluster_id);
        let cluster_id =
            self.cluster_id.context("no lock cluster member reports its cluster id at /v1/cluster")?;
        Ok(match self.agreement.propose("lock-cluster", cluster_id).await? {
            Proposal::Accepted => Verdict::Admitted,
            Proposal::Rejected => Verdict::Rejected(OTHER_CLUSTER),
        })
    }

    /// Asks the members for the cluster id. Returns `None` if none of them reports it.
    async fn fetch_cluster_id(&mut self) -> Option<i32> {
        let mut requests = Vec::new();
        for (index, url) in self.urls.iter().enumerate() {
            let mut request = self.http.get(format!("{url}/v1/cluster"));
            if let Some(value) = &self.authorization {
                request = request.header(AUTHORIZATION, value);
            }
            requests.push(async move { Some((index, request_cluster_id(request).await?)) });
        }

        let (index, cluster_id) = first_response(requests).await?;
        self.urls.rotate_left(index);
        Some(cluster_id)
    }
}

/// Returns the first successful response. Hedges: each request starts once the previous one fails or is
/// overdue, and a late response is still accepted.
async fn first_response<T>(requests: Vec<impl Future<Output = Option<T>>>) -> Option<T> {
    let mut requests = requests.into_iter();
    let mut in_flight = FuturesUnordered::new();
    loop {
        in_flight.extend(requests.next());
        match timeout(HEDGE_AFTER, in_flight.next()).await {
            Ok(Some(Some(response))) => return Some(response),
            // All requests have failed.
            Ok(None) => return None,
            // A request has failed or is overdue, so start the next one.
            Ok(Some(None)) | Err(_) => {}
        }
    }
}

/// Sends a status request, and returns the low 32 bits of the cluster id (a UUID) in its response.
async fn request_cluster_id(request: reqwest::RequestBuilder) -> Option<i32> {
    let status: Value = response_body::json(request.send().await.ok()?).await.ok()?;
    let hex_digits = status["cluster_id"].as_str()?.replace('-', "");
    Some(u128::from_str_radix(&hex_digits, 16).ok()? as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hedging_skips_a_frozen_member_and_accepts_a_late_response() {
        let respond_after = async |seconds, response| {
            sleep(Duration::from_secs(seconds)).await;
            response
        };

        let requests =
            vec![respond_after(60, Some("frozen")), respond_after(4, Some("far")), respond_after(0, None)];
        assert_eq!(first_response(requests).await, Some("far"));

        let failing_requests = vec![respond_after(0, None), respond_after(4, None)];
        assert_eq!(first_response(failing_requests).await, None);
    }
}
