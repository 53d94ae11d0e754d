//! [`Admission`]: lets an instance use its lock cluster only if all other instances on its database use the
//! same one.
//!
//! Two clusters would both grant the lock of an event, and the lock would protect nothing. So a task asks the
//! cluster for its id, and proposes that to the database's [`Agreement`]. It repeats this, because the
//! cluster may start later than the instance, and gets a new id if it loses its data. Decision 0031 has the
//! reasons.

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
/// The pause between two checks while a start or a request waits for the result.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// How long one member may take to name its cluster: a new connection and a request on the slowest network.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// When the next member is asked, too.
const NEXT_NODE_AFTER: Duration = Duration::from_secs(1);
/// Long enough for the other instances to notice a new cluster, and for the database to notice that a process
/// has ended.
pub(crate) const ADMITTED_WITHIN: Duration = Duration::from_secs(4);

const OTHER_SHOP: &str = "another shop is running on this database, with its own lock cluster. Both could \
    sell the same seat. Stop the other shop, or give this one its own databases: end the database URL with \
    another name, such as /second";
const OTHER_CLUSTER: &str = "another instance is running on this database, with another lock cluster. Both \
    could hold the same lock. Stop that instance, give all instances the same --lock-urls, or use another \
    database";

/// One run of a whole shop. It has its own lock cluster, also if its data folder is a copy with the id of
/// another cluster.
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
    /// No check has had an answer yet. The text says why.
    Unknown(String),
    Admitted,
    Refused(&'static str),
}

#[derive(Debug)]
pub(crate) struct Admission {
    verdict: watch::Receiver<Verdict>,
    check_now: Arc<Notify>,
    task: AbortOnDropHandle<()>,
}

impl Admission {
    /// Begins the checks, and fails if the instance is refused. A single service also starts if its cluster
    /// does not answer.
    pub(crate) async fn start(
        cluster: &ClientConfig,
        db: &Db,
        shop: Option<ShopRun>,
    ) -> anyhow::Result<Self> {
        let (report, verdict) = watch::channel(Verdict::NotChecked);
        let check_now = Arc::new(Notify::new());
        let task = tokio::spawn(Checker::new(cluster, db, shop)?.run(report, check_now.clone()));
        let admission = Self { verdict, check_now, task: AbortOnDropHandle::new(task) };
        let may_start = |verdict: &Verdict| match verdict {
            Verdict::Unknown(_) => shop.is_none(),
            verdict => *verdict == Verdict::Admitted,
        };
        if let Verdict::Refused(why) = admission.wait_for(may_start, ADMITTED_WITHIN).await {
            bail!(why);
        }
        Ok(admission)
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

    /// Leaves the database to instances with any cluster.
    pub(crate) fn end(&self) {
        self.task.abort();
    }

    /// Returns the first verdict that `is_final`, or else the last one.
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
    /// The member that has answered last is the first.
    urls: Vec<String>,
    token: Option<String>,
    /// The last 32 bits of the cluster's id, which are random. They remain while no member answers.
    cluster: Option<i32>,
    shop: Option<ShopRun>,
    agreement: Agreement,
}

impl Checker {
    fn new(cluster: &ClientConfig, db: &Db, shop: Option<ShopRun>) -> anyhow::Result<Self> {
        let urls: Vec<_> = cluster.urls.iter().filter_map(|url| http_url(url).ok()).collect();
        let mut http = service_kit::http_client_builder().connect_timeout(ANSWER_MAX).timeout(ANSWER_MAX);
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
                // A database that does not answer admits no other instance either.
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
        self.cluster = self.ask_nodes().await.or(self.cluster);
        let cluster = self.cluster.context("no lock cluster member reports its cluster id at /v1/cluster")?;
        Ok(match self.agreement.propose("lock-cluster", cluster).await? {
            Proposal::Accepted => Verdict::Admitted,
            Proposal::Refused => Verdict::Refused(OTHER_CLUSTER),
        })
    }

    async fn ask_nodes(&mut self) -> Option<i32> {
        let mut questions = Vec::new();
        for (at, url) in self.urls.iter().enumerate() {
            let mut request = self.http.get(format!("{url}/v1/cluster"));
            if let Some(token) = &self.token {
                request = request.bearer_auth(token);
            }
            questions.push(async move { Some((at, cluster_of(request).await?)) });
        }
        let (at, cluster) = first_answer(questions).await?;
        self.urls.rotate_left(at);
        Some(cluster)
    }
}

/// Begins each question when the one before has failed or is late. A late answer still counts.
async fn first_answer<T>(questions: Vec<impl Future<Output = Option<T>>>) -> Option<T> {
    let mut questions = questions.into_iter();
    let mut open = FuturesUnordered::new();
    loop {
        open.extend(questions.next());
        match timeout(NEXT_NODE_AFTER, open.next()).await {
            Ok(Some(Some(answer))) => return Some(answer),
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
    async fn a_frozen_node_is_passed_over_and_the_late_answer_of_a_far_one_counts() {
        let after = async |seconds, answer| {
            sleep(Duration::from_secs(seconds)).await;
            answer
        };
        let questions = vec![after(60, Some("frozen")), after(4, Some("far")), after(0, None)];
        assert_eq!(first_answer(questions).await, Some("far"));
        assert_eq!(first_answer(vec![after(0, None), after(4, None)]).await, None);
    }
}
