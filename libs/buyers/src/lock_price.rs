//! Measures lock overhead: the time spent waiting for, holding and releasing a lock (the lock's *price*), and
//! the number of grants.
//!
//! Each instance exports counters per strategy (`GET /metrics`). The results are the differences between two
//! scrapes, one before and one after the measurement.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use ticketing_types::{ChargeStrategy, Strategy};
use utoipa::ToSchema;

use crate::Plan;

const GRANTS_METRIC: &str = "lock_grants_total";
const REFUSED_WRITES_METRIC: &str = "refused_writes_total";
const LOST_LOCKS_METRIC: &str = "lost_locks_total";
const SECTIONS_METRIC: &str = "critical_sections_total";
const SECTION_SECONDS_METRIC: &str = "critical_section_seconds_total";
const START_TIME_METRIC: &str = "process_start_time_seconds";

/// Mean milliseconds per critical section.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = LockPrice)]
pub struct LockTimings {
    /// In the queue for the lock.
    #[serde(serialize_with = "ticketing_types::milliseconds::rounded")]
    pub waiting: f64,
    /// With the lock: reading and writing the stock.
    #[serde(serialize_with = "ticketing_types::milliseconds::rounded")]
    pub holding: f64,
    /// Until the lock is free again.
    #[serde(serialize_with = "ticketing_types::milliseconds::rounded")]
    pub releasing: f64,
}

/// The metrics of all instances at one moment.
#[derive(Debug, Clone, Default)]
pub struct LockCounters {
    /// Prometheus text by service and instance URL. `None` if the scrape failed.
    pub(crate) instances: BTreeMap<(&'static str, String), Option<String>>,
}

/// How the services used their locks between two scrapes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LockUse {
    /// Inventory's mean lock timings, if its strategy uses a lock.
    pub price: Option<LockTimings>,
    /// Lock grants, for each service that reported a count.
    pub grants: BTreeMap<&'static str, f64>,
    /// Writes rejected by the database, for each service that reported a count.
    pub refused_writes: BTreeMap<&'static str, u64>,
    /// The services in which an instance fell back to a unique constraint, as it does without a lock cluster.
    pub without_lock: BTreeSet<&'static str>,
    /// Whether a billing instance stopped or started. Stopping loses in-flight payment gateway responses.
    pub billing_restarted: bool,
}

impl LockUse {
    /// Returns the grants of each service divided by the sales. Empty if there were no sales.
    pub fn grants_per_sale(&self, sales: u64) -> BTreeMap<String, f64> {
        if sales == 0 {
            return BTreeMap::new();
        }
        self.grants.iter().map(|(service, grants)| (service.to_string(), grants / sales as f64)).collect()
    }
}

impl LockCounters {
    /// The services that take locks.
    pub const SERVICES: [&'static str; 3] = ["inventory", "checkout", "billing"];

    /// Returns the counter increases since an earlier scrape, for the plan's strategies.
    pub fn since(&self, earlier: &Self, plan: &Plan) -> LockUse {
        let mut lock_use = LockUse {
            price: self.price(earlier, plan.strategy),
            billing_restarted: self.has_restarted(earlier, "billing"),
            ..LockUse::default()
        };
        for service in Self::SERVICES {
            // Inventory protects the seats, and the other services protect the money.
            let strategy =
                if service == "inventory" { plan.strategy.name() } else { plan.charge_strategy().name() };

            if let Some(grants) = self.increase(earlier, service, GRANTS_METRIC, &[strategy]) {
                lock_use.grants.insert(service, grants);
            }
            if let Some(writes) = self.increase(earlier, service, REFUSED_WRITES_METRIC, &[strategy]) {
                lock_use.refused_writes.insert(service, writes as u64);
            }
            if self.has_used_unique_instead(earlier, service, plan.charge_strategy()) {
                lock_use.without_lock.insert(service);
            }
        }
        lock_use
    }

    /// Returns how many holders have lost their lock since an earlier scrape, for each service whose
    /// instances all responded to both.
    pub(crate) fn lost_locks_since(&self, earlier: &Self) -> BTreeMap<&'static str, u64> {
        let count =
            |service| Some((service, self.increase(earlier, service, LOST_LOCKS_METRIC, &[])? as u64));
        Self::SERVICES.into_iter().filter_map(count).collect()
    }

    /// Whether an instance ran critical sections with the `unique` strategy, and none with `requested`.
    fn has_used_unique_instead(&self, earlier: &Self, service: &str, requested: ChargeStrategy) -> bool {
        self.scrape_pairs(earlier, service).any(|(before, now)| {
            let (Some(before), Some(now)) = (before, now) else { return false };
            let has_used = |strategy: ChargeStrategy| {
                let sections = |metrics| sum_series(metrics, SECTIONS_METRIC, &[strategy.name()]);
                sections(now) > sections(before)
            };
            has_used(ChargeStrategy::Unique) && !has_used(requested)
        })
    }

    /// Returns inventory's mean lock timings, or `None` if no critical section with a lock was measured.
    fn price(&self, earlier: &Self, strategy: Strategy) -> Option<LockTimings> {
        if !strategy.takes_lock() {
            return None; // its critical sections are timed too, but they hold no lock
        }

        let sections = self.increase(earlier, "inventory", SECTIONS_METRIC, &[strategy.name()])?;
        let mean_ms = |phase| {
            let seconds =
                self.increase(earlier, "inventory", SECTION_SECONDS_METRIC, &[strategy.name(), phase]);
            seconds.unwrap_or(0.0) * 1000.0 / sections
        };
        let price = LockTimings {
            waiting: mean_ms("waiting"),
            holding: mean_ms("holding"),
            releasing: mean_ms("releasing"),
        };
        if sections > 0.0 { Some(price) } else { None }
    }

    /// Returns how much a counter has grown in all instances of a service, or `None` if that is not known.
    fn increase(&self, earlier: &Self, service: &str, counter: &str, labels: &[&str]) -> Option<f64> {
        if self.has_restarted(earlier, service) {
            return None;
        }

        let mut total = None;
        for (before, now) in self.scrape_pairs(earlier, service) {
            // A failed scrape makes the total unknown. An instance without the series just adds nothing.
            let Some(value_now) = sum_series(now?, counter, labels) else { continue };
            let value_before = sum_series(before?, counter, labels).unwrap_or(0.0);
            *total.get_or_insert(0.0) += value_now - value_before;
        }
        total
    }

    /// Whether an instance of the service restarted, or responded to only one of the two scrapes.
    fn has_restarted(&self, earlier: &Self, service: &str) -> bool {
        self.scrape_pairs(earlier, service).any(|pair| match pair {
            (Some(before), Some(now)) => {
                sum_series(now, START_TIME_METRIC, &[]) != sum_series(before, START_TIME_METRIC, &[])
            }
            (before, now) => before.is_some() != now.is_some(),
        })
    }

    /// Returns the earlier and the current metrics of each instance of a service. An instance discovered
    /// through DNS may appear in only one of the scrapes.
    fn scrape_pairs<'a>(
        &'a self,
        earlier: &'a Self,
        service: &'a str,
    ) -> impl Iterator<Item = (Option<&'a str>, Option<&'a str>)> {
        let keys: BTreeSet<_> = earlier.instances.keys().chain(self.instances.keys()).collect();
        keys.into_iter().filter(move |(name, _)| *name == service).map(move |key| {
            let metrics = |scrape: &'a Self| scrape.instances.get(key).and_then(Option::as_deref);
            (metrics(earlier), metrics(self))
        })
    }
}

/// Sums the series of a counter that have all these label values. `None` if there is no such series.
///
/// Each series is a line such as `lock_grants_total{strategy="raft"} 12`.
fn sum_series(metrics: &str, counter: &str, labels: &[&str]) -> Option<f64> {
    metrics
        .lines()
        .filter_map(|line| line.strip_prefix(counter)?.strip_prefix('{')?.rsplit_once(' '))
        .filter(|(series, _)| labels.iter().all(|label| series.contains(&format!("=\"{label}\""))))
        .filter_map(|(_, value)| value.parse::<f64>().ok())
        .reduce(|total, value| total + value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunId;

    /// Returns the lock use while each service's count of critical sections goes from `before` to `after`.
    /// Every ten sections add one grant and one second of waiting. The `raft-early` series must be ignored,
    /// although its label starts with `raft`. A lower count comes from a restarted process.
    fn lock_use_between(strategy: Strategy, before: u32, after: u32) -> LockUse {
        let scrape = |sections: u32| {
            let metrics = format!(
                "# TYPE critical_sections counter\n\
                 critical_sections_total{{strategy=\"{strategy}\"}} {sections}\n\
                 critical_sections_total{{strategy=\"raft-early\"}} {sections}\n\
                 critical_section_seconds_total{{strategy=\"{strategy}\",phase=\"waiting\"}} {tenth}\n\
                 critical_section_seconds_total{{strategy=\"{strategy}\",phase=\"holding\"}} 0.5\n\
                 refused_writes_total{{strategy=\"{strategy}\"}} {sections}\n\
                 lock_grants_total{{strategy=\"{strategy}\"}} {tenth}\n\
                 process_start_time_seconds{{service=\"any\"}} {started}\n",
                tenth = sections / 10,
                started = u8::from(sections < before)
            );
            let instances = LockCounters::SERVICES.map(|name| ((name, String::new()), Some(metrics.clone())));
            LockCounters { instances: instances.into() }
        };
        scrape(after).since(&scrape(before), &Plan::new(RunId::named("test"), strategy))
    }

    #[test]
    fn the_price_is_the_mean_of_the_sections_between_two_readings() {
        // 20 sections share 2 seconds of waiting and 2 grants.
        let lock_use = lock_use_between(Strategy::Raft, 10, 30);
        assert_eq!(lock_use.price, Some(LockTimings { waiting: 100.0, holding: 0.0, releasing: 0.0 }));
        assert_eq!(lock_use.grants_per_sale(20)["inventory"], 0.1);
        assert_eq!(lock_use_between(Strategy::Raft, 10, 10).price, None);
    }

    #[test]
    fn refused_writes_are_unknown_unless_all_instances_have_counted_them() {
        assert_eq!(lock_use_between(Strategy::Raft, 10, 30).refused_writes["billing"], 20);

        let plan = Plan::new(RunId::named("test"), Strategy::Raft);
        let counted = Some("refused_writes_total{strategy=\"raft\"} 0".to_owned());
        // The metrics of two instances, and the expected count.
        let cases = [
            ([counted.clone(), counted.clone()], Some(&0)),
            ([counted, None], None),
            ([Some(String::new()), Some(String::new())], None),
        ];
        for (metrics, expected) in cases {
            let instances = ["a", "b"].map(|url| ("billing", url.to_owned())).into_iter().zip(metrics);
            let scrape = LockCounters { instances: instances.collect() };
            assert_eq!(scrape.since(&scrape, &plan).refused_writes.get("billing"), expected);
        }
    }

    #[test]
    fn a_strategy_without_a_lock_has_no_price() {
        for strategy in [Strategy::None, Strategy::Atomic, Strategy::Optimistic] {
            assert_eq!(lock_use_between(strategy, 10, 30).price, None, "{strategy}");
        }
    }

    #[test]
    fn a_restart_is_detected_even_if_no_counter_decreased() {
        let scrape_new_process = || {
            let metrics = service_kit::metrics::Metrics::new("billing", "billing-1").encode();
            LockCounters { instances: [(("billing", String::new()), Some(metrics))].into() }
        };
        let first = scrape_new_process();
        let second = scrape_new_process();

        assert!(second.has_restarted(&first, "billing"));
        assert!(!first.has_restarted(&first, "billing"));
    }

    #[test]
    fn an_instance_that_is_no_longer_listed_has_stopped() {
        let scrape = |urls: &[&str]| LockCounters {
            instances: urls.iter().map(|&url| (("billing", url.to_owned()), Some(String::new()))).collect(),
        };
        assert!(scrape(&["a"]).has_restarted(&scrape(&["a", "b"]), "billing"));
    }

    #[test]
    fn an_instance_that_was_restarted_gives_no_figures() {
        assert_eq!(
            lock_use_between(Strategy::Raft, 30, 10),
            LockUse { billing_restarted: true, ..LockUse::default() }
        );
    }
}
