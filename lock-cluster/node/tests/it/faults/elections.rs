//! Session expiry while elections happen more often than once per TTL.

use std::collections::BTreeSet;
use std::time::Duration;

use lock_client::{Grant, LockClient};
use testkit::{DEADLINE, eventually};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::Cluster;
use super::raw_session::{RawSession, client};
use crate::cluster::WAIT;

const TTL: Duration = Duration::from_secs(8);
/// Two elections per TTL, for four TTLs.
const ELECTIONS: u32 = 8;
const LIVE: usize = 10;

/// The simulation has a test of the same name, which also checks exactly when the dead session ends.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn elections_every_half_ttl_end_no_live_session_and_spare_no_dead_one() {
    let cluster = Cluster::start().await;
    let mut live: Vec<(LockClient, Grant)> = Vec::new();
    for number in 0..LIVE {
        let client = client(&cluster, "live", TTL).await;
        let grant = client.acquire(&[format!("own/{number}")], WAIT).await.unwrap();
        live.push((client, grant));
    }
    let begun = Instant::now();
    let (dead, opened) = oneshot::channel();
    let mut dead = Some(dead);
    let mut last_election = begun;
    let elections = async {
        for election in 1..=ELECTIONS {
            let old = cluster.leader().await;
            if let Some(dead) = dead.take_if(|_| election == ELECTIONS / 4) {
                // Opened, and never kept alive.
                let session = RawSession::open(&cluster, TTL).await;
                let _ = dead.send(session.opened);
            }
            last_election = Instant::now();
            cluster.freeze(old);
            let new = cluster.leader().await;
            assert_ne!(old, new);
            cluster.thaw(old);
            for (_, grant) in &live {
                assert!(!grant.is_lost(), "{grant:?} was lost in election {election}");
            }
            sleep_until(begun + TTL / 2 * election).await;
        }
    };
    let dying = async { (opened.await.expect("it is opened"), gone(&cluster).await) };
    let ((), (opened, gone)) = tokio::join!(elections, dying);
    assert!(gone - opened >= TTL, "the dead session ended too early: {:?}", gone - opened);
    assert!(gone < last_election, "the elections kept the dead session alive");

    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.unwrap().term;
    assert!(term > u64::from(ELECTIONS), "too few elections: term {term}");
    for (_, grant) in live {
        assert!(!grant.is_lost());
        grant.release().await.expect("released");
    }
}

/// Returns the time at which any node is first seen to have expired the dead session.
async fn gone(cluster: &Cluster) -> Instant {
    let mut had_more = BTreeSet::new();
    eventually(DEADLINE, "the dead session to be gone", async || {
        for at in 0..3 {
            match cluster.status(at).await {
                Some(status) if status.sessions > LIVE => drop(had_more.insert(at)),
                Some(_) if had_more.contains(&at) => return Some(Instant::now()),
                _ => {}
            }
        }
        None
    })
    .await
}
