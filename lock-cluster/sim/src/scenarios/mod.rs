//! Scripted simulations without random faults, each of which checks one guarantee.

mod batching;
mod distance;
mod elections;
mod stop;

use std::sync::Arc;
use std::time::Duration;

use lock_core::TtlMs;
use openraft::AsyncRuntime;

pub use batching::{hand_overs, keep_alives};
pub use distance::{Distance, Loss, distance, unanswered_leader};
pub use elections::{Elections, elections};
pub use stop::{Mishap, Stop, stop_leader};

use crate::client::{Caller, Session};
use crate::cluster::Member;
use crate::plan::Plan;
use crate::runtime::SimRt;
use crate::site::Endpoint;
use crate::site::Site;
use crate::trace::Trace;
use crate::world::World;

const STEP: Duration = Duration::from_millis(20);

/// Starts nodes without clients, and waits for a leader.
async fn start_nodes(seed: u64, nodes: u64) -> (World, Arc<Member>) {
    start_nodes_at(Site::default(), seed, nodes).await
}

async fn start_nodes_at(site: Site, seed: u64, nodes: u64) -> (World, Arc<Member>) {
    let plan = Plan { nodes, clients: 0, ..Plan::new(seed) };
    let world = World::start_all(&plan, site, Trace::new(false)).await;
    loop {
        if let Some(leader) = world.leader() {
            return (world, leader);
        }
        assert!(world.elapsed() < Duration::from_secs(8), "the new cluster has no leader");
        SimRt::sleep(STEP).await;
    }
}

/// Opens a session of a new client.
async fn open(world: &World, client: Endpoint, ttl: Duration) -> Arc<Session> {
    let caller = Arc::new(Caller::new(world.network.clone(), client, world.nodes(), client));
    let ttl = TtlMs::new(ttl.as_millis() as u64).expect("within the limits");
    let session = Session::open(caller, world.recorder.clone(), ttl, true, || false).await;
    session.expect("it does not give up")
}
