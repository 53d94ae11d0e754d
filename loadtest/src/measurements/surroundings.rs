//! [`Surroundings`]: what was wrong with a running shop, apart from what the load test does to it.
//!
//! A fault stays on until it is switched off, so one of an earlier demonstration can change the result of a
//! run. The shop is asked before and after the run. A fault that is on only in between is not seen.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::target::Target;

/// The faults that were on, and the instances that did not answer.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct Surroundings {
    pub(crate) faults: BTreeSet<Fault>,
    /// For example `billing at http://billing-2:8300`.
    pub(crate) unreachable: BTreeSet<String>,
    /// The URL of the shop, if a request needs no secret to change its faults.
    #[serde(skip)]
    pub(crate) open_url: Option<String>,
    /// Whether the run has started the shop itself, so that nothing else has disturbed it.
    #[serde(skip)]
    pub(crate) is_own_shop: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Fault {
    pub(crate) point: String,
    pub(crate) rule: Rule,
}

/// The effect is text, because a later shop may know more effects.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rule {
    pub(crate) effect: String,
    pub(crate) percent: u8,
    /// The only event, purchase or payment that has the fault.
    pub(crate) scope: Option<String>,
}

impl Surroundings {
    /// Adds what the shop reports now. A shop that does not answer adds nothing.
    pub(crate) async fn look_at(&mut self, target: &Target) {
        self.is_own_shop = target.is_own();
        if self.is_own_shop {
            return;
        }
        self.open_url = target.open_url().map(str::to_owned);
        let shop = target.shop.without_retries();
        let Ok(view) = shop.faults().await else { return };
        // A point that is switched off has no rule.
        let points = view["points"].as_array().into_iter().flatten();
        self.faults.extend(points.filter_map(|point| Fault::deserialize(point).ok()));

        // This list also has the instances that allow no faults, so their health must confirm it.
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

    /// Returns the faults that hit all buyers. A run has new events, so no scope names one of them.
    pub(crate) fn general_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| fault.rule.scope.is_none())
    }

    /// Whether a fault pauses the requests of this service while they hold its lock.
    pub(crate) fn pauses_holders_in(&self, service: &str) -> bool {
        let section = format!("{service}.critical-section");
        self.general_faults().any(|fault| fault.point == section && fault.rule.effect.starts_with("pause"))
    }

    /// Whether nothing is known that could have disturbed the run.
    pub(crate) fn is_calm(&self) -> bool {
        self.general_faults().next().is_none() && self.unreachable.is_empty()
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
