//! Collects a sale's settings and ticket statistics for its reports.

use std::collections::BTreeMap;

use buyers::{Burst, Evidence, PurchaseResponse, RoundReport};
use ticketing_types::plural;

use crate::measurements::conditions::Conditions;
use crate::measurements::stats::{Latencies, PercentileMethod, RunStats, TicketStats, sold_but_offered};
use crate::plan::sale::advice::Load;
use crate::plan::sale::schedule::Schedule;
use crate::send::purchases;

/// Combines the audit's counts with the buyers' latencies. Counts that the audit lacks are `None`.
pub(super) fn tickets(evidence: &Evidence, report: &RoundReport) -> TicketStats {
    let Evidence { plan, burst, .. } = evidence;
    let latencies_of = |predicate: fn(&PurchaseResponse) -> bool| {
        Latencies::of(latencies_ms(burst, predicate), PercentileMethod::NearestRank)
    };
    TicketStats {
        events: plan.events,
        seats: report.capacity,
        sold: report.is_counted().then_some(report.sold),
        oversold: report.is_counted().then_some(report.oversold),
        sold_but_offered: evidence.audits().map(sold_but_offered).sum(),
        sold_out: report.sold_out,
        contested: report.protections.contention.last_seats,
        double_clicks: report.protections.contention.double_clicks,
        double_charged: report.is_counted().then_some(report.double_charged),
        ticket_ms: latencies_of(purchases::is_sale),
        sold_out_ms: latencies_of(PurchaseResponse::is_sold_out),
    }
}

/// Returns the latencies of the responses that match `predicate`.
pub(super) fn latencies_ms(burst: &Burst, predicate: fn(&PurchaseResponse) -> bool) -> Vec<f64> {
    let matching = burst.requests().filter(|request| predicate(request.response));
    matching.map(|request| request.latency_ms).collect()
}

/// Fills in the title, and the event and shop settings.
pub(super) fn add_settings(
    stats: &mut RunStats,
    evidence: &Evidence,
    Conditions { shop, profiles, surroundings, .. }: &Conditions,
) {
    let plan = &evidence.plan;
    let charge_strategy = evidence.charge_strategy();
    stats.title = format!("A sale with the strategy {}", plan.strategy);
    stats.settings = format!(
        "{} with {}{}, charge strategy {charge_strategy}, {shop}. {profiles}",
        plural(plan.events, "event"),
        plural(plan.capacity, "seat"),
        if plan.events > 1 { " each" } else { "" },
    );

    let faults: Vec<_> = surroundings.unscoped_faults().map(ToString::to_string).collect();
    let options = [
        ("strategy", plan.strategy.to_string()),
        ("charge strategy", charge_strategy.to_string()),
        ("events", plan.events.to_string()),
        ("seats", (plan.events * plan.capacity).to_string()),
        ("timeout", format!("{} s", plan.request_timeout.as_secs_f64())),
        ("target", shop.to_owned()),
        ("build", profiles.shop.clone()),
        ("faults", if faults.is_empty() { "none".to_owned() } else { faults.join(", ") }),
    ];
    stats.options.extend(options.map(|(name, value)| (name.to_owned(), value)));
}

/// Returns the load settings by name, for comparison with a baseline.
pub(super) fn load_options(schedule: &Schedule, load: Load) -> BTreeMap<String, String> {
    let length = match (schedule.time, schedule.buyers) {
        (Some(time), _) => format!("{:.1} s", time.as_secs_f64()),
        (None, Some(buyers)) => format!("{buyers} buyers"),
        (None, None) => "open".to_owned(),
    };
    let throttle = schedule.throttle_per_s;
    let options = [
        ("users", load.users_max.to_string()),
        ("length", length),
        ("arrival", format!("{:.1} s", schedule.ramp_up.as_secs_f64())),
        ("double clicks", format!("{} %", load.double_clicks)),
        ("throttle", throttle.map_or("none".to_owned(), |per_s| format!("{per_s} per second"))),
    ];
    let rate = schedule.rate.map_or("closed loop".to_owned(), |rate| format!("{rate} per second"));
    let options = options.into_iter().chain([("rate", rate), ("quantity", load.carts.to_string())]);
    options.map(|(name, value)| (name.to_owned(), value)).collect()
}
