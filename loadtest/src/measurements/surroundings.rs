//! [`Surroundings`]: faults and outages on a running shop that the load test did not cause.
//!
//! An injected fault stays active until it is removed, so one left over from a demonstration can change a
//! run's result. The shop is probed before and after the run, so a fault that is active only in between is
//! missed.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::target::Target;

/// The injected faults and unreachable instances that were observed before or after a run.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Surroundings {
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

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(crate) point: String,
    pub(crate) rule: Rule,
}

/// What a fault does. `effect` is a string, because a newer shop may support more effects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rule {
    pub(crate) effect: String,
    pub(crate) percent: u8,
    /// Limits the fault to one event, purchase or payment.
    pub(crate) scope: Option<String>,
}

impl Surroundings {
    /// Adds the shop's current faults and unreachable instances. Adds nothing if the shop does not respond.
    pub(crate) async fn probe(&mut self, target: &Target) {
        self.is_own_shop = target.is_own();
        if self.is_own_shop {
            return;
        }
        self.url_if_unauthenticated = target.url_if_unauthenticated().map(str::to_owned);
        let shop = target.shop.without_retries();
        let Ok(view) = shop.faults().await else { return };
        // Inactive fault points have no rule, so they fail to deserialize and are skipped.
        let points = view["points"].as_array().into_iter().flatten();
        self.faults.extend(points.filter_map(|point| Fault::deserialize(point).ok()));

        // `unreachable` includes instances with fault injection disabled, so cross-check their health in the
        // topology.
        let silent = Vec::<String>::deserialize(&view["unreachable"]).unwrap_or_default();
        let topology = shop.topology().await.unwrap_or_default();
        let services = topology["services"].as_array().into_iter().flatten();
        let services = services.map(|it| (it["name"].as_str().unwrap_or_default(), &it["instances"]));
        for (name, instances) in services.chain([("a lock member", &topology["cluster"]["nodes"])]) {
            let unhealthy = instances.as_array().into_iter().flatten().filter(|it| it["health"] != "up");
            let urls = unhealthy.filter_map(|instance| silent.iter().find(|url| instance["url"] == **url));
            self.unreachable.extend(urls.map(|url| format!("{name} at {url}")));
        }
    }

    /// Returns the faults that can affect any buyer. Scoped faults cannot match a run's newly created events.
    pub(crate) fn unscoped_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| fault.rule.scope.is_none())
    }

    /// Whether a fault pauses the requests of this service while they hold its lock.
    pub(crate) fn pauses_holders_in(&self, service: &str) -> bool {
        let section = format!("{service}.critical-section");
        self.unscoped_faults().any(|fault| fault.point == section && fault.rule.effect.starts_with("pause"))
    }

    /// Whether the probes found nothing that could have disturbed the run.
    pub(crate) fn is_undisturbed(&self) -> bool {
        self.unscoped_faults().next().is_none() && self.unreachable.is_empty()
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Rule { effect, percent, scope } = &self.rule;
        write!(f, "{}={}", self.point.escape_debug(), effect.escape_debug())?;
        if *percent < 100 {
            write!(f, " for {percent} %")?;
        }
        match scope {
            Some(scope) => write!(f, " (only for {})", scope.escape_debug()),
            None => Ok(()),
        }
    }
}
