//! Tests session expiry under frequent elections: one every half TTL, for ten TTLs.
//!
//! Each leader is killed, disconnected or paused. Cluster time stops while there is no leader, so a dead
//! session could live too long. Elections also delay keep-alives, so a live session could expire.

use std::time::Duration;

use lock_api::{Acquire, Call};
use lock_core::{AcquireId, LockNames, WaitMs};
use openraft::AsyncRuntime;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::{POLL_INTERVAL, open_session, start_nodes};
use crate::runtime::{Scope, SimRt, take_panics};
use crate::site::{Endpoint, client_endpoint};
use crate::world::{DRIFT_PPM_MAX, World};

const TTL: Duration = Duration::from_secs(6);
const ELECTIONS: u32 = 20;
const LIVE_SESSIONS: u64 = 5;
const DEAD_CLIENT: Endpoint = client_endpoint(50);
/// A dead client's session must expire within this time, counted while there is a leader.
const EXPIRY_MAX: Duration = Duration::from_secs(7);
/// The most cluster time that an election can lose. The new leader resumes from the last timestamped entry,
/// and one is written about every half second. The rest is a margin.
const TIME_LOST_MAX: Duration = Duration::from_millis(700);

/// The result of the scenario.
#[derive(Debug, Default)]
pub struct Elections {
    /// How many leaders were elected.
    pub elections: u32,
    /// Sessions that were lost although their clients kept them alive.
    pub live_lost: usize,
    /// How long the dead client's session took to expire; `None` if it never did.
    pub dead_gone_after: Option<Duration>,
    /// The allowed maximum for `dead_gone_after`.
    pub dead_gone_within: Duration,
    /// Panics of tasks.
    pub panics: Vec<String>,
}

/// Runs the scenario.
pub fn elections(seed: u64, nodes: u64) -> Elections {
    // Discard the panics of earlier runs on this thread.
    take_panics();
    let result = SimRt::with_seed(seed).block_on(simulate(seed, nodes));
    Elections { panics: take_panics(), ..result }
}

async fn simulate(seed: u64, nodes: u64) -> Elections {
    let mut rng = SmallRng::seed_from_u64(!seed);
    let (mut world, _) = start_nodes(seed, nodes).await;

    // The live clients keep their sessions alive throughout.
    let mut live_sessions = Vec::new();
    for client in (1..=LIVE_SESSIONS).map(client_endpoint) {
        let session = open_session(&world, client, TTL).await;
        let scope = Scope::new("client", rng.random_range(-DRIFT_PPM_MAX..=DRIFT_PPM_MAX));
        drop(Scope::spawn(Some(scope), session.clone().keep_alive()));
        live_sessions.push(session);
    }

    // The dead client acquires a lock, and never sends a keep-alive.
    let dead_session = open_session(&world, DEAD_CLIENT, TTL).await;
    let names = LockNames::parse(&["gate"]).expect("a name");
    let acquire = Acquire { acquire_id: AcquireId::new(1), names, wait_ms: WaitMs::ZERO, traceparent: None };
    let hedge_after = Duration::from_secs(1);
    dead_session.caller().call(&Call::Acquire(dead_session.id, acquire), hedge_after, || false).await;

    let mut result = Elections { dead_gone_within: EXPIRY_MAX, ..Elections::default() };
    let opened_at = world.elapsed();
    for _ in 0..ELECTIONS {
        let round_started_at = world.elapsed();
        let old_term = world.statuses().iter().map(|status| status.term).max();
        remove_leader(&mut world, &mut rng).await;

        // For half a TTL, watch for a new leader and for the dead session's expiry.
        let mut has_new_leader = false;
        while world.elapsed() - round_started_at < TTL / 2 {
            SimRt::sleep(POLL_INTERVAL).await;
            let new_leader = world.leader().filter(|leader| Some(leader.service().status().term) > old_term);
            if new_leader.is_some() && !has_new_leader {
                has_new_leader = true;
                result.elections += 1;
            }

            if result.dead_gone_after.is_none() {
                // Time without a leader does not count towards the expiry limit.
                if !has_new_leader {
                    result.dead_gone_within += POLL_INTERVAL;
                }
                let sessions = new_leader.map(|leader| leader.service().status().sessions);
                let only_live_remain = sessions.is_some_and(|sessions| sessions <= live_sessions.len());
                if only_live_remain {
                    result.dead_gone_after = Some(world.elapsed() - opened_at);
                }
            }
        }
        if result.dead_gone_after.is_none() {
            result.dead_gone_within += TIME_LOST_MAX;
        }
        world.repair().await;
    }

    result.live_lost = live_sessions.iter().filter(|session| !session.is_relied_on()).count();
    result
}

/// Crashes, pauses or partitions the leader, at random.
async fn remove_leader(world: &mut World, rng: &mut SmallRng) {
    let Some(id) = world.leader().map(|leader| leader.id()) else { return };
    match rng.random_range(0..3) {
        0 => world.crash(id).await,
        1 => world.pause(id),
        _ => {
            let others: Vec<Endpoint> = world.node_ids().filter(|other| *other != id).collect();
            world.network.partition(&[id], &others);
        }
    }
}
