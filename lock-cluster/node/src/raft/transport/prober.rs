//! Probes each peer once a second: measures the round trip, and keeps spare connections open.
//!
//! Followers exchange no Raft messages until the leader fails. A candidate then needs connections for votes,
//! heartbeats and entries at once, so every member opens them in advance. The probe also detects connections
//! that the network has silently dropped.

use std::collections::BTreeMap;
use std::io;
use std::pin::pin;
use std::time::Duration;

use futures::future::{join, join_all};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::connection_pool::{Peer, PeerNetwork};
use super::errors::silent_for;
use super::handshake::Purpose;
use super::limits::{MEASURE_EVERY, SPARES};
use crate::cluster_log::log_cluster;
use crate::latency_monitor::{LatencyChange, LatencyMonitor};
use crate::raft::consensus::Consensus;
use crate::raft::types::PeerNode;
use crate::runtime::Tokio;
use crate::timing::advice;

/// How often the list of members is read.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// A peer that has not responded for this long is logged as unreachable.
const PROBE_OVERDUE: Duration = Duration::from_secs(2);
/// A single slow response is normal on a busy machine, and is not reported.
const SLOW_IN_A_ROW: u32 = 3;

/// Runs one task for each other member in the log, until it is dropped.
pub(crate) async fn probe_peers(network: PeerNetwork, consensus: Consensus<Tokio>) {
    let mut tasks: BTreeMap<u64, (PeerNode, AbortOnDropHandle<()>)> = BTreeMap::new();
    loop {
        let members = consensus.other_members();
        tasks.retain(|id, (node, _)| {
            let stays = members.get(id) == Some(node);
            if !stays {
                network.peer(*id, node).close_spares();
                consensus.set_round_trip(*id, None);
            }
            stays
        });
        for (id, node) in members {
            tasks.entry(id).or_insert_with(|| {
                let task = tokio::spawn(stay_connected(network.peer(id, &node), consensus.clone()));
                (node, AbortOnDropHandle::new(task))
            });
        }
        sleep(CHECK_EVERY).await;
    }
}

async fn stay_connected(peer: Peer, consensus: Consensus<Tokio>) {
    let mut latency = LatencyMonitor::new(peer.network.timing.slow_round_trip(), SLOW_IN_A_ROW);
    let mut last_round_trip = Duration::ZERO;
    loop {
        // Allowing for the last round trip keeps a slow peer from being reported at every probe.
        let overdue = peer.network.timing.scale(PROBE_OVERDUE).max(2 * last_round_trip);
        let ((), round_trip) = join(open_spares(&peer), probe(&peer, overdue)).await;
        consensus.set_round_trip(peer.id, round_trip.as_ref().ok().copied());
        match round_trip {
            Ok(round_trip) => {
                last_round_trip = round_trip;
                report(&peer, round_trip, &mut latency);
                peer.send_pings();
            }
            Err(error) => {
                peer.close_spares();
                peer.report(&error);
            }
        }
        sleep(MEASURE_EVERY).await;
    }
}

/// Returns the round trip. Reports an overdue response, but keeps waiting in order to measure it.
async fn probe(peer: &Peer, overdue: Duration) -> io::Result<Duration> {
    let mut call = pin!(peer.status(None));
    let reply = match timeout(overdue, &mut call).await {
        Ok(reply) => reply,
        Err(_elapsed) => {
            peer.report(&silent_for(overdue));
            call.await
        }
    };
    Ok(reply?.round_trip)
}

async fn open_spares(peer: &Peer) {
    let missing = |purpose| (peer.count_spares(purpose)..SPARES).map(move |_| purpose);
    let purposes: Vec<Purpose> = missing(Purpose::Rpc).chain(missing(Purpose::Append)).collect();
    let opened = join_all(purposes.into_iter().map(|purpose| peer.open(purpose))).await;
    for connection in opened.into_iter().flatten() {
        peer.keep(connection);
    }
}

fn report(peer: &Peer, round_trip: Duration, latency: &mut LatencyMonitor) {
    let me = peer.network.identity.peer_id().member;
    let id = peer.id;
    if peer.network.peers.outages.note_response(id) {
        log_cluster!(RECOVERY, me, peer.id = id, "member {id} is reachable again");
    }
    let timing = peer.network.timing;
    let ms = round_trip.as_millis();
    match latency.observe(round_trip) {
        Some(LatencyChange::Slower) => log_cluster!(
            WARN,
            me,
            "member {id} responds slowly: a round trip took {ms} ms, and at most {} ms are expected. The \
             cluster may fail to grant locks. {}",
            timing.max_round_trip().as_millis(),
            advice(round_trip)
        ),
        Some(LatencyChange::Recovered) => {
            log_cluster!(RECOVERY, me, "member {id} responds in time again: a round trip took {ms} ms")
        }
        None => {}
    }
}
