//! A run's baseline network and disk latencies. They are not faults, so repairs leave them unchanged.

use std::collections::BTreeMap;
use std::time::Duration;

use lock_node::Timing;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::plan::Plan;

/// A network address: a node's id, or 101 and above for clients.
pub(crate) type Endpoint = u64;

/// The baseline latencies of a run. The default has none: one rack with fast disks.
#[derive(Clone, Debug, Default)]
pub(crate) struct Site {
    /// Round-trip times, keyed by pairs of endpoints with the lower one first.
    pub(crate) round_trips: BTreeMap<(Endpoint, Endpoint), Duration>,
    /// Each node's additional flush latency.
    pub(crate) flushes: BTreeMap<Endpoint, Duration>,
}

impl Site {
    /// Chooses delays within the limits that nodes support by default. Half of the seeds have none,
    /// because a fast cluster grants more locks between two faults.
    pub(crate) fn random(plan: &Plan) -> Self {
        // Rotated, so that these random numbers differ from the others that the run draws from its seed.
        let mut rng = SmallRng::seed_from_u64(plan.seed.rotate_left(32));
        let mut site = Self::default();
        if rng.random_bool(0.5) {
            return site;
        }
        let limit = Timing::default().max_round_trip();
        let farthest = limit / rng.random_range(1..=3);
        // Clamp a third of the values to the maximum, where bugs are most likely.
        let up_to = |most: Duration, rng: &mut SmallRng| most.mul_f64(rng.random_range(0.0..1.5)).min(most);
        for node in 1..=plan.nodes {
            for other in (node + 1..=plan.nodes).chain(101..=100 + plan.clients) {
                site.round_trips.insert((node, other), up_to(farthest, &mut rng));
            }
            if rng.random_bool(0.3) {
                site.flushes.insert(node, up_to(limit, &mut rng));
            }
        }
        site
    }

    pub(crate) fn is_one_rack(&self) -> bool {
        self.round_trips.is_empty() && self.flushes.is_empty()
    }

    pub(crate) fn round_trip(&self, one: Endpoint, other: Endpoint) -> Duration {
        self.round_trips.get(&(one.min(other), one.max(other))).copied().unwrap_or_default()
    }

    pub(crate) fn flush(&self, node: Endpoint) -> Duration {
        self.flushes.get(&node).copied().unwrap_or_default()
    }

    /// The most that these delays add to a client's request: two round trips (client to leader, leader to
    /// follower) and two flushes (the one in progress, then the one with the request's entry).
    pub(crate) fn request_delay(&self) -> Duration {
        let longest = [self.round_trips.values().max(), self.flushes.values().max()];
        2 * longest.into_iter().flatten().sum::<Duration>()
    }
}
