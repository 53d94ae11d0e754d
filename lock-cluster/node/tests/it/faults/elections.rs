//! Session expiry while elections happen more often than once per TTL.
//!
//! A *live* session gets keep-alives, and must survive. A *dead* one gets none, and must expire: it never
//! would if each new leader restarted its TTL.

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
/// The dead session is opened just before this election, which leaves it three TTLs to expire.
const DEAD_SESSION_ELECTION: u32 = ELECTIONS / 4;
const LIVE_SESSIONS: usize = 10;

/// The simulation has a test of the same name, which also checks exactly when the dead session ends.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn elections_every_half_ttl_end_no_live_session_and_spare_no_dead_one() {
    let cluster = Cluster::start().await;
    let mut live_holders: Vec<(LockClient, Grant)> = Vec::new();
    for number in 0..LIVE_SESSIONS {
        let client = client(&cluster, "live", TTL).await;
        let grant = client.acquire(&[format!("own/{number}")], WAIT).await.unwrap();
        live_holders.push((client, grant));
    }

    let started = Instant::now();
    let (opened_tx, opened_rx) = oneshot::channel();
    let mut opened_tx = Some(opened_tx);
    let mut last_election = started;
    let elections = async {
        for election in 1..=ELECTIONS {
            let old_leader = cluster.leader().await;
            if let Some(opened_tx) = opened_tx.take_if(|_| election == DEAD_SESSION_ELECTION) {
                let session = RawSession::open(&cluster, TTL).await;
                let _ = opened_tx.send(session.opened_at);
            }

            // Force an election by freezing the leader until it is replaced.
            last_election = Instant::now();
            cluster.freeze(old_leader);
            let new_leader = cluster.leader().await;
            assert_ne!(old_leader, new_leader);
            cluster.thaw(old_leader);

            for (_, grant) in &live_holders {
                assert!(!grant.is_lost(), "{grant:?} was lost in election {election}");
            }
            sleep_until(started + TTL / 2 * election).await;
        }
    };

    let expiry = async {
        let opened_at = opened_rx.await.expect("the dead session is opened");
        let expired_at = until_dead_session_expires(&cluster).await;
        (opened_at, expired_at)
    };
    let ((), (opened_at, expired_at)) = tokio::join!(elections, expiry);

    let lifetime = expired_at - opened_at;
    assert!(lifetime >= TTL, "the dead session ended too early: {lifetime:?}");
    assert!(expired_at < last_election, "the elections kept the dead session alive");

    let leader = cluster.leader().await;
    let term = cluster.status(leader).await.unwrap().term;
    assert!(term > u64::from(ELECTIONS), "too few elections: term {term}");
    for (_, grant) in live_holders {
        assert!(!grant.is_lost());
        grant.release().await.expect("released");
    }
}

/// Returns the time at which any node is first seen to have expired the dead session.
async fn until_dead_session_expires(cluster: &Cluster) -> Instant {
    // A node that has never reported the dead session may simply be lagging, so ignore it until it has.
    let mut saw_dead_session = BTreeSet::new();
    eventually(DEADLINE, "the dead session to be gone", async || {
        for at in 0..3 {
            let Some(status) = cluster.status(at).await else { continue };
            if status.sessions > LIVE_SESSIONS {
                saw_dead_session.insert(at);
            } else if saw_dead_session.contains(&at) {
                return Some(Instant::now());
            }
        }
        None
    })
    .await
}
