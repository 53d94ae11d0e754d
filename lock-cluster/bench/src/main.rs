//! `lock-bench`: compares the lock cluster with etcd on the same machine and disk.
//!
//! Starts three `lock-node` processes and three `etcd` processes with default timings. The same number of
//! clients then acquires and releases locks on each cluster in turn. One acquire with its release is a
//! *cycle*. At the end the leader of each cluster is killed several times, to measure how long it takes until
//! a lock is granted again. With `--round-trip`, the members of each cluster talk through a [`relay`] that
//! delays their messages.
//!
//! To be fair to etcd, its clients use gRPC, etcd's own lock service and leases that need no keep-alive.
//! Except in the failover test, they connect directly to the leader. Ratios are calculated within a round, so
//! that background load on the machine affects both clusters alike.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a tool for developers")]

mod cluster;
mod etcd;
mod load;
mod relay;
mod report;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use service_kit::profile;

use crate::cluster::{Cluster, Kind};
use crate::load::Workload;

/// Benchmark the lock cluster against etcd: throughput, latency and failover time.
#[derive(Debug, Parser)]
#[command(
    version,
    after_help = "\
Examples:
  Build, then run the full comparison (about five minutes):
    cargo build --release -p lock-node -p lock-bench
    target/release/lock-bench
  Run one round:
    target/release/lock-bench --rounds 1 --clients 64 --failovers 0
  Measure only failover, with distant members:
    target/release/lock-bench --round-trip 150ms --rounds 0

A cycle is one acquire and its release. A ratio above 1 means that lock-node
completed more cycles per second than etcd in the same round."
)]
struct Args {
    /// Number of rounds; the table shows their medians. 0 skips the table
    #[arg(
        long,
        env = "LOCK_BENCH_ROUNDS",
        default_value_t = 5,
        value_parser = clap::value_parser!(u32).range(0..=100)
    )]
    rounds: u32,
    /// Client counts to test, comma-separated; each client uses its own lock
    #[arg(
        long,
        env = "LOCK_BENCH_CLIENTS",
        value_delimiter = ',',
        default_value = "1,64,256",
        value_parser = clap::value_parser!(u32).range(1..=4096)
    )]
    clients: Vec<u32>,
    /// Number of clients contending for one lock; 0 skips this test
    #[arg(
        long,
        env = "LOCK_BENCH_WAITERS",
        default_value_t = 64,
        value_parser = clap::value_parser!(u32).range(0..=4096)
    )]
    waiters: u32,
    /// Arrival rates to test, in cycles per second, comma-separated. Cycles start at random times, each on
    /// its own lock
    #[arg(
        long,
        env = "LOCK_BENCH_RATES",
        value_delimiter = ',',
        value_parser = clap::value_parser!(u32).range(1..=10_000)
    )]
    rates: Vec<u32>,
    /// Simulated round-trip time between members, such as 45ms; client traffic is not delayed [default: no
    /// delay]
    #[arg(
        long,
        env = "LOCK_BENCH_ROUND_TRIP",
        value_name = "TIME",
        value_parser = service_kit::args::ms(0..=2_000)
    )]
    round_trip: Option<Duration>,
    /// Leave the new clusters idle for this long, such as 10s, then time the first cycle
    #[arg(
        long,
        env = "LOCK_BENCH_IDLE",
        value_name = "TIME",
        value_parser = service_kit::args::ms(0..=600_000)
    )]
    idle: Option<Duration>,
    /// Measurement time per test and round, in milliseconds; warm-up adds a third
    #[arg(
        long = "measure-ms",
        env = "LOCK_BENCH_MEASURE_MS",
        value_name = "MS",
        default_value = "3000",
        value_parser = service_kit::args::ms(100..=1_800_000)
    )]
    measure: Duration,
    /// Number of times to kill each cluster's leader after the rounds
    #[arg(
        long,
        env = "LOCK_BENCH_FAILOVERS",
        default_value_t = 10,
        value_parser = clap::value_parser!(u32).range(0..=1000)
    )]
    failovers: u32,
    /// Path to lock-node [default: next to lock-bench]
    #[arg(long, env = "LOCK_BENCH_LOCK_NODE", value_name = "FILE")]
    lock_node: Option<PathBuf>,
    /// Path to etcd [default: search PATH, and skip etcd if not found]
    #[arg(long, env = "LOCK_BENCH_ETCD", value_name = "FILE")]
    etcd: Option<PathBuf>,
    /// Benchmark only lock-node
    #[arg(long, env = "LOCK_BENCH_NO_ETCD", value_parser = clap::builder::FalseyValueParser::new())]
    no_etcd: bool,
    /// Compare with this lock-node binary instead of etcd; reported as "baseline"
    #[arg(long, env = "LOCK_BENCH_AGAINST", value_name = "FILE")]
    against: Option<PathBuf>,
    /// Directory for both clusters' data, on the disk to test [default: the system's temporary directory]
    #[arg(long, env = "LOCK_BENCH_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    // Each client needs a socket here, and another in a server, which inherits this limit.
    rlimit::increase_nofile_limit(u64::MAX).context("raising the open file limit")?;

    // Ctrl-C drops `run`, which kills the servers and deletes their data.
    tokio::select! {
        // Install the signal handler before the first server starts, or Ctrl-C could leave servers running.
        biased;
        _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted"),
        result = run(&args) => result,
    }
}

async fn run(args: &Args) -> anyhow::Result<()> {
    let dir = match &args.data_dir {
        Some(parent) => tempfile::tempdir_in(parent),
        None => tempfile::tempdir(),
    };
    let dir = dir.context("creating the data directory")?;
    let mut clusters = start_clusters(args, dir.path()).await?;
    let node_profile = clusters[0].profile().await;
    if node_profile == "debug" || profile::NAME == "debug" {
        eprintln!("this is a debug build, so its results are not representative; build with --release");
    }

    if let Some(round_trip) = args.round_trip {
        println!("Round trip between the members: {} ms.", round_trip.as_millis());
    }
    if let Some(idle) = args.idle {
        tokio::time::sleep(idle).await;
        for cluster in &mut clusters {
            let latency_ms = load::first_cycle(cluster).await?.as_millis();
            println!("first cycle of {} after {idle:?} without clients: {latency_ms} ms", cluster.name());
        }
    }
    if args.rounds > 0 {
        run_rounds(args, &mut clusters).await?;
    }
    println!("Build profiles: lock-node {node_profile}, lock-bench {}.", profile::NAME);

    if args.failovers > 0 {
        run_failovers(args.failovers, &mut clusters).await?;
    }
    Ok(())
}

/// Kills each cluster's leader `kills` times, and prints the failover times.
async fn run_failovers(kills: u32, clusters: &mut [Cluster]) -> anyhow::Result<()> {
    for cluster in clusters {
        let mut failovers_ms = Vec::new();
        for kill in 1..=kills {
            let ms = load::failover(cluster).await?.as_secs_f64() * 1e3;
            eprintln!("kill {kill}: {:<9} {ms:>6.0} ms", cluster.name());
            failovers_ms.push(ms);
        }
        println!("{}", report::failovers(cluster.name(), &failovers_ms));
    }
    Ok(())
}

/// Starts our cluster, and then the one to compare it with, if there is one.
async fn start_clusters(args: &Args, dir: &Path) -> anyhow::Result<Vec<Cluster>> {
    let start = |name, kind, program| Cluster::start(name, kind, program, dir, args.round_trip);
    let mut clusters = vec![start("lock-node", Kind::LockNode, find_lock_node(args)?).await?];
    if let Some(baseline) = &args.against {
        clusters.push(start("baseline", Kind::LockNode, baseline.clone()).await?);
    } else if !args.no_etcd {
        match find_etcd(args) {
            Some(etcd) => clusters.push(start("etcd", Kind::Etcd, etcd).await?),
            None => eprintln!("skipped: etcd was not found in PATH (set its path with --etcd)"),
        }
    }
    Ok(clusters)
}

/// Measures each workload on each cluster, and prints the table.
async fn run_rounds(args: &Args, clusters: &mut [Cluster]) -> anyhow::Result<()> {
    let names: Vec<&str> = clusters.iter().map(Cluster::name).collect();
    let mut workloads: Vec<Workload> =
        args.clients.iter().map(|&clients| Workload::OwnLocks { clients }).collect();
    if args.waiters > 0 {
        workloads.push(Workload::OneLock { clients: args.waiters });
    }
    workloads.extend(args.rates.iter().map(|&per_s| Workload::Open { per_s }));

    // Indexed by workload, then cluster, then round.
    let mut samples = vec![vec![Vec::new(); clusters.len()]; workloads.len()];
    for round in 0..args.rounds as usize {
        // Within a round, both clusters get the same random arrival times.
        let seed = round as u64;
        for (workload, samples_by_cluster) in workloads.iter().zip(&mut samples) {
            // Alternate which cluster goes first, to avoid an ordering bias.
            for offset in 0..clusters.len() {
                let index = (round + offset) % clusters.len();
                let sample = load::run(&mut clusters[index], *workload, args.measure, seed).await?;
                eprintln!(
                    "round {}: {workload}  {:<9} {:>6.0} cycles/s",
                    round + 1,
                    names[index],
                    sample.cycles_per_s
                );
                samples_by_cluster[index].push(sample);
            }
        }
    }

    println!("{}", report::table(&names, &workloads, &samples));
    println!("{}", report::notes(&names, &workloads, &samples));
    Ok(())
}

/// Returns the path given with `--lock-node`, or else the binary next to this one.
fn find_lock_node(args: &Args) -> anyhow::Result<PathBuf> {
    let default_path = std::env::current_exe()?.with_file_name("lock-node");
    let path = args.lock_node.clone().unwrap_or(default_path);
    anyhow::ensure!(
        path.is_file(),
        "{} does not exist: run `{} -p lock-node`, or use --lock-node",
        path.display(),
        profile::cargo("build")
    );
    Ok(path)
}

/// Returns the path given with `--etcd`, or else the first `etcd` in `PATH`.
fn find_etcd(args: &Args) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let search_path = || std::env::split_paths(&path).map(|dir| dir.join("etcd")).find(|file| file.is_file());
    args.etcd.clone().or_else(search_path)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_flag_has_an_environment_variable() {
        testkit::check_flags(Args::command());
    }
}
