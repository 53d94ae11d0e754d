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
/// Bytes of lock names to write in order to fill these caches.
const WARM_UP_BYTES: u64 = 36 * MIB;
/// Bytes to write while a follower is frozen.
const MISSED_BY_FOLLOWER: u64 = 100 * MIB;
/// Bytes to write while a client does not read.
const MISSED_BY_CLIENT: u64 = 50 * MIB;
/// The memory growth allowed while a follower is frozen.
const GROWN_BY_FOLLOWER_MAX: u64 = 25 * MIB;
/// The growth allowed for a client. Its pipe may have 4,096 in-flight calls, each with 4 KiB of names.
const GROWN_BY_CLIENT_MAX: u64 = 40 * MIB;
const WORKERS: u64 = 32;
/// The size of the names in the largest possible acquire.
const NAMES_BYTES: u64 = (NAMES_PER_ACQUISITION_MAX * NAME_BYTES_MAX) as u64;

/// Returns the names for the largest possible acquire.
fn long_names(mark: &str) -> Vec<String> {
    let long = |number| format!("{:x<NAME_BYTES_MAX$}", format!("{mark}/{number}/"));
    (0..NAMES_PER_ACQUISITION_MAX).map(long).collect()
}

/// Acquires and releases until `bytes` of lock names have gone through the log.
async fn load(client: &LockClient, bytes: u64) {
    let left = Arc::new(AtomicI64::new(i64::try_from(bytes / NAMES_BYTES).unwrap()));
    let mut workers = JoinSet::new();
    for worker in 0..WORKERS {
        let (client, left) = (client.clone(), left.clone());
        let names = long_names(&worker.to_string());
        workers.spawn(async move {
            while left.fetch_sub(1, Ordering::Relaxed) > 0 {
                let grant = client.acquire(&names, WAIT).await.expect("granted");
                grant.release().await.expect("released");
            }
        });
    }
    while let Some(worked) = workers.join_next().await {
        worked.expect("no worker fails");
    }
}

/// Resident memory of a process.
fn resident_bytes(process: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    kib.expect("Linux reports it") * 1024
}

/// Starts three nodes and a client, and fills the nodes' caches.
async fn loaded() -> (Cluster, LockClient) {
    let cluster = Cluster::start().await;
    let client = client(&cluster, "load", TTL).await;
    load(&client, WARM_UP_BYTES).await;
    (cluster, client)
}

/// Loads the nodes, and asserts that none of those in `watched` grows by more than `grown_max`.
async fn assert_none_grows(
    cluster: &Cluster,
    client: &LockClient,
    bytes: u64,
    watched: &[usize],
    grown_max: u64,
) {
    let processes = cluster.process_ids();
    let resident = || -> Vec<u64> { watched.iter().map(|at| resident_bytes(processes[*at])).collect() };
    let before = resident();
    load(client, bytes).await;
    for ((at, before), after) in watched.iter().zip(before).zip(resident()) {
        let grown = after.saturating_sub(before);
        println!(
            "node {} grew by {:.1} MiB from {} MiB while {} MiB of names were not read",
            at + 1,
            grown as f64 / MIB as f64,
            before / MIB,
            bytes / MIB
        );
        assert!(grown <= grown_max, "node {} grew by {grown} bytes", at + 1);
    }
}

#[cfg_attr(target_os = "linux", thorough::only)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_frozen_follower_does_not_use_the_memory_of_others_and_catches_up() {
    let (cluster, client) = loaded().await;
    let leader = cluster.leader().await;
    let stopped = (leader + 1) % 3;
    cluster.freeze(stopped);
    // On a busy machine the leader may change, so both are watched.
    let others = [leader, (leader + 2) % 3];
    assert_none_grows(&cluster, &client, MISSED_BY_FOLLOWER, &others, GROWN_BY_FOLLOWER_MAX).await;

    cluster.thaw(stopped);
    let leader = cluster.leader().await;
    let applied = cluster.status(leader).await.unwrap().applied_index;
    eventually(DEADLINE, "the follower to catch up", async || {
        let status = cluster.status(stopped).await?;
        (status.applied_index >= applied).then_some(())
    })
    .await;
    client.close().await;
    cluster.until_nothing_is_left().await;
}

/// Sends requests with large responses, and reads none, until the node disconnects. Returns the bytes sent.
async fn ask_and_never_read(url: String) -> u64 {
    let addr = url.strip_prefix("http://").expect("a plain URL");
    let mut node = TcpStream::connect(addr).await.unwrap();
    let upgrade = format!(
        "GET {} HTTP/1.1\r\nhost: {addr}\r\nconnection: Upgrade\r\nupgrade: {}\r\n\r\n",
        lock_api::PATH,
        lock_api::PROTOCOL
    );
    node.write_all(upgrade.as_bytes()).await.unwrap();
    let session_id = SessionId::new(Uuid::new_v4());
    let (ttl_ms, label) = (TtlMs::new(60_000).unwrap(), Label::parse("never reads").unwrap());
    let open = Call::Open(session_id, OpenSession { ttl_ms, label, token_floor: None });
    // The same acquire id each time: it is granted once, and every call gets the same large response.
    let names = LockNames::parse(&long_names("unread")).unwrap();
    let acquire = Acquire { acquire_id: AcquireId::new(1), names, wait_ms: WaitMs::ZERO, traceparent: None };
    let acquire = Call::Acquire(session_id, acquire);
    let mut sent = 0;
    for (id, call) in (0..).zip(std::iter::once(open).chain(std::iter::repeat(acquire))) {
        let mut frame = BytesMut::new();
        put(&mut frame, &Request { id, call }, REQUEST_BYTES_MAX).unwrap();
        if node.write_all(&frame).await.is_err() {
            break;
        }
        sent += frame.len() as u64;
    }
    sent
}

#[cfg_attr(target_os = "linux", thorough::only)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn a_client_that_reads_no_answers_does_not_use_the_memory_of_a_node() {
    let (cluster, client) = loaded().await;
    let leader = cluster.leader().await;
    let asking = tokio::spawn(ask_and_never_read(cluster.url(leader)));
    assert_none_grows(&cluster, &client, MISSED_BY_CLIENT, &[leader], GROWN_BY_CLIENT_MAX).await;

    let sent = timeout(BEFORE_EXPIRY, asking).await.expect("the node closes the connection").unwrap();
    println!("the node accepted {} MiB before it closed the connection", sent / MIB);
}
