//! Graceful leader shutdown at the moment when a follower fails.
//!
//! The leader cannot know of that failure yet, so it may choose this follower as its successor.

use std::time::Duration;

use openraft::AsyncRuntime;

use super::start_nodes;
use crate::runtime::{Scope, SimRt};

/// The follower fault to inject. The number is the follower's zero-based index.
#[derive(Debug, Clone, Copy)]
pub enum Mishap {
    /// No follower fails.
    Nothing,
    /// This follower is killed.
    Crash(usize),
    /// This follower is paused.
    Pause(usize),
    /// All followers are paused.
    PauseAll,
}

/// The result of the scenario.
#[derive(Debug)]
pub struct Stop {
    /// How long the leadership transfer delayed the shutdown.
    pub took: Duration,
    /// Whether another node is the leader when the old one exits.
    pub has_successor: bool,
}

/// Runs the scenario. Followers start no elections by themselves, so only the leadership transfer can produce
/// a new leader.
pub fn stop_leader(seed: u64, nodes: u64, mishap: Mishap) -> Stop {
    SimRt::with_seed(seed).block_on(async {
        let (mut world, _) = start_nodes(seed, nodes).await;
        // Let all followers catch up.
        SimRt::sleep(Duration::from_secs(2)).await;

        let leader = world.leader().expect("there were no faults");
        let leader_id = leader.id();
        let followers: Vec<_> = world.node_ids().filter(|other| *other != leader_id).collect();
        for &follower in &followers {
            world.network.member(follower).expect("the follower is running").stop_campaigning();
        }

        match mishap {
            Mishap::Nothing => {}
            Mishap::Crash(index) => world.crash(followers[index]).await,
            Mishap::Pause(index) => world.pause(followers[index]),
            Mishap::PauseAll => {
                for &follower in &followers {
                    world.pause(follower);
                }
            }
        }

        // Shut down gracefully: transfer leadership, then exit.
        let started_at = world.elapsed();
        let scope = leader.scope().clone();
        Scope::spawn(Some(scope), async move { leader.hand_over().await }).await.expect("no panic");
        world.crash(leader_id).await;
        Stop { took: world.elapsed() - started_at, has_successor: world.leader().is_some() }
    })
}
