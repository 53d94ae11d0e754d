//! Derives the box office's readiness from the topology, which the prober (`workers/prober.rs`) fills in.
//! Also selects the locks for the page.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use buyers::topology::{ClusterView, Health, InstanceView, Topology};
use database_ids::Mismatch;
use lock_api::Lock;
use ticketing_types::id::shorten_uuids;

/// How many locks, and how many waiters of each, the page shows.
const SHOWN_MAX: usize = 12;

/// Returns the reasons why the shop is not ready to sell; empty if it is ready.
pub(crate) fn unready_reasons(topology: &Topology, mismatch: Option<&Mismatch>) -> Vec<String> {
    if topology.services.is_empty() {
        return vec!["the instances have not been checked yet".to_owned()];
    }

    // This is the cause of any other reason, and its text ends with a setting to copy.
    if let Some(mismatch) = mismatch {
        return vec![mismatch.to_string()];
    }

    let mut reasons = service_reasons(topology);
    reasons.extend(wrong_url_reasons(topology));
    reasons.extend(cluster_reasons(&topology.cluster));

    // Every new leader briefly seems to lack a quorum. So a missing quorum is reported only as the cause
    // of an outage that is already evident.
    let ClusterView { leader, connected, voters, .. } = topology.cluster;
    let has_outage = leader.is_none() || topology.services.iter().any(|it| it.instances_up() == 0);
    let lacks_quorum = voters > 0 && 2 * connected <= voters;
    if has_outage && lacks_quorum {
        let cause = format!("the lock cluster has no quorum ({connected} of {voters} members connected)");
        reasons.insert(0, cause);
    }
    reasons
}

/// Describes the services without a ready instance, then those with a ready instance that cannot sell.
fn service_reasons(topology: &Topology) -> Vec<String> {
    let mut reasons = Vec::new();
    for service in topology.services.iter().filter(|service| service.instances_up() == 0) {
        reasons.push(match &service.detail {
            Some(detail) => format!("no instance of {} was found ({detail})", service.name),
            None => format!("no instance of {} is ready", service.name),
        });
    }

    // An instance that is up but cannot sell still gets its share of the purchases, and fails them.
    for service in &topology.services {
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
fn wrong_url_reasons(topology: &Topology) -> Vec<String> {
    let mut reasons = Vec::new();
    let mut check = |expected: &str, instance: &InstanceView| {
        if instance.is_other_service
            && let Some(detail) = &instance.detail
        {
            reasons.push(format!("{expected} is not at {}: {detail}", instance.url));
        }
    };

    for service in &topology.services {
        for instance in &service.instances {
            check(&service.name, instance);
        }
    }
    for node in &topology.cluster.nodes {
        check("a member of the lock cluster", &node.instance);
    }
    reasons
}

/// Returns the reasons why the lock cluster is unusable: mixed-up URLs, or no leader.
fn cluster_reasons(cluster: &ClusterView) -> Vec<String> {
    let mut reasons = Vec::new();

    let statuses = cluster.nodes.iter().filter_map(|node| node.status.as_ref());
    let cluster_ids: BTreeSet<_> = statuses.filter_map(|status| status.cluster_id).collect();
    if cluster_ids.len() > 1 {
        reasons.push("the lock URLs name members of different clusters".to_owned());
    }

    if cluster.leader.is_none() {
        let detail = cluster.nodes.iter().find_map(|node| node.instance.detail.as_deref());
        reasons.push(match detail {
            Some(detail) => format!("the lock cluster has no leader ({detail})"),
            None => "the lock cluster has no leader".to_owned(),
        });
    }
    reasons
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
    use buyers::topology::{NodeView, ServiceView};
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
            services: vec![service("inventory", &[Health::Down, Health::Up])],
            cluster: ClusterView { leader: Some(1), ..ClusterView::default() },
        };
        assert!(unready_reasons(&topology, None).is_empty());

        topology.services = vec![service("inventory", &[Health::Down, Health::Unready])];
        topology.cluster.leader = None;
        assert_eq!(unready_reasons(&topology, None).len(), 2, "no ready instance, and no leader");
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
            let topology = Topology { services, cluster: ClusterView::from_nodes(nodes) };

            assert_eq!(unready_reasons(&topology, None).len(), expected, "{cluster_ids:?}");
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
