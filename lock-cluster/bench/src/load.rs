//! Clients that acquire and release locks as fast as they can, and the time that it takes to replace a killed leader.

use std::fmt;
use std::time::Duration;

use anyhow::Context as _;
use lock_client::{ClientConfig, LockClient};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::cluster::{Cluster, Kind};
use crate::etcd::EtcdClient;

/// Longer than any cycle takes, with all waiters and an election.
const CYCLE_MAX: Duration = Duration::from_secs(30);
/// etcd's client does not retry by itself: a request may have gone to the killed leader.
const ETCD_TRY: Duration = Duration::from_millis(250);

/// How many clients, and whether they want the same lock or each its own.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Point {
    pub(crate) clients: u32,
    pub(crate) same_lock: bool,
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>4} clients, {:<9}", self.clients, if self.same_lock { "one lock" } else { "own locks" })
    }
}

/// What one cluster achieved in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) cycles_per_s: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
}

enum Client {
    LockNode(LockClient),
    Etcd(EtcdClient),
}

impl Client {
    async fn connect(kind: Kind, urls: &[String]) -> anyhow::Result<Self> {
        Ok(match kind {
            Kind::LockNode => Self::LockNode(LockClient::connect(ClientConfig::new(urls)).await?),
            Kind::Etcd => Self::Etcd(EtcdClient::connect(urls).await?),
        })
    }

    async fn cycle(&self, name: &str) -> anyhow::Result<()> {
        match self {
            Self::LockNode(client) => {
                Ok(client.acquire(&[name.to_owned()], CYCLE_MAX).await?.release().await?)
            }
            Self::Etcd(client) => client.cycle(name).await,
        }
    }
}

/// Runs the clients of one point for a third of `measured` as warm-up, and then for `measured`.
pub(crate) async fn run(cluster: &mut Cluster, point: Point, measured: Duration) -> anyhow::Result<Sample> {
    let (kind, leader) = (cluster.kind(), cluster.leader().await?);
    let urls = match kind {
        Kind::LockNode => cluster.urls(),
        // The fastest way: other members of etcd forward each request to the leader.
        Kind::Etcd => vec![cluster.urls().swap_remove(leader)],
    };
    let mut clients = Vec::new();
    for at in 0..point.clients {
        let client = Client::connect(kind, &urls).await?;
        // Opens the session of a lock client.
        client.cycle(&format!("own/{at}")).await?;
        clients.push(client);
    }
    let begin = Instant::now() + measured / 3;
    let end = begin + measured;
    let mut running = JoinSet::new();
    for (at, client) in clients.into_iter().enumerate() {
        let name = if point.same_lock { "same".to_owned() } else { format!("own/{at}") };
        running.spawn(async move {
            let mut took_ms = Vec::new();
            loop {
                let started = Instant::now();
                if started >= end {
                    break;
                }
                client.cycle(&name).await?;
                if (begin..end).contains(&Instant::now()) {
                    took_ms.push(started.elapsed().as_secs_f64() * 1e3);
                }
            }
            if let Client::LockNode(client) = client {
                client.close().await;
            }
            anyhow::Ok(took_ms)
        });
    }
    sleep_until(end).await;
    let mut took_ms = Vec::new();
    while let Some(client) = running.join_next().await {
        took_ms.extend(client?.with_context(|| format!("a cycle of {kind} failed"))?);
    }
    anyhow::ensure!(!took_ms.is_empty(), "{kind} completed no cycle in {measured:?}");
    took_ms.sort_by(f64::total_cmp);
    let cycles_per_s = took_ms.len() as f64 / measured.as_secs_f64();
    Ok(Sample { cycles_per_s, p50_ms: took_ms[took_ms.len() / 2], p99_ms: took_ms[took_ms.len() * 99 / 100] })
}

/// Kills the leader and returns how long it takes until a client that had a session completes its next cycle.
pub(crate) async fn failover(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    let leader = cluster.leader().await?;
    let client = Client::connect(cluster.kind(), &cluster.urls()).await?;
    client.cycle("failover").await?;
    let try_max = if cluster.kind() == Kind::Etcd { ETCD_TRY } else { CYCLE_MAX };
    let begun = Instant::now();
    cluster.kill(leader).await?;
    let next = async {
        while !matches!(timeout(try_max, client.cycle("failover")).await, Ok(Ok(()))) {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(CYCLE_MAX, next).await.context("no lock was granted after the leader was killed")?;
    let took = begun.elapsed();
    cluster.restart(leader)?;
    Ok(took)
}
