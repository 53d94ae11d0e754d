//! Load generation: measures lock throughput, latency and failover time. A *cycle* is one acquire and its
//! release.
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

/// Leaves time for a long lock queue and an election.
const CYCLE_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// The most clients that an open workload uses, round-robin. Each can have many cycles in flight.
const OPEN_CLIENTS_MAX: u32 = 64;
/// How many clients connect concurrently. With high latency, connecting one by one would take minutes.
const CONNECTING_MAX: usize = 32;

/// A workload, which is one row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// A closed workload without contention: each client has its own lock.
    OwnLocks { clients: u32 },
    /// A closed workload in which all clients contend for one lock.
    OneLock { clients: u32 },
    /// An open workload with this average arrival rate. Each cycle has its own lock.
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
    /// How much the Raft term rose.
    pub(crate) elections: u64,
}

/// The start and the end of a cycle.
type Cycle = Range<Instant>;

/// A client of either kind of cluster.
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
                let grant = client.acquire(&[name.to_owned()], CYCLE_TIMEOUT).await?;
                Ok(grant.release().await?)
            }
            Self::Etcd(client) => client.cycle(name).await,
        }
    }

    /// Retries until any lock is granted. Each attempt has its own lock, so it never waits for an earlier
    /// attempt.
    async fn acquire_any_lock(&self) {
        let new_name = || format!("next/{}", rand::random::<u64>());
        match self {
            Self::LockNode(client) => {
                while client.acquire(&[new_name()], CYCLE_TIMEOUT).await.is_err() {
                    sleep(RETRY_INTERVAL).await;
                }
            }
            // etcd's client does not retry by itself, and a request to a killed leader fails only after
            // seconds. The attempts overlap, because waiting for timeouts would inflate etcd's failover time.
            Self::Etcd(client) => {
                let mut attempts = JoinSet::new();
                let mut ticks = interval(RETRY_INTERVAL);
                loop {
                    tokio::select! {
                        _ = ticks.tick() => {
                            let client = client.clone();
                            let name = new_name();
                            attempts.spawn(async move { client.acquire(&name).await });
                        }
                        Some(result) = attempts.join_next() => if matches!(result, Ok(Ok(_))) {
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

/// Runs a workload for a third of `duration` as warm-up, and then for `duration`. The same `seed` gives an
/// open workload the same start times.
pub(crate) async fn run(
    cluster: &mut Cluster,
    workload: Workload,
    duration: Duration,
    seed: u64,
) -> anyhow::Result<Sample> {
    let client_count = match workload {
        Workload::OwnLocks { clients } | Workload::OneLock { clients } => clients,
        Workload::Open { per_s } => per_s.min(OPEN_CLIENTS_MAX),
    };
    let name = cluster.name();
    let first_term = cluster.term().await?;
    let clients = connect_all(cluster, client_count).await?;

    let warm_up_end = Instant::now() + duration / 3;
    let end = warm_up_end + duration;
    let cycles = match workload {
        Workload::OwnLocks { .. } => run_closed(&clients, |index| format!("own/{index}"), end).await,
        Workload::OneLock { .. } => run_closed(&clients, |_| "same".to_owned(), end).await,
        Workload::Open { per_s } => run_open(&clients, per_s, seed, end).await,
    };
    let cycles = cycles.with_context(|| format!("a cycle of {name} failed"))?;
    let elections = cluster.term().await?.saturating_sub(first_term);
    clients.into_iter().map(Client::close).collect::<JoinSet<()>>().join_all().await;

    summarize(cycles, warm_up_end..end, elections)
        .with_context(|| format!("{name} completed no cycle in {duration:?}"))
}

/// Calculates throughput and latency for the `measured` period. Cycles that end after it count only for
/// latency, since they may be the slowest. Returns `None` if no cycle remains once the warm-up is dropped.
fn summarize(mut cycles: Vec<Cycle>, measured: Range<Instant>, elections: u64) -> Option<Sample> {
    cycles.retain(|cycle| cycle.end >= measured.start);
    if cycles.is_empty() {
        return None;
    }

    let mut latencies_ms: Vec<f64> =
        cycles.iter().map(|cycle| (cycle.end - cycle.start).as_secs_f64() * 1e3).collect();
    latencies_ms.sort_by(f64::total_cmp);
    let finished_in_time = cycles.iter().filter(|cycle| cycle.end < measured.end).count();
    Some(Sample {
        cycles_per_s: finished_in_time as f64 / (measured.end - measured.start).as_secs_f64(),
        p50_ms: latencies_ms[latencies_ms.len() / 2],
        p99_ms: latencies_ms[latencies_ms.len() * 99 / 100],
        elections,
    })
}

/// Returns how long it takes to find the leader, connect a new client and complete its first cycle.
pub(crate) async fn first_cycle(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    let started_at = Instant::now();
    connect_all(cluster, 1).await?;
    Ok(started_at.elapsed())
}

/// Kills the leader and returns how long it takes until a client that had a session is granted a lock.
pub(crate) async fn failover(cluster: &mut Cluster) -> anyhow::Result<Duration> {
    // Wait for the member that the previous failover restarted.
    cluster.wait_for_leader().await?;
    let client = Client::connect(cluster.kind(), &cluster.urls()).await?;
    client.cycle("failover").await?;

    let leader = cluster.wait_for_leader().await?;
    let started_at = Instant::now();
    cluster.kill(leader).await?;
    timeout(CYCLE_TIMEOUT, client.acquire_any_lock())
        .await
        .context("no lock was granted after the leader was killed")?;
    let failover_time = started_at.elapsed();

    cluster.restart(leader)?;
    Ok(failover_time)
}

/// Connects `count` clients, and runs one cycle on each.
async fn connect_all(cluster: &mut Cluster, count: u32) -> anyhow::Result<Vec<Client>> {
    let kind = cluster.kind();
    let leader = cluster.wait_for_leader().await?;
    let urls = match kind {
        Kind::LockNode => cluster.urls(),
        // Connect directly to the leader, which is fastest: etcd's followers would forward each request.
        Kind::Etcd => vec![cluster.urls().swap_remove(leader)],
    };

    let mut clients = Vec::new();
    for batch_start in (0..count).step_by(CONNECTING_MAX) {
        let mut connecting = JoinSet::new();
        for index in (batch_start..count).take(CONNECTING_MAX) {
            let urls = urls.clone();
            connecting.spawn(async move {
                let client = Client::connect(kind, &urls).await?;
                // The first cycle opens the lock client's session.
                client.cycle(&format!("own/{index}")).await?;
                anyhow::Ok(client)
            });
        }
        for client in connecting.join_all().await {
            clients.push(client.with_context(|| format!("a first cycle of {} failed", cluster.name()))?);
        }
    }
    Ok(clients)
}

/// Runs cycles back to back on each client until `end`. `lock_name` maps a client's index to its lock.
async fn run_closed(
    clients: &[Client],
    lock_name: fn(usize) -> String,
    end: Instant,
) -> anyhow::Result<Vec<Cycle>> {
    let mut tasks = JoinSet::new();
    for (index, client) in clients.iter().cloned().enumerate() {
        tasks.spawn(async move {
            let name = lock_name(index);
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
    while let Some(client_cycles) = tasks.join_next().await {
        cycles.extend(client_cycles??);
    }
    Ok(cycles)
}

/// Starts cycles at random times until `end`, `per_s` per second on average, and waits for all of them.
async fn run_open(clients: &[Client], per_s: u32, seed: u64, end: Instant) -> anyhow::Result<Vec<Cycle>> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut tasks = JoinSet::new();
    let mut cycles = Vec::new();
    let mut start = Instant::now();
    for (index, client) in clients.iter().cloned().cycle().enumerate() {
        // The times between independent arrivals have an exponential distribution.
        let gap_s = (1.0 - rng.random::<f64>()).ln().abs() / f64::from(per_s);
        start += Duration::from_secs_f64(gap_s);
        if start >= end {
            break;
        }

        sleep_until(start).await;
        tasks.spawn(async move {
            timeout(CYCLE_TIMEOUT, client.cycle(&format!("open/{index}"))).await??;
            // Measure from the scheduled start, or a machine stall would hide slow cycles (coordinated
            // omission).
            anyhow::Ok(start..Instant::now())
        });
        while let Some(cycle) = tasks.try_join_next() {
            cycles.push(cycle??);
        }
    }

    while let Some(cycle) = tasks.join_next().await {
        cycles.push(cycle??);
    }
    Ok(cycles)
}
