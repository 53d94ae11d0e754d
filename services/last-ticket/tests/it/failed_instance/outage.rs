//! Freezes, kills or stops one instance, and later restores it.

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use testkit::{DEADLINE, eventually};

use crate::support::deployment::{Deployment, HOSTS, ProcessName};
use crate::support::freeze::freeze;

const SERVICES: [&str; 3] = ["inventory", "billing", "checkout"];

#[derive(Debug, Clone, Copy)]
pub(super) enum Outage {
    /// SIGSTOP. The process keeps its connections, its locks and its open transactions, and later continues
    /// with them.
    Freeze(Victim),
    /// SIGKILL, followed later by a restart.
    Kill(Victim),
    /// SIGTERM, followed later by a restart.
    Restart(Victim),
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Victim {
    Instance(ProcessName),
    /// The instance that embeds the lock cluster's leader when the outage begins.
    HostOfLeader,
}

impl Outage {
    /// Freezes an instance that checkout calls, and kills the host of the leader.
    pub(super) fn short_plan(rng: &mut StdRng) -> Vec<Self> {
        vec![Self::Freeze(Victim::random(&["inventory", "billing"], rng)), Self::Kill(Victim::HostOfLeader)]
    }

    /// Returns the short plan's outages and six more, shuffled.
    pub(super) fn full_plan(rng: &mut StdRng) -> Vec<Self> {
        let mut plan = Self::short_plan(rng);
        plan.extend([
            Self::Freeze(Victim::HostOfLeader),
            Self::Freeze(Victim::random(&["checkout"], rng)),
            Self::Restart(Victim::random(&SERVICES, rng)),
        ]);
        plan.extend(SERVICES.map(|service| Self::Kill(Victim::random(&[service], rng))));
        plan.shuffle(rng);
        plan
    }

    /// Starts the outage, and returns the affected instance.
    pub(super) async fn begin(self, deployment: &mut Deployment) -> ProcessName {
        let (Self::Freeze(victim) | Self::Kill(victim) | Self::Restart(victim)) = self;
        let name = match victim {
            Victim::Instance(name) => name,
            Victim::HostOfLeader => deployment.leader_host().await,
        };

        eprintln!("{self:?} begins for {name:?}");
        match self {
            Self::Freeze(_) => freeze(deployment, name).await,
            Self::Kill(_) => deployment.kill(name).await,
            Self::Restart(_) => _ = deployment.terminate(name).await,
        }
        name
    }

    /// Restores the instance. Waits until it and its member are healthy, because overlapping outages may stop
    /// the shop.
    pub(super) async fn end(self, deployment: &mut Deployment, name: ProcessName) {
        match self {
            Self::Freeze(_) => deployment.get(name).resume().await,
            Self::Kill(_) | Self::Restart(_) => deployment.restart(name).await,
        }

        deployment.wait_ready(name).await;
        eventually(DEADLINE, "all three members to be connected", async || {
            let topology = deployment.api.get("/v1/topology").await.body;
            let connected = topology["cluster"]["connected_ids"].as_array()?;
            (connected.len() == HOSTS.len()).then_some(())
        })
        .await;
    }
}

impl Victim {
    /// Picks one of these services, and one of its two instances.
    fn random(services: &[&'static str], rng: &mut StdRng) -> Self {
        Self::Instance((services.choose(rng).unwrap(), rng.random_range(1..=2)))
    }
}
