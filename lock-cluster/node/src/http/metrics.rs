//! The metrics of a member, in addition to the HTTP metrics that every service has.
//!
//! The gauges are computed at each scrape, from the status that `/v1/cluster` shows.

use lock_api::{ClusterStatus, Role};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use service_kit::metrics::Metrics;

use crate::service::LockService;

pub(crate) fn register(metrics: &Metrics, service: &LockService) {
    let collector = NodeCollector { service: service.clone() };
    metrics.register(|registry| registry.register_collector(Box::new(collector)));
}

/// Reads the member's status whenever Prometheus scrapes it.
struct NodeCollector {
    service: LockService,
}

// `Collector` requires `Debug`, which `LockService` does not implement.
impl std::fmt::Debug for NodeCollector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeCollector").finish_non_exhaustive()
    }
}

impl Collector for NodeCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), std::fmt::Error> {
        for (name, help, value) in gauges(&self.service.status()) {
            let gauge = ConstGauge::new(value);
            let metric = encoder.encode_descriptor(name, help, None, gauge.metric_type())?;
            gauge.encode(metric)?;
        }

        let flushes = ConstCounter::new(self.service.log_syncs());
        let help = "Raft log flushes (fdatasync calls)";
        let metric = encoder.encode_descriptor("lock_node_log_flushes", help, None, flushes.metric_type())?;
        flushes.encode(metric)?;
        Ok(())
    }
}

/// Returns each gauge's name, help text and value.
fn gauges(status: &ClusterStatus) -> [(&'static str, &'static str, i64); 14] {
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let count = |value: usize| i64::try_from(value).unwrap_or(i64::MAX);
    // An empty log is shown as 0, which is also the index of the first entry.
    let index = |index: Option<u64>| number(index.unwrap_or(0));
    let voters = status.members.iter().filter(|member| member.voter).count();
    let is_leader = i64::from(status.role == Role::Leader);
    [
        ("raft_term", "Current Raft term", number(status.term)),
        ("raft_is_leader", "1 if this member is the leader, otherwise 0", is_leader),
        ("raft_has_leader", "1 if a leader is known, otherwise 0", i64::from(status.leader.is_some())),
        ("raft_voters", "Voting members", count(voters)),
        ("raft_last_log_index", "Index of the last log entry", index(status.last_log_index)),
        ("raft_committed_index", "Index of the last committed entry", index(status.committed_index)),
        ("raft_applied_index", "Index of the last applied entry", index(status.applied_index)),
        ("raft_snapshot_index", "Index of the last entry in the snapshot", index(status.snapshot_index)),
        ("lock_sessions", "Open sessions", count(status.sessions)),
        ("lock_names", "Locks that have a holder or waiters", count(status.locks)),
        ("lock_holders", "Acquisitions that hold locks", count(status.holders)),
        ("lock_waiters", "Acquisitions waiting for locks", count(status.waiters)),
        (
            "lock_requests_waiting",
            "Requests waiting for a lock on this member",
            count(status.requests_waiting),
        ),
        (
            "lock_commands_queued",
            "Commands waiting to be proposed on this member",
            count(status.commands_queued),
        ),
    ]
}
