//! Scripted simulations. Each stages one situation and returns measurements, which the tests check.

mod batching;
mod distance;
mod elections;
mod stop;

use std::sync::Arc;
use std::time::Duration;

use lock_core::TtlMs;
use openraft::AsyncRuntime;

pub use batching::{hand_overs, keep_alives};
pub use distance::{Distance, Loss, distance, leader_without_responses, surviving_sessions};
pub use elections::{Elections, elections};
pub use stop::{Mishap, Stop, stop_leader};

use crate::client::{Caller, Session};
use crate::cluster::Member;
use crate::plan::Plan;
use crate::runtime::SimRt;
use crate::site::{Endpoint, Site};
use crate::trace::Trace;
use crate::world::World;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const SESSION_OPEN_TIMEOUT: Duration = Duration::from_secs(60);
const FIRST_ELECTION_TIMEOUT: Duration = Duration::from_secs(8);

/// Starts nodes without clients, and waits for a leader.
async fn start_nodes(seed: u64, nodes: u64) -> (World, Arc<Member>) {
    start_nodes_at(Site::default(), seed, nodes).await
}

/// Like [`start_nodes`], with the network and disk latencies of `site`.
async fn start_nodes_at(site: Site, seed: u64, nodes: u64) -> (World, Arc<Member>) {
    let plan = Plan { nodes, clients: 0, ..Plan::new(seed) };
    let world = World::start_all(&plan, site, Trace::new(plan.readable)).await;
    loop {
        if let Some(leader) = world.leader() {
            return (world, leader);
        }
        assert!(world.elapsed() < FIRST_ELECTION_TIMEOUT, "the new cluster has no leader");
        SimRt::sleep(POLL_INTERVAL).await;
    }
}

/// Opens a session of a new client, without starting its keep-alives.
async fn open_session(world: &World, client: Endpoint, ttl: Duration) -> Arc<Session> {
    let seed = client;
    let caller = Arc::new(Caller::new(world.network.clone(), client, world.node_count(), seed));
    let ttl = TtlMs::new(ttl.as_millis() as u64).expect("within the limits");
    let acknowledges = true;
    let give_up_at = world.elapsed() + SESSION_OPEN_TIMEOUT;
    let give_up = || world.elapsed() > give_up_at;
    let session = Session::open(caller, world.recorder.clone(), ttl, acknowledges, give_up).await;
    session.unwrap_or_else(|| panic!("no session opens: {:?}", world.statuses()))
}
