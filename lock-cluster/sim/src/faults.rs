//! Injects random faults into the simulated cluster, and repairs some of them along the way.
//!
//! Each seed uses a random subset of the fault kinds (swarm testing). A run in which everything fails all the
//! time tests less than one that, for example, only pauses leaders and slows disks. A node fault targets
//! the leader half of the time, and a random node otherwise.

use std::time::Duration;

use clap::ValueEnum;
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use crate::network::FaultRates;
use crate::runtime::{Scope, SimRt};
use crate::site::Endpoint;
use crate::world::World;

/// The time between two steps, each of which injects or repairs a fault.
const STEP_INTERVAL_MS: std::ops::Range<u64> = 50..1_200;
/// The chance that a run uses a given kind of fault.
const FAULT_ENABLED_PERCENT: u32 = 55;
/// The chance that a step repairs a fault. Without repairs, the cluster would soon stop working entirely.
const REPAIR_PERCENT: u32 = 45;
/// The chance of a liveness check after a step. It is low, because faults must also strike during elections.
const PROGRESS_CHECK_PERCENT: u32 = 15;
/// Message size limits that let a heartbeat through, but at most a few commands.
const SIZE_LIMIT_BYTES: std::ops::Range<usize> = 24..160;
/// Even a healthy network drops, duplicates and delays a few messages.
const HEALTHY_RATES: FaultRates = FaultRates { lost: 5, duplicated: 5, slow: 5 };

/// The kinds of fault. `ValueEnum` is derived only to list them. Their order affects every seed's run, and
/// their names are hashed into the trace.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Fault {
    /// A node crashes and loses writes that were not flushed.
    Crash,
    /// All nodes crash at the same time.
    PowerCut,
    /// A node with a slow disk crashes during a flush.
    CrashInFlush,
    /// A node freezes, and continues later as if nothing had happened.
    Pause,
    /// A node is disconnected from all others and from the clients.
    Isolate,
    /// The nodes are separated into two parts.
    Split,
    /// One direction of the connection between two nodes fails.
    CutOneWay,
    /// A node's links to all other nodes fail in one direction.
    CutHalf,
    /// The connection between a client and a node fails.
    CutClient,
    /// Many messages are lost, repeated or late.
    BadWeather,
    /// A node's flushes take hundreds of milliseconds.
    SlowDisk,
    /// A node takes a snapshot now.
    Snapshot,
    /// A client is killed and replaced.
    CrashClient,
    /// A client freezes, possibly for longer than its session lives.
    PauseClient,
    /// An administrator reads a lock, and may break it.
    Break,
    /// The leader hands over to another node.
    HandOver,
    /// A member is removed or added.
    ChangeMembers,
    /// A firewall drops the traffic on a random subset of a node's open connections, but allows new ones.
    ForgetConnections,
    /// Large messages between a node and its peers are lost. Heartbeats and votes pass.
    LoseLargeMessages,
}

/// Injects and repairs faults until `end`, when some may still be active. Fails if a healthy majority makes
/// no progress.
pub(crate) async fn inject(world: &mut World, seed: u64, mut end: Duration) -> Result<(), String> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let enabled_faults: Vec<Fault> =
        Fault::value_variants().iter().copied().filter(|_| chance(&mut rng, FAULT_ENABLED_PERCENT)).collect();
    world.trace.record_text(format!("faults of this seed: {enabled_faults:?}"));

    while world.elapsed() < end {
        SimRt::sleep(Duration::from_millis(rng.random_range(STEP_INTERVAL_MS))).await;
        if chance(&mut rng, REPAIR_PERCENT) {
            repair_something(world, &mut rng).await;
        } else if let Some(fault) = enabled_faults.choose(&mut rng) {
            inject_one(world, *fault, &mut rng).await;
        }

        if chance(&mut rng, PROGRESS_CHECK_PERCENT) {
            let check_started_at = world.elapsed();
            world.check_progress().await?;
            // The check does not count towards the time for faults.
            end += world.elapsed() - check_started_at;
        }
    }
    world.check_progress().await
}

/// Makes one random repair. Restarting a crashed node is twice as likely as each of the others.
async fn repair_something(world: &mut World, rng: &mut SmallRng) {
    match rng.random_range(0..5) {
        0 | 1 => {
            if let Some(id) = world.crashed_nodes().choose(rng) {
                world.start(*id).await;
            }
        }
        2 => {
            world.trace.record_text("all connections are repaired");
            world.network.heal_paths();
        }
        3 => {
            world.trace.record_text("the network and the disks are good");
            world.network.set_fault_rates(HEALTHY_RATES);
            world.repair_disks();
        }
        _ => world.resume_all(),
    }
}

async fn inject_one(world: &mut World, fault: Fault, rng: &mut SmallRng) {
    // Draw all possible targets. Each fault uses those that it needs.
    let leader = world.leader().filter(|_| rng.random_bool(0.5)).map(|leader| leader.id());
    let node = leader.unwrap_or_else(|| rng.random_range(1..=world.node_count()));
    let other = rng.random_range(1..=world.node_count());
    let client = *world.clients().choose(rng).expect("there are clients");
    world.trace.record_text(format!("fault: {fault:?} at n{node}"));

    match fault {
        Fault::Crash => world.crash(node).await,
        Fault::PowerCut => cut_power(world, rng).await,
        Fault::CrashInFlush => crash_in_flush(world, node, rng).await,
        Fault::Pause => world.pause(node),
        Fault::Isolate => {
            let others: Vec<Endpoint> = world.node_ids().chain(world.clients()).collect();
            world.network.partition(&[node], &others);
        }
        Fault::Split => {
            let (others, group): (Vec<Endpoint>, Vec<Endpoint>) =
                world.node_ids().partition(|_| rng.random_bool(0.5));
            world.network.partition(&group, &others);
        }
        Fault::CutOneWay => world.network.cut(node, other),
        Fault::CutHalf => cut_inbound_or_outbound(world, node, rng),
        Fault::CutClient => {
            world.network.cut(node, client);
            if rng.random_bool(0.5) {
                world.network.cut(client, node);
            }
        }
        Fault::BadWeather => {
            world.network.set_fault_rates(FaultRates {
                lost: rng.random_range(0..150),
                duplicated: rng.random_range(0..100),
                slow: rng.random_range(0..200),
            });
        }
        Fault::SlowDisk => world.disk(node).set_slow(true),
        Fault::Snapshot => trigger_snapshot(world, node),
        Fault::CrashClient => world.replace_client(client),
        Fault::PauseClient => world.pause_client(client),
        Fault::Break => world.read_and_maybe_break_lock(rng),
        Fault::HandOver => transfer_leadership(world, other),
        Fault::ChangeMembers => world.change_members(rng),
        Fault::ForgetConnections => forget_some_connections(world, node, rng),
        Fault::LoseLargeMessages => {
            let bytes = rng.random_range(SIZE_LIMIT_BYTES);
            for other in world.node_ids() {
                world.network.limit_size(node, other, bytes);
            }
        }
    }
}

/// Crashes all nodes, and restarts them within a second.
async fn cut_power(world: &mut World, rng: &mut SmallRng) {
    for id in 1..=world.node_count() {
        world.crash(id).await;
    }
    SimRt::sleep(Duration::from_millis(rng.random_range(50..1_000))).await;
    for id in 1..=world.node_count() {
        world.start(id).await;
    }
}

/// Slows a node's disk so that unflushed writes pile up, and then crashes the node.
async fn crash_in_flush(world: &mut World, node: Endpoint, rng: &mut SmallRng) {
    world.disk(node).set_slow(true);
    SimRt::sleep(Duration::from_millis(rng.random_range(50..700))).await;
    world.crash(node).await;
    world.disk(node).set_slow(false);
}

fn cut_inbound_or_outbound(world: &World, node: Endpoint, rng: &mut SmallRng) {
    let cuts_outbound = rng.random_bool(0.5);
    for other in 1..=world.node_count() {
        let (from, to) = if cuts_outbound { (node, other) } else { (other, node) };
        world.network.cut(from, to);
    }
}

fn forget_some_connections(world: &World, node: Endpoint, rng: &mut SmallRng) {
    for other in world.node_ids().chain(world.clients()) {
        if rng.random_bool(0.7) {
            world.network.forget(node, other);
        }
    }
}

fn trigger_snapshot(world: &World, node: Endpoint) {
    let Some(member) = world.network.member(node) else { return };
    let raft = member.raft();
    let snapshot = async move { drop(raft.trigger().snapshot().await) };
    drop(Scope::spawn(Some(member.scope().clone()), snapshot));
}

fn transfer_leadership(world: &World, successor: Endpoint) {
    // Never transfer to the leader itself: a single node would wait forever for its own election.
    let Some(leader) = world.leader().filter(|leader| leader.id() != successor) else { return };
    let raft = leader.raft();
    let transfer = async move { drop(raft.trigger().transfer_leader(successor).await) };
    drop(Scope::spawn(Some(leader.scope().clone()), transfer));
}

fn chance(rng: &mut SmallRng, percent: u32) -> bool {
    rng.random_range(0..100) < percent
}
