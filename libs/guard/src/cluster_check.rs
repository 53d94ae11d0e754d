//! Ensures that all instances on one database use the same lock cluster.
//!
//! Two clusters could both grant an event's lock, which would then protect nothing. So a background task
//! fetches the cluster id and proposes it to the database's [`Agreement`]. The check repeats, because the
//! cluster may start after the instance, and gets a new id if it loses its data. See decision 0031.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use futures::stream::{FuturesUnordered, StreamExt as _};
use lock_client::ClientConfig;
use serde_json::Value;
use service_db::{Agreement, Db, Proposal};
use service_kit::input::http_url;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::GuardError;

const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The delay between checks while startup or a request is waiting for the result.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// Timeout for fetching the cluster id from one member. Covers a new connection and a request on the slowest
/// network.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The hedging delay: without a response by then, the next member is also asked.
const HEDGE_AFTER: Duration = Duration::from_secs(1);
/// Long enough for the other instances to notice a new cluster, and for the database to notice that a process
/// has ended.
pub(crate) const ADMITTED_WITHIN: Duration = Duration::from_secs(4);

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

#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    NotChecked,
    /// Every check so far has ended with an error. Contains the latest error.
    Unknown(String),
    Admitted,
    Refused(&'static str),
}

#[derive(Debug)]
pub(crate) struct ClusterIdCheck {
    verdict: watch::Receiver<Verdict>,
    check_now: Arc<Notify>,
    task: AbortOnDropHandle<()>,
}

impl ClusterIdCheck {
    /// Starts the periodic check, and fails if the instance is rejected. Waits at most
    /// [`ADMITTED_WITHIN`]. If the cluster is unreachable, a standalone service starts after the first check.
    pub(crate) async fn start(
        cluster: &ClientConfig,
        db: &Db,
        shop: Option<ShopRun>,
    ) -> anyhow::Result<Self> {
        let (report, verdict) = watch::channel(Verdict::NotChecked);
        let check_now = Arc::new(Notify::new());
        let task = tokio::spawn(Checker::new(cluster, db, shop)?.run(report, check_now.clone()));
        let id_check = Self { verdict, check_now, task: AbortOnDropHandle::new(task) };
        let may_start = |verdict: &Verdict| match verdict {
            Verdict::Unknown(_) => shop.is_none(),
            verdict => *verdict == Verdict::Admitted,
        };
        if let Verdict::Refused(why) = id_check.wait_for(may_start, ADMITTED_WITHIN).await {
            bail!(why);
        }
        Ok(id_check)
    }

    /// Waits until the instance is admitted, which it usually is already.
    pub(crate) async fn ensure(&self, within: Duration) -> Result<(), GuardError> {
        if *self.verdict.borrow() == Verdict::Admitted {
            return Ok(());
        }
        let why = match Box::pin(self.wait_for(|verdict| *verdict == Verdict::Admitted, within)).await {
            Verdict::Admitted => return Ok(()),
            Verdict::Refused(why) => return Err(GuardError::NotConfigured(why.to_owned())),
            Verdict::Unknown(why) => why,
            Verdict::NotChecked => "no response yet".to_owned(),
        };
        Err(GuardError::LockUnavailable(format!("cannot check that all instances use the same one: {why}")))
    }

    /// Stops checking, so that instances with a different cluster can use the database.
    pub(crate) fn end(&self) {
        self.task.abort();
    }

    /// Returns the first verdict that satisfies `is_final`, or the latest one on timeout.
    async fn wait_for(&self, is_final: impl Fn(&Verdict) -> bool, within: Duration) -> Verdict {
        let mut verdicts = self.verdict.clone();
        let waiting = verdicts.wait_for(|verdict| {
            self.check_now.notify_one();
            is_final(verdict)
        });
        _ = timeout(within, waiting).await;
        self.verdict.borrow().clone()
    }
}

struct Checker {
    http: reqwest::Client,
    /// Member URLs, starting with the one that responded last.
    urls: Vec<String>,
    token: Option<String>,
    /// The low 32 bits of the cluster id, which are random. Kept while no member responds.
    cluster: Option<i32>,
    shop: Option<ShopRun>,
    agreement: Agreement,
}

impl Checker {
    fn new(cluster: &ClientConfig, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<Self> {
        let urls: Vec<_> = cluster.urls.iter().filter_map(|url| http_url(url).ok()).collect();
        let mut http =
            service_kit::http_client_builder().connect_timeout(RESPONSE_TIMEOUT).timeout(RESPONSE_TIMEOUT);
        if !urls.iter().any(|url| url.starts_with("https:")) {
            // Reading the system's certificates would delay each start.
            http = http.tls_certs_only([]);
        }
        let token = cluster.token.clone();
        let agreement = Agreement::of(db);
        Ok(Self { http: http.build()?, urls, token, cluster: None, shop, agreement })
    }

    async fn run(mut self, report: watch::Sender<Verdict>, check_now: Arc<Notify>) {
        loop {
            let before = report.borrow().clone();
            let verdict = match (self.check().await, &before) {
                (Ok(verdict), _) => verdict,
                // Keep the last verdict: an unreachable database cannot admit another instance either.
                (Err(_), Verdict::Admitted | Verdict::Refused(_)) => before.clone(),
                (Err(error), _) => Verdict::Unknown(error.to_string()),
            };
            if let (Verdict::Unknown(_) | Verdict::Admitted, Verdict::Refused(why)) = (&before, &verdict) {
                tracing::warn!("this instance takes no locks for now: {why}");
            }
            report.send_replace(verdict);
            sleep(PAUSE_MIN).await;
            _ = timeout(CHECK_EVERY, check_now.notified()).await;
        }
    }

    async fn check(&mut self) -> anyhow::Result<Verdict> {
        if let Some(ShopRun(shop)) = self.shop
            && self.agreement.propose("shop", shop).await? == Proposal::Refused
        {
            return Ok(Verdict::Refused(OTHER_SHOP));
        }
        self.cluster = self.fetch_cluster_id().await.or(self.cluster);
        let cluster = self.cluster.context("no lock cluster member reports its cluster id at /v1/cluster")?;
        Ok(match self.agreement.propose("lock-cluster", cluster).await? {
            Proposal::Accepted => Verdict::Admitted,
            Proposal::Refused => Verdict::Refused(OTHER_CLUSTER),
        })
    }

    async fn fetch_cluster_id(&mut self) -> Option<i32> {
        let mut requests = Vec::new();
        for (at, url) in self.urls.iter().enumerate() {
            let mut request = self.http.get(format!("{url}/v1/cluster"));
            if let Some(token) = &self.token {
                request = request.bearer_auth(token);
            }
            requests.push(async move { Some((at, cluster_of(request).await?)) });
        }
        let (at, cluster) = first_response(requests).await?;
        self.urls.rotate_left(at);
        Some(cluster)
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
            Ok(None) => return None,
            Ok(Some(None)) | Err(_) => {}
        }
    }
}

async fn cluster_of(request: reqwest::RequestBuilder) -> Option<i32> {
    let status: Value = request.send().await.ok()?.json().await.ok()?;
    let digits = status["cluster_id"].as_str()?.replace('-', "");
    Some(u128::from_str_radix(&digits, 16).ok()? as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn hedging_skips_a_frozen_member_and_accepts_a_late_response() {
        let after = async |seconds, response| {
            sleep(Duration::from_secs(seconds)).await;
            response
        };
        let requests = vec![after(60, Some("frozen")), after(4, Some("far")), after(0, None)];
        assert_eq!(first_response(requests).await, Some("far"));
        assert_eq!(first_response(vec![after(0, None), after(4, None)]).await, None);
    }
}
