//! Injects random faults.
//!
//! Each seed uses a random subset of the fault kinds (swarm testing). A run in which everything fails all the
//! time tests less than one that, for example, only pauses leaders and slows disks. Half of the node faults
//! target the leader.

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

/// The time between two faults.
const PAUSE_MS: std::ops::Range<u64> = 50..1_200;
/// Message size limits that let a heartbeat through, but at most a few commands.
const SIZE_LIMIT_BYTES: std::ops::Range<usize> = 24..160;
/// Even a healthy network drops, duplicates and delays a few messages.
const HEALTHY_RATES: FaultRates = FaultRates { lost: 5, duplicated: 5, slow: 5 };

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Fault {
    /// A node crashes and loses writes that were not flushed.
    Crash,
    /// All nodes crash at the same time.
    PowerCut,
    /// A node with a slow disk crashes during a flush.
    CrashInFlush,
    /// A node stops, and continues later as if nothing had happened.
    Pause,
    /// A node is disconnected from all others and from the clients.
    Isolate,
    /// The nodes are separated into two parts.
    Split,
    /// One direction of the connection between two nodes fails.
    CutOneWay,
    /// A node receives no messages, or sends none.
    CutHalf,
    /// The connection between a client and a node fails.
    CutClient,
    /// Many messages are lost, repeated or late.
    BadWeather,
    SlowDisk,
    /// A node takes a snapshot now.
    Snapshot,
    /// A client is killed and replaced.
    CrashClient,
    PauseClient,
    /// An administrator breaks a lock.
    Break,
    /// The leader hands over to another node.
    HandOver,
    /// A member is removed or added.
    ChangeMembers,
    /// A firewall forgets the open connections of a node, and passes new ones.
    ForgetConnections,
    /// The messages between a node and the others are lost if they are large. Heartbeats and votes pass.
    LoseLargeMessages,
}

/// Injects faults until `end`, and leaves them unrepaired. Fails if a healthy majority makes no progress.
pub(crate) async fn inject(world: &mut World, seed: u64, mut end: Duration) -> Result<(), String> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let kinds: Vec<Fault> =
        Fault::value_variants().iter().copied().filter(|_| rng.random_range(0..100) < 55).collect();
    world.trace.record_text(format!("faults of this seed: {kinds:?}"));
    while world.elapsed() < end {
        SimRt::sleep(Duration::from_millis(rng.random_range(PAUSE_MS))).await;
        // Heal some faults along the way, or the cluster would soon stop working entirely.
        if rng.random_range(0..100) < 45 {
            repair_something(world, &mut rng).await;
        } else if let Some(fault) = kinds.choose(&mut rng) {
            inject_one(world, *fault, &mut rng).await;
        }
        // Check liveness only occasionally, because faults must also strike during elections.
        if rng.random_range(0..100) < 15 {
            let began = world.elapsed();
            world.check_progress().await?;
            end += world.elapsed() - began;
        }
    }
    world.check_progress().await
}

async fn repair_something(world: &mut World, rng: &mut SmallRng) {
    match rng.random_range(0..5) {
        0 | 1 => {
            if let Some(id) = world.dead().choose(rng) {
                world.start(*id).await;
            }
        }
        2 => {
            world.trace.record_text("all connections are repaired");
            world.network.connect_all();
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
    let leader = world.leader().filter(|_| rng.random_bool(0.5)).map(|leader| leader.id());
    let node = leader.unwrap_or_else(|| rng.random_range(1..=world.nodes()));
    let other = rng.random_range(1..=world.nodes());
    let client = *world.clients().choose(rng).expect("there are clients");
    world.trace.record_text(format!("fault: {fault:?} at n{node}"));
    match fault {
        Fault::Crash => world.crash(node).await,
        Fault::PowerCut => {
            for id in 1..=world.nodes() {
                world.crash(id).await;
            }
            SimRt::sleep(Duration::from_millis(rng.random_range(50..1_000))).await;
            for id in 1..=world.nodes() {
                world.start(id).await;
            }
        }
        Fault::CrashInFlush => {
            world.disk(node).set_slow(true);
            SimRt::sleep(Duration::from_millis(rng.random_range(50..700))).await;
            world.crash(node).await;
            world.disk(node).set_slow(false);
        }
        Fault::Pause => world.pause(node),
        Fault::Isolate => {
            let others: Vec<Endpoint> = world.ids().chain(world.clients()).collect();
            world.network.partition(&[node], &others);
        }
        Fault::Split => {
            let (far, near): (Vec<Endpoint>, Vec<Endpoint>) = world.ids().partition(|_| rng.random_bool(0.5));
            world.network.partition(&near, &far);
        }
        Fault::CutOneWay => world.network.cut(node, other),
        Fault::CutHalf => {
            let receives = rng.random_bool(0.5);
            for other in 1..=world.nodes() {
                let (from, to) = if receives { (node, other) } else { (other, node) };
                world.network.cut(from, to);
            }
        }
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
        Fault::Snapshot => {
            if let Some(member) = world.network.member(node) {
                let raft = member.raft();
                let snapshot = async move { drop(raft.trigger().snapshot().await) };
                drop(Scope::spawn(Some(member.scope().clone()), snapshot));
            }
        }
        Fault::CrashClient => world.replace_client(client),
        Fault::PauseClient => world.pause_client(client),
        Fault::Break => world.break_some_lock(rng),
        Fault::HandOver => {
            // Never transfer to the leader itself: a single node would wait forever for its own election.
            if let Some(leader) = world.leader().filter(|leader| leader.id() != other) {
                let raft = leader.raft();
                let hand_over = async move { drop(raft.trigger().transfer_leader(other).await) };
                drop(Scope::spawn(Some(leader.scope().clone()), hand_over));
            }
        }
        Fault::ChangeMembers => world.change_members(rng),
        Fault::ForgetConnections => {
            for other in world.ids().chain(world.clients()) {
                if rng.random_bool(0.7) {
                    world.network.forget(node, other);
                }
            }
        }
        Fault::LoseLargeMessages => {
            let bytes = rng.random_range(SIZE_LIMIT_BYTES);
            for other in world.ids() {
                world.network.limit_size(node, other, bytes);
            }
        }
    }
}
