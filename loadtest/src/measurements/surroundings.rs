//! [`Surroundings`]: faults and outages on a running shop that the load test did not cause.
//!
//! An injected fault stays active until it is removed, so one left over from a demonstration can change a
//! run's result. The shop is probed before and after the run, so a fault that is active only in between is
//! missed.

use std::collections::BTreeSet;

use buyers::shop::Fault;
use buyers::topology::{Health, InstanceView};
use serde::{Deserialize, Serialize};

use crate::target::Target;

/// The injected faults and unreachable instances that were observed before or after a run.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Surroundings {
    pub(crate) faults: BTreeSet<Fault>,
    /// For example `billing at http://billing-2:8300`.
    pub(crate) unreachable: BTreeSet<String>,
    /// The shop's URL, if its faults can be changed without credentials.
    #[serde(skip)]
    pub(crate) url_if_unauthenticated: Option<String>,
    /// Whether the run started the shop itself, which rules out outside interference.
    #[serde(skip)]
    pub(crate) is_own_shop: bool,
}

impl Surroundings {
    /// Adds the shop's current faults and unreachable instances. Adds nothing if the run started the shop
    /// itself, or if the shop does not respond.
    pub(crate) async fn probe(&mut self, target: &Target) {
        self.is_own_shop = target.is_own();
        if self.is_own_shop {
            return;
        }
        self.url_if_unauthenticated = target.url_if_unauthenticated().map(str::to_owned);

        let shop = target.shop.without_retries();
        let Ok(response) = shop.faults().await else { return };
        self.faults.extend(Fault::all_in(&response));

        // `unreachable` includes instances with fault injection disabled, so cross-check their health in the
        // topology.
        let unreachable_urls = Vec::<String>::deserialize(&response["unreachable"]).unwrap_or_default();
        let topology = shop.topology().await.unwrap_or_default();
        let services =
            topology.services.iter().flat_map(|it| it.instances.iter().map(|instance| (&*it.name, instance)));
        let members = topology.cluster.nodes.iter().map(|node| ("a lock member", &node.instance));
        for (name, InstanceView { url, health, .. }) in services.chain(members) {
            if *health != Health::Up && unreachable_urls.contains(url) {
                self.unreachable.insert(format!("{name} at {url}"));
            }
        }
    }

    /// Returns the faults that can affect any buyer. Scoped faults cannot match a run's newly created events.
    pub(crate) fn unscoped_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| fault.rule.scope.is_none())
    }

    /// Whether the probes found nothing that could have disturbed the run.
    pub(crate) fn is_undisturbed(&self) -> bool {
        self.unscoped_faults().next().is_none() && self.unreachable.is_empty()
    }
}
