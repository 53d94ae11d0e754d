//! Where the simulated cluster is deployed: its endpoints, and its baseline network and disk latencies.
//! These latencies are not faults, so repairs leave them unchanged.

use std::collections::BTreeMap;
use std::time::Duration;

use lock_node::Timing;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::plan::Plan;

/// A network address: a node's id, or the result of [`client_endpoint`].
pub(crate) type Endpoint = u64;

/// Endpoints above this one belong to clients.
const NODE_ENDPOINT_MAX: Endpoint = 100;
const ONE_RACK_PROBABILITY: f64 = 0.5;
const SLOW_DISK_PROBABILITY: f64 = 0.3;

/// Returns the endpoint of a client. Clients are numbered from 1.
pub(crate) const fn client_endpoint(number: u64) -> Endpoint {
    NODE_ENDPOINT_MAX + number
}

/// Returns the name of an endpoint in traces and addresses, such as `n1` for a node or `c1` for a client.
pub(crate) fn endpoint_name(endpoint: Endpoint) -> String {
    match endpoint {
        0..=NODE_ENDPOINT_MAX => format!("n{endpoint}"),
        client => format!("c{}", client - NODE_ENDPOINT_MAX),
    }
}

/// The baseline latencies of a run. The default has none: one rack with fast disks.
///
/// The `Debug` output is part of the run's trace hash.
#[derive(Clone, Debug, Default)]
pub(crate) struct Site {
    /// Round-trip times, keyed by pairs of endpoints with the lower one first.
    pub(crate) round_trips: BTreeMap<(Endpoint, Endpoint), Duration>,
    /// Each node's additional flush latency.
    pub(crate) flushes: BTreeMap<Endpoint, Duration>,
}

impl Site {
    /// Draws latencies within the limits that nodes support by default. About half of the seeds have none,
    /// because a fast cluster grants more locks between two faults.
    pub(crate) fn random(plan: &Plan) -> Self {
        // Rotated, so that these random numbers differ from the others that the run draws from its seed.
        let mut rng = SmallRng::seed_from_u64(plan.seed.rotate_left(32));
        let mut site = Self::default();
        if rng.random_bool(ONE_RACK_PROBABILITY) {
            return site;
        }

        let supported_max = Timing::default().max_round_trip();
        let round_trip_max = supported_max / rng.random_range(1..=3);
        for node in 1..=plan.nodes {
            let higher_nodes = node + 1..=plan.nodes;
            let clients = (1..=plan.clients).map(client_endpoint);
            for other in higher_nodes.chain(clients) {
                site.round_trips.insert((node, other), random_latency(round_trip_max, &mut rng));
            }
            if rng.random_bool(SLOW_DISK_PROBABILITY) {
                site.flushes.insert(node, random_latency(supported_max, &mut rng));
            }
        }
        site
    }

    /// Whether the site adds no latency at all.
    pub(crate) fn is_one_rack(&self) -> bool {
        self.round_trips.is_empty() && self.flushes.is_empty()
    }

    pub(crate) fn round_trip(&self, one: Endpoint, other: Endpoint) -> Duration {
        self.round_trips.get(&(one.min(other), one.max(other))).copied().unwrap_or_default()
    }

    pub(crate) fn flush_latency(&self, node: Endpoint) -> Duration {
        self.flushes.get(&node).copied().unwrap_or_default()
    }

    /// The most that these latencies add to a client's request: two round trips (client to leader, leader to
    /// follower) and two flushes (the one in progress, then the one with the request's entry).
    pub(crate) fn request_delay(&self) -> Duration {
        let longest_round_trip = self.round_trips.values().max().copied().unwrap_or_default();
        let longest_flush = self.flushes.values().max().copied().unwrap_or_default();
        2 * (longest_round_trip + longest_flush)
    }
}

/// Draws a latency up to `max`. A third of the values are exactly `max`, where bugs are most likely.
fn random_latency(max: Duration, rng: &mut SmallRng) -> Duration {
    max.mul_f64(rng.random_range(0.0..1.5)).min(max)
}
