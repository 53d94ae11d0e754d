//! Latency scenarios: three nodes that are far apart or have slow disks, measured when idle, under load and
//! during failover.

use std::time::Duration;

use lock_core::Command;
use lock_node::Batching;
use openraft::AsyncRuntime;

use super::{POLL_INTERVAL, open_session, start_nodes_at};
use crate::cluster::Member;
use crate::runtime::{JoinHandle, Scope, SimRt, true_ns};
use crate::site::{Endpoint, Site, client_endpoint};

const NODES: u64 = 3;
const NODE_PAIRS: [(Endpoint, Endpoint); 3] = [(1, 2), (1, 3), (2, 3)];
const IDLE_TIME: Duration = Duration::from_secs(5);
/// The load: 200 commands within one second.
const LOAD_COMMANDS: usize = 200;
const LOAD_INTERVAL: Duration = Duration::from_millis(5);
/// A message size limit that lets heartbeats through, but no log entries.
const SIZE_LIMIT_BYTES: usize = 20;

/// How the leader is lost.
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    /// It is killed.
    Crash,
    /// It transfers leadership, then stops.
    Stop,
    /// It still sends, but receives nothing.
    Deaf,
    /// Its round trip to both others rises to this time.
    Far(Duration),
    /// Its heartbeats pass, but its entries are too large.
    LargeMessages,
    /// A firewall forgets all connections between the nodes. The leader may stay.
    Connections,
}

/// The latencies measured by [`distance()`]. A latency is `None` if too few commands were committed.
#[derive(Debug)]
pub struct Distance {
    /// A command's latency after five idle seconds.
    pub idle: Option<Duration>,
    /// The median latency at 200 commands per second.
    pub busy: Option<Duration>,
    /// Whether an election started before the fault was injected.
    pub had_election: bool,
    /// From the loss of the leader to the next commit.
    pub failover: Option<Duration>,
}

/// Runs the scenario with each node's round-trip time and flush latency, in milliseconds. Between two nodes,
/// the longer round trip applies.
pub fn distance(seed: u64, round_trips_ms: [u64; 3], flushes_ms: [u64; 3], loss: Loss) -> Distance {
    let round_trip_of = |id: u64| Duration::from_millis(round_trips_ms[id as usize - 1]);
    let site = Site {
        round_trips: NODE_PAIRS.map(|(a, b)| ((a, b), round_trip_of(a).max(round_trip_of(b)))).into(),
        flushes: (1..).zip(flushes_ms.map(Duration::from_millis)).collect(),
    };

    SimRt::with_seed(seed).block_on(async {
        let (mut world, leader) = start_nodes_at(site, seed, NODES).await;

        let first_term = leader.service().status().term;
        SimRt::sleep(IDLE_TIME).await;
        let idle = spawn_timed_command(&leader).await.expect("no panic");
        let busy = median_latency_under_load(&leader).await;
        let had_election = world.statuses().iter().any(|status| status.term > first_term);

        // Inject the fault, and measure the failover.
        let id = leader.id();
        let lost_at = world.elapsed();
        match loss {
            Loss::Crash => world.crash(id).await,
            Loss::Stop => {
                let scope = leader.scope().clone();
                Scope::spawn(Some(scope), async move { leader.hand_over().await }).await.expect("no panic");
                world.crash(id).await;
            }
            Loss::Deaf => {
                for other in world.node_ids() {
                    world.network.cut(other, id);
                }
            }
            Loss::LargeMessages => {
                for other in world.node_ids() {
                    world.network.limit_size(id, other, SIZE_LIMIT_BYTES);
                }
            }
            Loss::Connections => {
                for (one, other) in NODE_PAIRS {
                    world.network.forget(one, other);
                }
            }
            Loss::Far(round_trip) => {
                for other in world.node_ids() {
                    world.network.set_round_trip(other, id, round_trip);
                }
                // Wait, because the old leader can still accept commands for this long.
                SimRt::sleep(Duration::from_secs(1)).await;
            }
        }
        let failover = world.next_commit().await.map(|_| world.elapsed() - lost_at);
        Distance { idle, busy, had_election, failover }
    })
}

/// Kills both followers before they respond to a new leader. Returns how long it keeps reporting itself as
/// the leader, and thus as ready; `None` if it still does after 15 seconds.
pub fn leader_without_responses(seed: u64) -> Option<Duration> {
    // With a round trip of many poll intervals, the new leader is noticed before any follower responds.
    let round_trips = NODE_PAIRS.map(|pair| (pair, 10 * POLL_INTERVAL)).into();
    SimRt::with_seed(seed).block_on(async {
        let (mut world, leader) = start_nodes_at(Site { round_trips, ..Site::default() }, seed, NODES).await;
        for follower in (1..=NODES).filter(|id| *id != leader.id()) {
            world.crash(follower).await;
        }

        let crashed_at = world.elapsed();
        while leader.service().status().leader.is_some() {
            if world.elapsed() - crashed_at > Duration::from_secs(15) {
                return None;
            }
            SimRt::sleep(POLL_INTERVAL).await;
        }
        Some(world.elapsed() - crashed_at)
    })
}

/// Partitions the leader, and then gives the other nodes each of these round trips in turn. At each, three
/// clients open a session, one after the other. Returns how many of them stayed alive for three TTLs.
pub fn surviving_sessions<const N: usize>(seed: u64, ttl: Duration, round_trips_ms: [u64; N]) -> [u32; N] {
    SimRt::with_seed(seed).block_on(async {
        // In one rack, the simulation may use single requests, which time out at these round trips.
        let round_trips = NODE_PAIRS.map(|pair| (pair, Duration::from_millis(1))).into();
        let (world, leader) = start_nodes_at(Site { round_trips, ..Site::default() }, seed, NODES).await;
        let others: Vec<_> = world.node_ids().filter(|id| *id != leader.id()).collect();
        // The others can elect a leader only after they have received the membership.
        SimRt::sleep(IDLE_TIME).await;
        world.network.partition(&[leader.id()], &others);

        let mut clients = (1..).map(client_endpoint);
        let mut survivors = [0; N];
        for (round_trip_ms, survivors) in round_trips_ms.into_iter().zip(&mut survivors) {
            world.network.set_round_trip(others[0], others[1], Duration::from_millis(round_trip_ms));
            // Let an election finish.
            SimRt::sleep(IDLE_TIME).await;
            for client in clients.by_ref().take(3) {
                let session = open_session(&world, client, ttl).await;
                let _ = SimRt::timeout(3 * ttl, session.clone().keep_alive()).await;
                *survivors += u32::from(session.is_relied_on());
            }
        }
        survivors
    })
}

/// Failed commands count as the slowest, so this returns `None` unless more than half succeed.
async fn median_latency_under_load(leader: &Member) -> Option<Duration> {
    let mut commands = Vec::new();
    for _ in 0..LOAD_COMMANDS {
        commands.push(spawn_timed_command(leader));
        SimRt::sleep(LOAD_INTERVAL).await;
    }
    let mut latencies = Vec::new();
    for command in commands {
        latencies.extend(command.await.expect("no panic"));
    }
    latencies.sort();
    latencies.get(LOAD_COMMANDS / 2).copied()
}

/// Proposes a command that needs no session. The task returns its latency, or `None` if it failed.
fn spawn_timed_command(leader: &Member) -> JoinHandle<Option<Duration>> {
    let service = leader.service().clone();
    let sent_at_ns = true_ns();
    Scope::spawn(Some(leader.scope().clone()), async move {
        service.propose(Batching::AtOnce, Command::Expire).await.ok()?;
        Some(Duration::from_nanos(true_ns() - sent_at_ns))
    })
}
