//! Load generation: measures lock throughput, latency and failover time.
//!
//! In a *closed* workload, each client begins a cycle when its last one has ended. In an *open* workload,
//! cycles begin at random times, however slow the cluster is, like the requests of independent buyers.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use anyhow::Context as _;
use lock_client::{ClientConfig, LockClient};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep, sleep_until, timeout};

use crate::cluster::{Cluster, Kind};
use crate::etcd::EtcdClient;

/// Longer than any cycle takes, with all waiters and an election.
const CYCLE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_AFTER: Duration = Duration::from_millis(20);
/// The most clients that an open workload uses, round-robin. Each can have many cycles in flight.
const OPEN_CLIENTS: u32 = 64;
/// How many clients connect concurrently. With high latency, connecting one by one would take minutes.
const CONNECTING_MAX: usize = 32;

/// A workload, which is one row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    OwnLocks { clients: u32 },
    OneLock { clients: u32 },
    Open { per_s: u32 },
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OwnLocks { clients } => write!(f, "{clients:>4} clients, own locks"),
            Self::OneLock { clients } => write!(f, "{clients:>4} clients, one lock "),
            Self::Open { per_s } => write!(f, "{per_s:>4} begin each second "),
        }
    }
}

/// What one cluster achieved in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sample {
    pub(crate) cycles_per_s: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) elections: u64,
}

/// The start and the end of a cycle.
type Cycle = Range<Instant>;

#[derive(Clone)]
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
                Ok(client.acquire(&[name.to_owned()], CYCLE_TIMEOUT).await?.release().await?)
            }
            Self::Etcd(client) => client.cycle(name).await,
        }
    }

    /// Retries until any lock is granted. Each attempt has its own lock, so it never waits for an earlier
    /// attempt.
    async fn next_grant(&self) {
        let new_name = || format!("next/{}", rand::random::<u64>());
        match self {
            Self::LockNode(client) => {
                while client.acquire(&[new_name()], CYCLE_TIMEOUT).await.is_err() {
                    sleep(RETRY_AFTER).await;
                }
            }
            // etcd's client does not retry by itself, and a request to a killed leader fails only after
            // seconds. The attempts overlap, because a timeout for each would add to etcd's time.
            Self::Etcd(client) => {
                let mut attempts = JoinSet::new();
                let mut ticks = interval(RETRY_AFTER);
                loop {
                    tokio::select! {
                        _ = ticks.tick() => {
                            let client = client.clone();
                            let name = new_name();
                            attempts.spawn(async move { client.acquire(&name).await });
                        }
                        Some(tried) = attempts.join_next() => if matches!(tried, Ok(Ok(_))) {
                            return;
                        }
                    }
                }
            }
        }
    }

    async fn close(self) {
        if let Self::LockNode(client) = self {
            client.close().await;
        }
    }
}

/// Runs a workload for a third of `measured` as warm-up, and then for `measured`. The same `seed` gives an
/// open workload the same start times.
pub(crate) async fn run(
    cluster: &mut Cluster,
    workload: Workload,
    measured: Duration,
    seed: u64,
) -> anyhow::Result<Sample> {
    let count = match workload {
        Workload::OwnLocks { clients } | Workload::OneLock { clients } => clients,
        Workload::Open { per_s } => per_s.min(OPEN_CLIENTS),
    };
    let name = cluster.name();
    let first_term = cluster.term().await?;
    let clients = connect_all(cluster, count).await?;
    let begin = Instant::now() + measured / 3;
    let end = begin + measured;
    let cycles = match workload {
        Workload::OwnLocks { .. } => run_closed(&clients, |at| format!("own/{at}"), end).await,
        Workload::OneLock { .. } => run_closed(&clients, |_| "same".to_owned(), end).await,
        Workload::Open { per_s } => run_open(&clients, per_s, seed, end).await,
    };
    let mut cycles = cycles.with_context(|| format!("a cycle of {name} failed"))?;
    let elections = cluster.term().await?.saturating_sub(first_term);
    clients.into_iter().map(Client::close).collect::<JoinSet<()>>().join_all().await;

    // Drop the warm-up. Cycles that finish after `end` do not count for throughput, but do for latency: they
    // may be the slowest.
    cycles.retain(|cycle| cycle.end >= begin);
    anyhow::ensure!(!cycles.is_empty(), "{name} completed no cycle in {measured:?}");
    let mut took_ms: Vec<f64> =
        cycles.iter().map(|cycle| (cycle.end - cycle.start).as_secs_f64() * 1e3).collect();
    took_ms.sort_by(f64::total_cmp);
    Ok(Sample {
        cycles_per_s: cycles.iter().filter(|cycle| cycle.end < end).count() as f64 / measured.as_secs_f64(),
        p50_ms: took_ms[took_ms.len() / 2],
        p99_ms: took_ms[took_ms.len() * 99 / 100],
        elections,
    })
}

/// Returns how long a new client needs to find the leader, open a session and complete a cycle.
pub(crate) async fn first_cycle(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    connect_all(cluster, 1).await?;
    Ok(begun.elapsed())
}

/// Kills the leader and returns how long it takes until a client that had a session is granted a lock.
pub(crate) async fn failover(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    // Wait for the member that the previous failover restarted.
    cluster.leader().await?;
    let client = Client::connect(cluster.kind(), &cluster.urls()).await?;
    client.cycle("failover").await?;
    let leader = cluster.leader().await?;
    let begun = Instant::now();
    cluster.kill(leader).await?;
    timeout(CYCLE_TIMEOUT, client.next_grant())
        .await
        .context("no lock was granted after the leader was killed")?;
    let took = begun.elapsed();
    cluster.restart(leader)?;
    Ok(took)
}

/// Returns clients that have a session and a connection to the leader.
async fn connect_all(cluster: &mut Cluster, count: u32) -> anyhow::Result<Vec<Client>> {
    let kind = cluster.kind();
    let leader = cluster.leader().await?;
    let urls = match kind {
        Kind::LockNode => cluster.urls(),
        // Connect directly to the leader, which is fastest: etcd's followers would forward each request.
        Kind::Etcd => vec![cluster.urls().swap_remove(leader)],
    };
    let mut clients = Vec::new();
    for first in (0..count).step_by(CONNECTING_MAX) {
        let mut connecting = JoinSet::new();
        for at in (first..count).take(CONNECTING_MAX) {
            let urls = urls.clone();
            connecting.spawn(async move {
                let client = Client::connect(kind, &urls).await?;
                // The first cycle opens the lock client's session.
                client.cycle(&format!("own/{at}")).await?;
                anyhow::Ok(client)
            });
        }
        for client in connecting.join_all().await {
            clients.push(client.with_context(|| format!("a first cycle of {} failed", cluster.name()))?);
        }
    }
    Ok(clients)
}

async fn run_closed(
    clients: &[Client],
    lock_of: fn(usize) -> String,
    end: Instant,
) -> anyhow::Result<Vec<Cycle>> {
    let mut running = JoinSet::new();
    for (at, client) in clients.iter().cloned().enumerate() {
        running.spawn(async move {
            let name = lock_of(at);
            let mut cycles = Vec::new();
            let mut start = Instant::now();
            while start < end {
                client.cycle(&name).await?;
                let now = Instant::now();
                cycles.push(start..now);
                start = now;
            }
            anyhow::Ok(cycles)
        });
    }
    let mut cycles = Vec::new();
    while let Some(of_client) = running.join_next().await {
        cycles.extend(of_client??);
    }
    Ok(cycles)
}

async fn run_open(clients: &[Client], per_s: u32, seed: u64, end: Instant) -> anyhow::Result<Vec<Cycle>> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut running = JoinSet::new();
    let mut cycles = Vec::new();
    let mut start = Instant::now();
    for (at, client) in clients.iter().cloned().cycle().enumerate() {
        // The times between independent arrivals have an exponential distribution.
        start += Duration::from_secs_f64((1.0 - rng.random::<f64>()).ln().abs() / f64::from(per_s));
        if start >= end {
            break;
        }
        sleep_until(start).await;
        running.spawn(async move {
            timeout(CYCLE_TIMEOUT, client.cycle(&format!("open/{at}"))).await??;
            // Measure from the scheduled start, or a machine stall would hide slow cycles (coordinated
            // omission).
            anyhow::Ok(start..Instant::now())
        });
        while let Some(cycle) = running.try_join_next() {
            cycles.push(cycle??);
        }
    }
    while let Some(cycle) = running.join_next().await {
        cycles.push(cycle??);
    }
    Ok(cycles)
}
