//! The instances and their health, as served by `GET /v1/topology`. Also selects the locks for the page.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use lock_api::{ClusterStatus, Lock, Role};
use serde::{Deserialize, Serialize};
use ticketing_types::id::shorten_uuids;
use utoipa::ToSchema;

/// How many locks, and how many waiters of each, the page shows.
const SHOWN: usize = 12;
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
    #[serde(default)]
    pub(crate) connected_ids: Vec<u64>,
    /// The number of voting members.
    pub(crate) voters: usize,
    pub(crate) nodes: Vec<NodeView>,
}

impl ClusterView {
    /// Combines the members' reports. They may disagree during an election; the highest term wins.
    pub(crate) fn of(nodes: Vec<NodeView>) -> Self {
        let statuses = || nodes.iter().filter_map(|node| node.status.as_ref());
        let term = statuses().map(|status| status.term).max().unwrap_or(0);
        let newest = || statuses().filter(|status| status.term == term);
        let leading = newest().find(|status| status.role == Role::Leader);
        let leader = leading.map(|status| status.id).or_else(|| newest().find_map(|status| status.leader));
        let members = leading.or_else(|| newest().next()).map_or(&[][..], |status| &status.members);
        let voting = || members.iter().filter(|member| member.voter);
        let voters = if members.is_empty() { nodes.len() } else { voting().count() };
        // A partitioned leader keeps its role, so the role does not prove a quorum.
        let is_connected = |id: &u64| leading.is_some_and(|status| is_in_contact(status, *id));
        let connected_ids: Vec<_> = voting().map(|member| member.id).filter(is_connected).collect();
        let connected = match leading {
            Some(_) => connected_ids.len(),
            None => voters.saturating_sub(nodes.len() - statuses().count()),
        };
        Self { leader, term, connected, connected_ids, voters, nodes }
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
}

impl Topology {
    /// Returns the reasons why the shop is not ready to sell; empty if it is ready.
    pub(crate) fn unready_reasons(&self) -> Vec<String> {
        if self.services.is_empty() {
            return vec!["the instances have not been checked yet".to_owned()];
        }
        let is_up = |service: &ServiceView| service.instances.iter().any(|i| i.health == Health::Up);
        let down = self.services.iter().filter(|service| !is_up(service));
        let describe = |service: &ServiceView| match &service.detail {
            Some(why) => format!("no instance of {} was found ({why})", service.name),
            None => format!("no instance of {} is ready", service.name),
        };
        let mut reasons: Vec<_> = down.map(describe).collect();
        // An instance that is up but cannot sell still gets its share of the purchases, and fails them.
        let hindered = self.services.iter().filter_map(|service| {
            let mut up = service.instances.iter().filter(|instance| instance.health == Health::Up);
            up.find_map(|it| {
                Some(format!("{} at {} cannot sell: {}", service.name, it.url, it.detail.as_ref()?))
            })
        });
        reasons.extend(hindered);
        // Also report URLs of the wrong service. The other instances sell, but the intended redundancy is
        // missing.
        let instances =
            self.services.iter().flat_map(|it| it.instances.iter().map(|of| (it.name.as_str(), of)));
        let members = self.cluster.nodes.iter().map(|node| ("a member of the lock cluster", &node.instance));
        let wrong = instances.chain(members).filter(|(_, instance)| instance.is_other_service);
        reasons.extend(
            wrong.filter_map(|(name, it)| {
                Some(format!("{name} is not at {}: {}", it.url, it.detail.as_ref()?))
            }),
        );
        let statuses = self.cluster.nodes.iter().filter_map(|node| node.status.as_ref());
        if statuses.filter_map(|status| status.cluster_id).collect::<BTreeSet<_>>().len() > 1 {
            reasons.push("the lock URLs name members of different clusters".to_owned());
        }
        if self.cluster.leader.is_none() {
            let why = self.cluster.nodes.iter().find_map(|node| node.instance.detail.as_deref());
            let why = why.map_or_else(String::new, |why| format!(" ({why})"));
            reasons.push(format!("the lock cluster has no leader{why}"));
        }
        // Every new leader briefly looks like this, so it only explains an outage that is already evident.
        let has_outage = self.cluster.leader.is_none() || !self.services.iter().all(is_up);
        let ClusterView { connected, voters, .. } = self.cluster;
        if has_outage && voters > 0 && 2 * connected <= voters {
            let cause = format!("the lock cluster has no quorum ({connected} of {voters} members connected)");
            reasons.insert(0, cause);
        }
        reasons
    }
}

/// Selects the locks with the longest queues.
pub(crate) fn most_contended(mut locks: Vec<Lock>) -> Vec<Lock> {
    locks.sort_by_key(|lock| Reverse(lock.waiters_total));
    locks.truncate(SHOWN);
    for lock in &mut locks {
        lock.waiters.truncate(SHOWN);
        // A payment's lock name contains the purchase id, which is enough to cancel the purchase.
        lock.name = shorten_uuids(&lock.name);
    }
    locks
}

#[cfg(test)]
mod tests {
    use lock_api::Waiter;

    use super::*;

    fn node(id: u64, role: &str, term: u64, leader: Option<u64>) -> NodeView {
        let url = format!("http://127.0.0.1:850{id}");
        let status = serde_json::json!({
            "id": id, "role": role, "term": term, "leader": leader, "members": [], "changing_members": false,
            "replication": [], "sessions": 0, "locks": 0, "holders": 0, "waiters": 0, "cluster_time_ms": 0,
            "requests_waiting": 0, "commands_queued": 0,
        });
        let status = serde_json::from_value(status).expect("a status");
        NodeView {
            instance: InstanceView {
                url,
                instance: None,
                health: Health::Up,
                detail: None,
                is_other_service: false,
            },
            status,
            hosted_by: None,
        }
    }

    #[test]
    fn the_highest_term_determines_the_leader() {
        let deposed = node(1, "leader", 3, Some(1));
        let cluster =
            ClusterView::of(vec![deposed, node(2, "leader", 4, Some(2)), node(3, "follower", 4, Some(2))]);
        assert_eq!((cluster.leader, cluster.term), (Some(2), 4));
        let electing = ClusterView::of(vec![node(1, "follower", 4, Some(2)), node(3, "candidate", 5, None)]);
        assert_eq!((electing.leader, electing.term), (None, 5));
    }

    #[test]
    fn a_service_with_one_instance_left_still_sells() {
        let instance = |health| InstanceView {
            url: "u".into(),
            instance: None,
            health,
            detail: None,
            is_other_service: false,
        };
        let service = |healths: &[Health]| ServiceView {
            name: "inventory".into(),
            instances: healths.iter().copied().map(instance).collect(),
            detail: None,
        };
        let mut topology = Topology {
            services: vec![service(&[Health::Down, Health::Up])],
            cluster: ClusterView { leader: Some(1), ..ClusterView::default() },
        };
        assert!(topology.unready_reasons().is_empty());
        topology.services = vec![service(&[Health::Down, Health::Unready])];
        topology.cluster.leader = None;
        assert_eq!(topology.unready_reasons().len(), 2);
    }

    #[test]
    fn members_of_two_clusters_cannot_sell() {
        for (ids, reasons) in [([Some(1), Some(1)], 0), ([Some(1), None], 0), ([Some(1), Some(2)], 1)] {
            let mut nodes = vec![node(1, "leader", 1, Some(1)), node(2, "follower", 1, Some(1))];
            for (node, id) in nodes.iter_mut().zip(ids) {
                node.status.as_mut().expect("a status").cluster_id =
                    id.map(|id| format!("{id:032}").parse().expect("an id"));
            }
            let up = InstanceView {
                url: "u".into(),
                instance: None,
                health: Health::Up,
                detail: None,
                is_other_service: false,
            };
            let services = vec![ServiceView { name: "billing".into(), instances: vec![up], detail: None }];
            assert_eq!(
                Topology { services, cluster: ClusterView::of(nodes) }.unready_reasons().len(),
                reasons
            );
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
            shown.iter().map(|l| (l.name.as_str(), l.waiters_total, l.waiters.len())).collect();
        assert_eq!(shown, [("event/e", 40, SHOWN), ("payment/…4a5968", 0, 0)]);
    }
}
