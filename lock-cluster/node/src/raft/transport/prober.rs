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
use super::errors::no_response;
use super::handshake::Purpose;
use super::limits::{MEASURE_EVERY, SPARES};
use crate::cluster_log::log_cluster;
use crate::latency_monitor::{LatencyChange, LatencyMonitor};
use crate::raft::consensus::Consensus;
use crate::raft::types::PeerNode;
use crate::runtime::Tokio;
use crate::timing::advice;

const MEMBERSHIP_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A peer that has not responded for this long is logged as unreachable.
const PROBE_OVERDUE: Duration = Duration::from_secs(2);
/// A peer is reported after this many slow responses in a row. A single one is normal on a busy machine.
const SLOW_IN_A_ROW: u32 = 3;

/// The task that probes one peer. Dropping it stops the task.
struct ProbeTask {
    /// The peer's record when the task started.
    node: PeerNode,
    _handle: AbortOnDropHandle<()>,
}

/// Runs one task for each other member in the log, until it is dropped.
pub(crate) async fn probe_peers(network: PeerNetwork, consensus: Consensus<Tokio>) {
    let mut tasks: BTreeMap<u64, ProbeTask> = BTreeMap::new();
    loop {
        let members = consensus.other_members();

        // Stop probing the members that were removed, or whose record has changed.
        tasks.retain(|id, ProbeTask { node, .. }| {
            let is_unchanged = members.get(id) == Some(node);
            if !is_unchanged {
                network.peer(*id, node).close_spares();
                consensus.set_round_trip(*id, None);
                // A member that was removed and added again since the last poll has no disk id yet.
                if members.get(id).is_none_or(|member| member.disk.is_none()) {
                    network.peers.outages.forget(*id);
                }
            }
            is_unchanged
        });

        for (id, node) in members {
            tasks.entry(id).or_insert_with(|| {
                let task = tokio::spawn(probe_forever(network.peer(id, &node), consensus.clone()));
                ProbeTask { node, _handle: AbortOnDropHandle::new(task) }
            });
        }
        sleep(MEMBERSHIP_POLL_INTERVAL).await;
    }
}

/// Probes one peer, and replaces its spare connections, until the task is aborted.
async fn probe_forever(peer: Peer, consensus: Consensus<Tokio>) {
    let mut latency = LatencyMonitor::new(peer.network.timing.slow_round_trip(), SLOW_IN_A_ROW);
    let mut last_round_trip = Duration::ZERO;
    loop {
        // Allowing for the last round trip keeps a slow peer from being reported at every probe.
        let overdue_after = peer.network.timing.scale(PROBE_OVERDUE).max(2 * last_round_trip);
        let ((), round_trip) = join(open_spares(&peer), probe(&peer, overdue_after)).await;
        consensus.set_round_trip(peer.id, round_trip.as_ref().ok().copied());

        match round_trip {
            Ok(round_trip) => {
                last_round_trip = round_trip;
                log_changes(&peer, round_trip, &mut latency);
                peer.send_pings();
            }
            Err(error) => {
                peer.close_spares();
                peer.log_unreachable(&error);
            }
        }
        sleep(MEASURE_EVERY).await;
    }
}

/// Returns the round trip. Reports an overdue response, but keeps waiting in order to measure it.
async fn probe(peer: &Peer, overdue_after: Duration) -> io::Result<Duration> {
    let was_partitioned = peer.is_partitioned();
    let mut call = pin!(peer.status(None));
    let reply = match timeout(overdue_after, &mut call).await {
        Ok(reply) => reply,
        // An injected partition has delayed the call, and is over.
        Err(_elapsed) if was_partitioned && !peer.is_partitioned() => call.await,
        Err(_elapsed) => {
            peer.log_unreachable(&no_response(overdue_after));
            call.await
        }
    };
    Ok(reply?.round_trip)
}

/// Opens the missing spare connections concurrently. Failures are ignored.
async fn open_spares(peer: &Peer) {
    let mut attempts = Vec::new();
    for purpose in [Purpose::Rpc, Purpose::Append] {
        for _ in peer.count_spares(purpose)..SPARES {
            attempts.push(peer.open(purpose));
        }
    }
    let results = join_all(attempts).await;
    for connection in results.into_iter().flatten() {
        peer.keep(connection);
    }
}

/// After a response, logs whether the peer has become reachable, slow or fast again.
fn log_changes(peer: &Peer, round_trip: Duration, latency: &mut LatencyMonitor) {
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
