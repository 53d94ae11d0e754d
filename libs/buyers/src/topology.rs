//! The instances and their health, as served by `GET /v1/topology`. A *node* in the code is a member of the
//! lock cluster, which runs Raft.

#![expect(missing_docs, reason = "the comments are in the OpenAPI document, which omits obvious ones")]

use lock_api::{ClusterStatus, Role};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A member counts as partitioned after this long without responding to its leader, which is longer than an
/// election takes.
const SILENT_MS_MAX: u64 = 1500;

/// The health of an instance, best first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Health {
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
pub struct InstanceView {
    /// The base URL.
    pub url: String,
    /// The name of the instance, if it was found by DNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<String>,
    pub health: Health,
    /// Why the instance is not up, or why it cannot sell although it is up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// Whether the URL points to a different service.
    #[serde(skip)]
    pub is_other_service: bool,
}

/// A service and its instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceView {
    pub name: String,
    pub instances: Vec<InstanceView>,
    /// Why no instance was found by DNS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

impl ServiceView {
    pub fn instances_up(&self) -> usize {
        self.instances.iter().filter(|instance| instance.health == Health::Up).count()
    }
}

/// One member of the lock cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeView {
    #[serde(flatten)]
    pub instance: InstanceView,
    /// Missing if the member does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ClusterStatus>,
    /// The instance that hosts the member, or `last-ticket` if the whole shop is one process. Absent if the
    /// member runs standalone, or has never responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hosted_by: Option<String>,
}

impl NodeView {
    pub fn has_id(&self, id: u64) -> bool {
        self.status.as_ref().is_some_and(|status| status.id == id)
    }
}

/// The lock cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClusterView {
    /// The leader of the highest term. It can grant locks only if `connected` is a quorum of `voters`.
    pub leader: Option<u64>,
    /// The highest term of any member.
    pub term: u64,
    /// The number of voters in contact with the leader, including the leader. Without a leader, the number
    /// not known to be down.
    pub connected: usize,
    /// The ids of the leader and the voters in contact with it. Empty if no member claims leadership in the
    /// highest term.
    pub connected_ids: Vec<u64>,
    /// The number of voting members.
    pub voters: usize,
    pub nodes: Vec<NodeView>,
}

impl ClusterView {
    /// Combines the members' reports. They may disagree during an election; the highest term wins.
    pub fn from_nodes(nodes: Vec<NodeView>) -> Self {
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

    /// Whether all voters are connected to the leader.
    pub fn is_fully_connected(&self) -> bool {
        self.connected_ids.len() == self.voters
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
pub struct Topology {
    pub services: Vec<ServiceView>,
    pub cluster: ClusterView,
}

impl Topology {
    /// Returns the URLs of a service's instances.
    pub fn urls_of(&self, service: &str) -> Vec<String> {
        let instances = self.services.iter().filter(|it| it.name == service).flat_map(|it| &it.instances);
        instances.map(|instance| instance.url.clone()).collect()
    }
}
