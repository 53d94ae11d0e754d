//! The parameters of a simulation run, and the bugs that tests plant to prove that the checks work.

use bytes::Bytes;
use lock_core::Snapshot;
use serde_json::Value;

/// The parameters of a run. The same plan always gives the same run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The seed of all random decisions.
    pub seed: u64,
    /// The number of nodes, 1 to 7.
    pub nodes: u64,
    /// The number of clients.
    pub clients: u64,
    /// How long faults are injected, in virtual seconds. Repair and checks take about twenty more.
    pub virtual_seconds: u64,
    /// Whether to keep all events as text.
    pub readable: bool,
    /// A bug to plant.
    pub plant: Option<Plant>,
}

impl Plan {
    /// Creates the default plan: three nodes, four clients and thirty seconds of faults.
    pub fn new(seed: u64) -> Self {
        Self { seed, nodes: 3, clients: 4, virtual_seconds: 30, readable: false, plant: None }
    }

    /// The command that repeats this run.
    pub fn replay_command(&self) -> String {
        let Self { seed, nodes, clients, virtual_seconds, readable: _, plant } = self;
        let plant = plant.map_or_default(|plant| format!(" --plant {plant}"));
        format!(
            "cargo run -p lock-sim -- replay --trace --seed {seed} --nodes {nodes} --clients {clients} \
             --virtual-seconds {virtual_seconds}{plant}"
        )
    }
}

/// A deliberate bug, to prove that the checks find it. All of them are in the models of the simulation, not
/// in the code under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Plant {
    /// The disk acknowledges writes before flushing them, so grants are not durable.
    AcknowledgeBeforeFlush,
    /// Snapshots omit the results of finished acquisitions.
    ForgetAnswersInSnapshots,
    /// Sessions expire a second after their first grant, despite keep-alives.
    ExpireRegardless,
    /// Timeouts suit only loopback: 100 ms per heartbeat, and 225 ms per vote on a new connection.
    LoopbackDeadlines,
}

impl std::fmt::Display for Plant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let value = clap::ValueEnum::to_possible_value(self);
        f.write_str(value.as_ref().map_or_default(|value| value.get_name()))
    }
}

/// Plants [`Plant::ForgetAnswersInSnapshots`]: removes the stored results of finished acquisitions from a
/// snapshot, by editing it as JSON.
pub(crate) fn without_responses(snapshot: &Bytes) -> Bytes {
    let snapshot: Snapshot = postcard::from_bytes(snapshot).expect("a stored snapshot can be read");
    let mut value = serde_json::to_value(snapshot).expect("the state is plain data");

    let sessions = value.pointer_mut("/V1/sessions").and_then(Value::as_object_mut);
    for session in sessions.expect("a snapshot has sessions").values_mut() {
        let acquisitions = session["acquisitions"].as_object_mut().expect("a session has acquisitions");
        // serde encodes an enum as an object whose key is the variant's name.
        acquisitions.retain(|_, acquisition| acquisition.get("Active").is_some());
    }

    let snapshot: Snapshot = serde_json::from_value(value).expect("the rest is still a state");
    postcard::to_vec(&snapshot).expect("plain values can be encoded").into()
}
