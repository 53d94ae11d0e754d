//! The instances and their health, as served by `GET /v1/topology`. Also selects the locks for the page.
//!
//! The prober (`workers/prober.rs`) fills in these views, and the box office derives its own readiness from
//! them. A *node* in the code is a member of the lock cluster, which runs Raft.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use lock_api::{ClusterStatus, Lock, Role};
use serde::{Deserialize, Serialize};
use ticketing_types::id::shorten_uuids;
use utoipa::ToSchema;

/// How many locks, and how many waiters of each, the page shows.
const SHOWN_MAX: usize = 12;
/// A member counts as partitioned after this long without responding to its leader, which is longer than an
/// election takes.
const SILENT_MS_MAX: u64 = 1500;

/// The health of an instance, best first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Health {
    /// Ready, or not checked yet.
    #[default]
    Up,
    /// Running, but not ready.
    Unready,
    /// Refuses connections, or is another service.
    Down,
}

/// One instance of a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct InstanceView {
    /// The base URL.
    pub(crate) url: String,
    /// The name of the instance, if it was found by DNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) instance: Option<String>,
    pub(crate) health: Health,
    /// Why the instance is not up, or why it cannot sell although it is up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<String>,
    /// Whether the URL points to a different service.
    #[serde(skip)]
    pub(crate) is_other_service: bool,
}

/// A service and its instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct ServiceView {
    pub(crate) name: String,
    pub(crate) instances: Vec<InstanceView>,
    /// Why no instance was found by DNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) detail: Option<String>,
}

impl ServiceView {
    fn has_instance_up(&self) -> bool {
        self.instances.iter().any(|instance| instance.health == Health::Up)
    }
}

/// One member of the lock cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct NodeView {
    #[serde(flatten)]
    pub(crate) instance: InstanceView,
    /// Missing if the member does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) status: Option<ClusterStatus>,
    /// The instance that hosts the member, or `last-ticket` if the whole shop is one process. Absent if the
    /// member runs standalone, or has never responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hosted_by: Option<String>,
}

impl NodeView {
    pub(crate) fn has_id(&self, id: u64) -> bool {
        self.status.as_ref().is_some_and(|status| status.id == id)
    }
}

/// The lock cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct ClusterView {
    /// The leader of the highest term. It can grant locks only if `connected` is a quorum of `voters`.
    pub(crate) leader: Option<u64>,
    /// The highest term of any member.
    pub(crate) term: u64,
    /// The number of voters in contact with the leader, including the leader. Without a leader, the number
    /// not known to be down.
    pub(crate) connected: usize,
    /// The ids of the leader and the voters in contact with it. Empty if no member claims leadership in the
    /// highest term.
    pub(crate) connected_ids: Vec<u64>,
    /// The number of voting members.
    pub(crate) voters: usize,
    pub(crate) nodes: Vec<NodeView>,
}

impl ClusterView {
    /// Combines the members' reports. They may disagree during an election; the highest term wins.
    pub(crate) fn from_nodes(nodes: Vec<NodeView>) -> Self {
        let statuses = || nodes.iter().filter_map(|node| node.status.as_ref());
        let term = statuses().map(|status| status.term).max().unwrap_or(0);
        let current_statuses = || statuses().filter(|status| status.term == term);

        // Prefer the leader's own report. Without it, rely on the other members of its term.
        let leader_status = current_statuses().find(|status| status.role == Role::Leader);
        let leader = match leader_status {
            Some(status) => Some(status.id),
            None => current_statuses().find_map(|status| status.leader),
        };
        let members = match leader_status.or_else(|| current_statuses().next()) {
            Some(status) => status.members.as_slice(),
            None => &[],
        };
        let voter_ids = || members.iter().filter(|member| member.voter).map(|member| member.id);
        let voters = if members.is_empty() { nodes.len() } else { voter_ids().count() };

        // A partitioned leader keeps its role, so the role does not prove a quorum.
        let is_connected = |id: &u64| leader_status.is_some_and(|status| is_in_contact(status, *id));
        let connected_ids: Vec<_> = voter_ids().filter(is_connected).collect();
        let connected = if leader_status.is_some() {
            connected_ids.len()
        } else {
            let unresponsive = nodes.len() - statuses().count();
            voters.saturating_sub(unresponsive)
        };
        Self { leader, term, connected, connected_ids, voters, nodes }
    }

    /// Returns the reasons why the lock cluster is unusable: mixed-up URLs, or no leader.
    fn unready_reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();

        let statuses = self.nodes.iter().filter_map(|node| node.status.as_ref());
        let cluster_ids: BTreeSet<_> = statuses.filter_map(|status| status.cluster_id).collect();
        if cluster_ids.len() > 1 {
            reasons.push("the lock URLs name members of different clusters".to_owned());
        }

        if self.leader.is_none() {
            let detail = self.nodes.iter().find_map(|node| node.instance.detail.as_deref());
            reasons.push(match detail {
                Some(detail) => format!("the lock cluster has no leader ({detail})"),
                None => "the lock cluster has no leader".to_owned(),
            });
        }
        reasons
    }
}

/// Whether a member is the leader, or has recently responded to it.
fn is_in_contact(leader: &ClusterStatus, id: u64) -> bool {
    let silent_ms =
        leader.replication.iter().find(|member| member.id == id).and_then(|member| member.silent_ms);
    id == leader.id || silent_ms.is_some_and(|ms| ms <= SILENT_MS_MAX)
}

/// All services and the lock cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Topology {
    pub(crate) services: Vec<ServiceView>,
    pub(crate) cluster: ClusterView,
    /// Why the services' databases do not belong together.
    #[serde(skip)]
    pub(crate) database_mismatch: Option<database_ids::Mismatch>,
}

impl Topology {
    /// Returns the reasons why the shop is not ready to sell; empty if it is ready.
    pub(crate) fn unready_reasons(&self) -> Vec<String> {
        if self.services.is_empty() {
            return vec!["the instances have not been checked yet".to_owned()];
        }

        // This is the cause of any other reason, and its text ends with a setting to copy.
        if let Some(mismatch) = &self.database_mismatch {
            return vec![mismatch.to_string()];
        }

        let mut reasons = self.service_reasons();
        reasons.extend(self.wrong_url_reasons());
        reasons.extend(self.cluster.unready_reasons());

        // Every new leader briefly seems to lack a quorum. So a missing quorum is reported only as the cause
        // of an outage that is already evident.
        let ClusterView { leader, connected, voters, .. } = self.cluster;
        let has_outage = leader.is_none() || !self.services.iter().all(ServiceView::has_instance_up);
        let lacks_quorum = voters > 0 && 2 * connected <= voters;
        if has_outage && lacks_quorum {
            let cause = format!("the lock cluster has no quorum ({connected} of {voters} members connected)");
            reasons.insert(0, cause);
        }
        reasons
    }

    /// Describes the services without a ready instance, then those with a ready instance that cannot sell.
    fn service_reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        for service in self.services.iter().filter(|service| !service.has_instance_up()) {
            reasons.push(match &service.detail {
                Some(detail) => format!("no instance of {} was found ({detail})", service.name),
                None => format!("no instance of {} is ready", service.name),
            });
        }

        // An instance that is up but cannot sell still gets its share of the purchases, and fails them.
        for service in &self.services {
            for instance in &service.instances {
                if instance.health == Health::Up
                    && let Some(detail) = &instance.detail
                {
                    reasons.push(format!("{} at {} cannot sell: {detail}", service.name, instance.url));
                    break;
                }
            }
        }
        reasons
    }

    /// Describes each URL that leads to the wrong service. The other instances sell, but the intended
    /// redundancy is missing.
    fn wrong_url_reasons(&self) -> Vec<String> {
        let mut reasons = Vec::new();
        let mut check = |expected: &str, instance: &InstanceView| {
            if instance.is_other_service
                && let Some(detail) = &instance.detail
            {
                reasons.push(format!("{expected} is not at {}: {detail}", instance.url));
            }
        };

        for service in &self.services {
            for instance in &service.instances {
                check(&service.name, instance);
            }
        }
        for node in &self.cluster.nodes {
            check("a member of the lock cluster", &node.instance);
        }
        reasons
    }
}

/// Selects the locks with the longest queues, truncates those queues, and redacts the lock names.
pub(crate) fn most_contended(mut locks: Vec<Lock>) -> Vec<Lock> {
    locks.sort_by_key(|lock| Reverse(lock.waiters_total));
    locks.truncate(SHOWN_MAX);
    for lock in &mut locks {
        lock.waiters.truncate(SHOWN_MAX);
        // A payment's lock name contains the purchase id, which is enough to cancel the purchase.
        lock.name = shorten_uuids(&lock.name);
    }
    locks
}

#[cfg(test)]
mod tests {
    use lock_api::Waiter;

    use super::*;

    fn instance(health: Health) -> InstanceView {
        InstanceView { url: "u".into(), instance: None, health, detail: None, is_other_service: false }
    }

    /// Returns a service with one instance for each of `healths`.
    fn service(name: &str, healths: &[Health]) -> ServiceView {
        let instances = healths.iter().copied().map(instance).collect();
        ServiceView { name: name.into(), instances, detail: None }
    }

    /// Returns a healthy member that reports this role, term and leader.
    fn node(id: u64, role: &str, term: u64, leader: Option<u64>) -> NodeView {
        let url = format!("http://127.0.0.1:850{id}");
        let status = serde_json::json!({
            "id": id, "role": role, "term": term, "leader": leader, "members": [], "changing_members": false,
            "replication": [], "sessions": 0, "locks": 0, "holders": 0, "waiters": 0, "cluster_time_ms": 0,
            "requests_waiting": 0, "commands_queued": 0,
        });
        let status = serde_json::from_value(status).expect("a status");
        NodeView { instance: InstanceView { url, ..instance(Health::Up) }, status, hosted_by: None }
    }

    #[test]
    fn the_highest_term_determines_the_leader() {
        let deposed = node(1, "leader", 3, Some(1));
        let cluster = ClusterView::from_nodes(vec![
            deposed,
            node(2, "leader", 4, Some(2)),
            node(3, "follower", 4, Some(2)),
        ]);
        assert_eq!(cluster.leader, Some(2));
        assert_eq!(cluster.term, 4);

        let electing =
            ClusterView::from_nodes(vec![node(1, "follower", 4, Some(2)), node(3, "candidate", 5, None)]);
        assert_eq!(electing.leader, None);
        assert_eq!(electing.term, 5);
    }

    #[test]
    fn a_service_with_one_instance_left_still_sells() {
        let mut topology = Topology {
            database_mismatch: None,
            services: vec![service("inventory", &[Health::Down, Health::Up])],
            cluster: ClusterView { leader: Some(1), ..ClusterView::default() },
        };
        assert!(topology.unready_reasons().is_empty());

        topology.services = vec![service("inventory", &[Health::Down, Health::Unready])];
        topology.cluster.leader = None;
        assert_eq!(topology.unready_reasons().len(), 2, "no ready instance, and no leader");
    }

    #[test]
    fn members_of_two_clusters_cannot_sell() {
        // (the cluster ids that two members report, expected number of reasons)
        let cases = [([Some(1), Some(1)], 0), ([Some(1), None], 0), ([Some(1), Some(2)], 1)];
        for (cluster_ids, expected) in cases {
            let mut nodes = vec![node(1, "leader", 1, Some(1)), node(2, "follower", 1, Some(1))];
            for (node, cluster_id) in nodes.iter_mut().zip(cluster_ids) {
                let status = node.status.as_mut().expect("a status");
                status.cluster_id = cluster_id.map(|id| format!("{id:032}").parse().expect("an id"));
            }
            let services = vec![service("billing", &[Health::Up])];
            let topology =
                Topology { services, cluster: ClusterView::from_nodes(nodes), database_mismatch: None };

            assert_eq!(topology.unready_reasons().len(), expected, "{cluster_ids:?}");
        }
    }

    #[test]
    fn the_lock_with_the_longest_queue_is_shown_first_and_its_queue_is_cut() {
        let lock = |name: &str, waiting: usize| Lock {
            name: name.into(),
            holder: None,
            waiters: vec![Waiter { acquire_id: 1, label: String::new() }; waiting],
            waiters_total: waiting,
        };
        let locks = vec![lock("payment/0b6b1f3e-5c1d-4a9e-8f5b-2d1c3b4a5968", 0), lock("event/e", 40)];

        let shown = most_contended(locks);
        let shown: Vec<_> =
            shown.iter().map(|lock| (lock.name.as_str(), lock.waiters_total, lock.waiters.len())).collect();
        assert_eq!(shown, [("event/e", 40, SHOWN_MAX), ("payment/…4a5968", 0, 0)]);
    }
}
