//! [`EventLog`]: logs the rounds, injected faults and outages that the box office sees.
//!
//! `docker compose up` shows only the box office's log, so these lines must tell the story by themselves.
//! They are never rate-limited.

use std::collections::{BTreeMap, BTreeSet};

use buyers::topology::{Health, InstanceView, Topology};
use buyers::{Plan, RoundReport};
use kit_text::input::without_password;
use parking_lot::Mutex;
use service_core::faults::{Percent, Rule};
use ticketing_types::audit::Verdict;
use ticketing_types::id::shorten_uuids;
use ticketing_types::log::BOX_OFFICE;
use tracing::Level;

/// Logs bad news as a warning, and good news at `info`. If `info` is disabled, good news is a warning too, so
/// that a log that shows a problem also shows its end.
macro_rules! log_news {
    ($log:expr, $news:expr, $($line:tt)+) => {
        if $news == News::Good && tracing::event_enabled!(target: BOX_OFFICE, Level::INFO) {
            tracing::event!(
                target: BOX_OFFICE, parent: None, Level::INFO, service.instance = $log.instance, $($line)+
            )
        } else {
            tracing::event!(
                target: BOX_OFFICE, parent: None, Level::WARN, service.instance = $log.instance, $($line)+
            )
        }
    };
}

#[derive(PartialEq)]
enum News {
    Good,
    Bad,
}

/// Remembers what it has logged, so that only changes appear.
pub(crate) struct EventLog {
    instance: String,
    /// The fault points that were armed through this box office.
    armed_points: Mutex<BTreeSet<String>>,
    readiness: Mutex<Readiness>,
}

/// The results of the last check. A part has none until it was ready once: starting is not an outage.
#[derive(Default)]
struct Readiness {
    shop: Option<bool>,
    by_url: BTreeMap<String, bool>,
}

impl EventLog {
    pub(crate) fn new(instance: &str) -> Self {
        Self { instance: instance.to_owned(), armed_points: Mutex::default(), readiness: Mutex::default() }
    }

    /// Logs a round's protections and damage. `detail` says why there is no `report`.
    pub(crate) fn round_ended(
        &self,
        plan: &Plan,
        status: &str,
        report: Option<&RoundReport>,
        detail: Option<&str>,
    ) {
        // Counts that the audit could not make are left out, because a 0 would deny any damage.
        let counts = report.filter(|report| report.is_counted());
        let storm = counts.and_then(|report| report.storm.as_ref());
        let is_clean = counts.is_some_and(|report| {
            matches!(report.verdict, buyers::Verdict::Pass | buyers::Verdict::Untested)
        });
        let event = plan.event_id(0);
        log_news!(
            self,
            if is_clean { News::Good } else { News::Bad },
            strategy = plan.strategy.name(),
            charge_strategy = plan.charge_strategy().name(),
            payment_key = plan.payment_key().name(),
            buyers = plan.buyers,
            seats = plan.capacity * plan.events,
            tickets = counts.map(|report| report.sold),
            oversold = counts.map(|report| report.oversold),
            extra_charges = counts.map(|report| report.double_charged),
            storm_extra_charges = storm.map(|storm| storm.double_charged),
            failed_checks = report.and_then(failed_checks),
            fault = plan.fault.as_ref().map(ToString::to_string),
            audit = is_clean.then_some("no damage"),
            verdict = report.map(|report| report.verdict.round_name()),
            status,
            detail,
            %event,
            "a round ended"
        );
    }

    pub(crate) fn fault_set(&self, point: &str, rule: &Rule) {
        self.armed_points.lock().insert(point.to_owned());
        let percent = (rule.percent != Percent::default()).then_some(rule.percent.get());
        // The scope may be a purchase's id, which is enough to cancel it.
        let scope = rule.scope.as_deref().map(shorten_uuids);
        let effect = &rule.effect;
        log_news!(self, News::Bad, fault.point = point, fault.effect = %effect, percent, scope, "fault set");
    }

    /// Logs nothing for a point that was not armed: clients also clear faults as a precaution.
    pub(crate) fn fault_cleared(&self, point: &str) {
        if self.armed_points.lock().remove(point) {
            log_news!(self, News::Good, fault.point = point, "fault cleared");
        }
    }

    /// Logs that this many instances did not confirm the clearing. The point still counts as armed.
    pub(crate) fn fault_partly_cleared(&self, point: &str, unreachable: usize) {
        if self.armed_points.lock().contains(point) {
            log_news!(self, News::Bad, fault.point = point, unreachable, "fault may still be set");
        }
    }

    /// Logs each instance whose readiness has changed, and then the whole shop's.
    pub(crate) fn checked(&self, topology: &Topology, unready_reasons: &[String]) {
        let mut readiness = self.readiness.lock();
        let before = std::mem::take(&mut *readiness);

        for (upstream, instance) in instances(topology) {
            let was_ready = before.by_url.get(&instance.url);
            let is_ready = instance.health == Health::Up;
            let url = without_password(&instance.url);
            let reason = instance.detail.as_deref();
            match (was_ready, is_ready) {
                (None, false) => continue,
                (Some(true), false) => {
                    log_news!(self, News::Bad, upstream, url, reason, "an instance is not ready")
                }
                (Some(false), true) => {
                    log_news!(self, News::Good, upstream, url, "an instance is ready again")
                }
                _ => {}
            }
            readiness.by_url.insert(instance.url.clone(), is_ready);
        }

        let reason = unready_reasons.join(", ");
        let is_ready = reason.is_empty();
        match (before.shop, is_ready) {
            (None, false) => return,
            (Some(true), false) => log_news!(self, News::Bad, reason, "the shop is not ready"),
            (Some(false), true) => log_news!(self, News::Good, "the shop is ready again"),
            _ => {}
        }
        readiness.shop = Some(is_ready);
    }
}

/// Lists the violated invariants, because not all damage has a count: a wrong stock violates only I1.
fn failed_checks(report: &RoundReport) -> Option<String> {
    let failed = report.checks.iter().filter(|(_, check)| check.verdict == Verdict::Fail);
    let names: Vec<_> = failed.map(|(name, _)| name.to_string()).collect();
    (!names.is_empty()).then(|| names.join(","))
}

/// Returns all instances and members, each with its service's name.
fn instances(topology: &Topology) -> Vec<(&str, &InstanceView)> {
    let mut instances = Vec::new();
    for service in &topology.services {
        instances.extend(service.instances.iter().map(|instance| (service.name.as_str(), instance)));
    }
    instances.extend(topology.cluster.nodes.iter().map(|node| ("lock-node", &node.instance)));
    instances
}
