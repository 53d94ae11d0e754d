//! Compares a sale with an earlier one from `--baseline-file`.
//!
//! Overall latency would mislead. A shop with a lock returns more "sold out" responses, which are fast, so it
//! looks faster even though each ticket takes longer. So this lists the settings that differ, then compares
//! each kind of response separately.

use std::collections::BTreeMap;

use super::{Latencies, RunStats, TIME_TO_SOLD_OUT, TIME_TO_TICKET, time};

/// Overall latencies are comparable only if the fraction of responses with a ticket differs by at most this.
const TICKET_SHARE_DIFFERENCE_MAX: f64 = 0.01;

/// The HTTP status of a response with a ticket.
const STATUS_CREATED: u16 = 201;

impl RunStats {
    /// Returns the changes since the baseline, as labelled lines.
    pub(crate) fn changes_since(&self, baseline: &Self) -> Vec<(&'static str, String)> {
        let Some(now) = self.tickets else { return Vec::new() };
        let before = baseline.tickets;

        let to_ticket = describe_latency_change(before.and_then(|tickets| tickets.ticket_ms), now.ticket_ms);
        let to_ticket =
            to_ticket.unwrap_or_else(|| "unknown: one of the two runs has no such time".to_owned());
        let mut lines =
            vec![("settings", self.describe_setting_changes(baseline)), (TIME_TO_TICKET, to_ticket)];
        let to_sold_out =
            describe_latency_change(before.and_then(|tickets| tickets.sold_out_ms), now.sold_out_ms);
        lines.extend(to_sold_out.map(|text| (TIME_TO_SOLD_OUT, text)));

        // (name, baseline, this run). A count is left out if either run lacks it.
        let counts = [
            ("tickets", before.and_then(|tickets| tickets.sold), now.sold),
            ("oversold", before.and_then(|tickets| tickets.oversold), now.oversold),
            ("extra charges", before.and_then(|tickets| tickets.double_charged), now.double_charged),
            ("errors", Some(baseline.total.errors.cast_signed()), Some(self.total.errors.cast_signed())),
        ];
        let counts =
            counts.iter().filter_map(|&(name, old, new)| Some(format!("{name} {} → {}", old?, new?)));
        lines.push(("counts", counts.collect::<Vec<_>>().join(", ")));
        lines
    }

    /// Whether the mix of responses is close enough to the baseline's to compare overall latencies. Always
    /// true for a k6 script, which has no ticket statistics.
    pub(crate) fn has_same_mix_as(&self, baseline: &Self) -> bool {
        let shares = self.share_of_tickets().zip(baseline.share_of_tickets());
        self.tickets.is_none()
            || shares.is_some_and(|(now, before)| (now - before).abs() <= TICKET_SHARE_DIFFERENCE_MAX)
    }

    fn share_of_tickets(&self) -> Option<f64> {
        Some(self.total.statuses.get(&STATUS_CREATED)?.count as f64 / self.total.count as f64)
    }

    /// Lists the settings that differ from the baseline's, as in "strategy none → raft".
    fn describe_setting_changes(&self, baseline: &Self) -> String {
        let before = baseline.known_options();
        let mut differences = Vec::new();
        let mut is_complete = !self.options.is_empty();
        for (name, now) in self.known_options() {
            match before.get(&name) {
                Some(before) if *before == now => {}
                Some(before) => differences.push(format!("{name} {} → {now}", before.escape_debug())),
                None => is_complete = false,
            }
        }

        if !is_complete {
            differences.push("an earlier version did not record all settings".to_owned());
        }
        if differences.is_empty() { "the same".to_owned() } else { differences.join("; ") }
    }

    /// Returns the recorded settings. Older reports have none, so three are recovered from the title and
    /// ticket statistics.
    fn known_options(&self) -> BTreeMap<String, String> {
        let Some(tickets) = self.tickets.filter(|_| self.options.is_empty()) else {
            // Reports before 0.15 lack these two, which could not be changed then.
            let defaults =
                [("rate", "closed loop"), ("quantity", "1")].map(|(a, b)| (a.to_owned(), b.to_owned()));
            return defaults
                .into_iter()
                .filter(|_| !self.options.is_empty())
                .chain(self.options.clone())
                .collect();
        };

        // A sale's title ends with its strategy.
        let strategy = self.title.rsplit(' ').next().unwrap_or_default().to_owned();
        let options = [
            ("strategy", strategy),
            ("events", tickets.events.to_string()),
            ("seats", tickets.seats.to_string()),
        ];
        options.map(|(name, value)| (name.to_owned(), value)).into()
    }
}

/// Compares the median and p95, if both runs have them.
fn describe_latency_change(before: Option<Latencies>, now: Option<Latencies>) -> Option<String> {
    let (before, now) = before.zip(now)?;
    let ratio = now.p50 / before.p50;
    let [p50_before, p50, p95_before, p95] = [before.p50, now.p50, before.p95, now.p95].map(time);
    Some(format!("median {p50_before} → {p50} ms ({ratio:.2} ×), p95 {p95_before} → {p95} ms"))
}
