//! Memory stays bounded when a follower or a client stops reading.
//!
//! The tests first fill the log's cache and its open chunk (4 MiB each), and then write much more than those
//! hold.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use bytes::BytesMut;
use lock_api::frame::put;
use lock_api::{Acquire, Call, OpenSession, REQUEST_BYTES_MAX, Request};
use lock_client::LockClient;
use lock_core::limits::{NAME_BYTES_MAX, NAMES_PER_ACQUISITION_MAX};
use lock_core::{AcquireId, Label, LockNames, SessionId, TtlMs, WaitMs};
use testkit::{DEADLINE, eventually};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use uuid::Uuid;

use super::Cluster;
use super::raw_session::client;
use crate::cluster::{BEFORE_EXPIRY, TTL, WAIT};

const MIB: u64 = 1 << 20;
/// Bytes of lock names to write in order to fill the log's cache and its open chunk.
const WARM_UP_BYTES: u64 = 36 * MIB;
/// Bytes to write while a follower is frozen.
const FROZEN_FOLLOWER_LOAD_BYTES: u64 = 100 * MIB;
/// Bytes to write while a client does not read.
const STALLED_CLIENT_LOAD_BYTES: u64 = 50 * MIB;
/// The memory growth allowed while a follower is frozen.
const FROZEN_FOLLOWER_GROWTH_MAX: u64 = 25 * MIB;
/// The growth allowed while a client does not read. Its connection may have 4,096 in-flight calls, each with
/// 4 KiB of names.
const STALLED_CLIENT_GROWTH_MAX: u64 = 40 * MIB;
const WORKERS: u64 = 32;
/// The size of the names in the largest possible acquire.
const NAMES_BYTES: u64 = (NAMES_PER_ACQUISITION_MAX * NAME_BYTES_MAX) as u64;

/// Returns the names for the largest possible acquire.
fn long_names(prefix: &str) -> Vec<String> {
    let padded_name = |number| format!("{:x<NAME_BYTES_MAX$}", format!("{prefix}/{number}/"));
    (0..NAMES_PER_ACQUISITION_MAX).map(padded_name).collect()
}

/// Acquires and releases until `bytes` of lock names have gone through the log.
async fn generate_load(client: &LockClient, bytes: u64) {
    let acquires_left = Arc::new(AtomicI64::new(i64::try_from(bytes / NAMES_BYTES).unwrap()));
    let mut workers = JoinSet::new();
    for worker in 0..WORKERS {
        let client = client.clone();
        let acquires_left = acquires_left.clone();
        let names = long_names(&worker.to_string());
        workers.spawn(async move {
            while acquires_left.fetch_sub(1, Ordering::Relaxed) > 0 {
                let grant = client.acquire(&names, WAIT).await.expect("granted");
                grant.release().await.expect("released");
            }
        });
    }

    while let Some(result) = workers.join_next().await {
        result.expect("no worker fails");
    }
}

/// Returns the resident set size (RSS) of a process.
fn resident_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.expect("Linux reports it") * 1024
}

/// Starts three nodes and a client, and fills the nodes' caches.
async fn start_warmed_up() -> (Cluster, LockClient) {
    let cluster = Cluster::start().await;
    let client = client(&cluster, "load", TTL).await;
    generate_load(&client, WARM_UP_BYTES).await;
    (cluster, client)
}

/// Writes `bytes` of lock names, and asserts that the memory of no `watched` node grows by more than
/// `growth_max` bytes.
async fn assert_bounded_growth(
    cluster: &Cluster,
    client: &LockClient,
    bytes: u64,
    watched: &[usize],
    growth_max: u64,
) {
    let pids = cluster.process_ids();
    let measure = || -> Vec<u64> { watched.iter().map(|at| resident_bytes(pids[*at])).collect() };

    let before = measure();
    generate_load(client, bytes).await;

    for ((at, before), after) in watched.iter().zip(before).zip(measure()) {
        let growth = after.saturating_sub(before);
        println!(
            "node {} grew by {:.1} MiB from {} MiB while {} MiB of names were not read",
            at + 1,
            growth as f64 / MIB as f64,
            before / MIB,
            bytes / MIB
        );
        assert!(growth <= growth_max, "node {} grew by {growth} bytes", at + 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_frozen_follower_does_not_use_the_memory_of_others_and_catches_up() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let (cluster, client) = start_warmed_up().await;
    let leader = cluster.leader().await;
    let frozen = (leader + 1) % 3;
    cluster.freeze(frozen);

    // On a busy machine the leader may change, so both are watched.
    let others = [leader, (leader + 2) % 3];
    assert_bounded_growth(&cluster, &client, FROZEN_FOLLOWER_LOAD_BYTES, &others, FROZEN_FOLLOWER_GROWTH_MAX)
        .await;

    cluster.thaw(frozen);
    let leader = cluster.leader().await;
    let applied = cluster.status(leader).await.unwrap().applied_index;
    eventually(DEADLINE, "the follower to catch up", async || {
        let status = cluster.status(frozen).await?;
        (status.applied_index >= applied).then_some(())
    })
    .await;
    client.close().await;
    cluster.until_nothing_is_left().await;
}

/// Sends requests with large responses, and reads none, until the node disconnects. Returns the bytes sent.
async fn send_without_reading(url: String) -> u64 {
    // Upgrade a connection to the binary protocol.
    let addr = url.strip_prefix("http://").expect("a plain URL");
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let upgrade = format!(
        "GET {} HTTP/1.1\r\nhost: {addr}\r\nconnection: Upgrade\r\nupgrade: {}\r\n\r\n",
        lock_api::PATH,
        lock_api::PROTOCOL
    );
    stream.write_all(upgrade.as_bytes()).await.unwrap();

    let session_id = SessionId::new(Uuid::new_v4());
    let ttl_ms = TtlMs::new(60_000).unwrap();
    let label = Label::parse("never reads").unwrap();
    let open = Call::Open(session_id, OpenSession { ttl_ms, label, token_floor: None });

    // The same acquire id each time: it is granted once, and every call gets the same large response.
    let names = LockNames::parse(&long_names("unread")).unwrap();
    let acquire = Acquire { acquire_id: AcquireId::new(1), names, wait_ms: WaitMs::ZERO, traceparent: None };
    let acquire = Call::Acquire(session_id, acquire);

    let mut sent_bytes = 0;
    let calls = std::iter::once(open).chain(std::iter::repeat(acquire));
    for (id, call) in (0..).zip(calls) {
        let mut frame = BytesMut::new();
        put(&mut frame, &Request { id, call }, REQUEST_BYTES_MAX).unwrap();
        if stream.write_all(&frame).await.is_err() {
            break;
        }
        sent_bytes += frame.len() as u64;
    }
    sent_bytes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_client_that_reads_no_responses_does_not_use_the_memory_of_a_node() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let (cluster, client) = start_warmed_up().await;
    let leader = cluster.leader().await;
    let stalled_client = tokio::spawn(send_without_reading(cluster.url(leader)));
    assert_bounded_growth(&cluster, &client, STALLED_CLIENT_LOAD_BYTES, &[leader], STALLED_CLIENT_GROWTH_MAX)
        .await;

    let sent_bytes =
        timeout(BEFORE_EXPIRY, stalled_client).await.expect("the node closes the connection").unwrap();
    println!("the node accepted {} MiB before it closed the connection", sent_bytes / MIB);
}
