//! The bar charts for the `last-tickets` experiment and for a sale's costs, with one bar per strategy.

use buyers::stats::ServedWithin;
use buyers::{LockTimings, SideReport, Verdict};
use ticketing_types::checkout::EVENT_PERMITS;
use ticketing_types::{Strategy, plural};

use super::axis::Axis;
use crate::measurements::costs::Costs;
use crate::measurements::experiment_report::side_name;
use crate::measurements::stats::{P99_SAMPLES_MIN, time};

/// A chart of stacked bars, which `templates/charts.html` renders.
pub(crate) struct Chart {
    pub(crate) title: &'static str,
    /// Tells the reader what the chart includes and omits.
    pub(crate) note: String,
    /// The name of each segment of a bar.
    pub(crate) legend: Vec<&'static str>,
    pub(crate) axis: Axis,
    pub(crate) bars: Vec<Bar>,
}

/// A stacked bar: its name, segment values and caption.
pub(crate) struct Bar {
    pub(crate) name: &'static str,
    segments: Vec<f64>,
    /// The caption.
    pub(crate) words: String,
    /// Whether the bar ends in an unbounded segment, for buyers who were never served.
    pub(crate) is_endless: bool,
}

impl Chart {
    /// Charts how many tickets each strategy sold and oversold.
    pub(crate) fn sold(strategies: &[&SideReport]) -> Self {
        let bars: Vec<_> = strategies.iter().copied().filter_map(sold_bar).collect();
        Self {
            title: "The last tickets: how many were sold",
            note: format!(
                "The worst round of each strategy. Each checkout instance admits at most {EVENT_PERMITS} \
                 purchases of an event at once. Only these can race, so more buyers do not always oversell \
                 more."
            ),
            legend: vec!["tickets with a seat", "oversold: tickets without a seat"],
            axis: axis("tickets sold", &bars),
            bars,
        }
    }

    /// Charts the time that a request spends queueing and locking. Has no bars if no shown strategy takes a
    /// lock.
    pub(crate) fn lock_price(strategies: &[&SideReport]) -> Self {
        let is_protected = |strategy: &&SideReport| {
            (strategy.name.takes_lock() || strategy.name.never_oversells()) && !has_oversold(strategy)
        };
        let shown = strategies.iter().copied().filter(is_protected);
        let has_lock = shown.clone().any(|strategy| strategy.name.takes_lock());
        let bars = if has_lock { shown.map(lock_price_bar).collect() } else { Vec::new() };
        Self {
            title: "The cost of inventory's lock",
            note: "A purchase first waits in checkout's admission queue, with or without a lock. That wait \
                   is measured for purchases that got a ticket, and excludes the time before a retry. Extra \
                   tickets lengthen it, so unprotected strategies are left out."
                .to_owned(),
            legend: vec!["in the admission queue", "waiting for the lock", "holding it", "releasing it"],
            axis: axis("milliseconds per request, on average", &bars),
            bars,
        }
    }

    /// Charts buyer latency, but only for strategies that do the same work. A lock would look fast next to a
    /// strategy that sells ten times as many tickets.
    pub(crate) fn waiting(strategies: &[&SideReport]) -> Self {
        let (shown, others): (Vec<&SideReport>, Vec<_>) = strategies
            .iter()
            .partition(|strategy| strategy.name.never_oversells() && !has_oversold(strategy));

        let mut note =
            "All buyers send at the same moment, so this includes their time in queues, and their retries."
                .to_owned();
        if !others.is_empty() {
            let names: Vec<_> = others.iter().map(|strategy| side_name(strategy.name.name())).collect();
            note += &format!(
                " Strategies that can oversell ({}) are left out, because they do more work. They sell extra \
                 tickets, or ask the database again, where the others respond with \"sold out\" from memory.",
                names.join(", ")
            );
        }
        if shown.iter().any(|strategy| strategy.name.is_optimistic()) {
            let names: Vec<_> = Strategy::ALL
                .iter()
                .filter(|strategy| strategy.is_optimistic())
                .map(|strategy| strategy.name())
                .collect();
            note += &format!(
                " {} wait for no lock, but lose time when they retry a rejected write.",
                names.join(" and ")
            );
        }

        let mut rounds = shown.iter().flat_map(|strategy| &strategy.rounds);
        let has_few_buyers = rounds.all(|round| round.buyers < P99_SAMPLES_MIN as i64);
        let bars: Vec<_> = shown.into_iter().map(latency_bar).collect();
        Self {
            title: "Time until a ticket or a rejection",
            note,
            legend: vec!["median", "p95", if has_few_buyers { "max" } else { "p99" }],
            axis: axis("milliseconds after the buyer's click", &bars),
            bars,
        }
    }

    /// Charts each strategy's time to a ticket in a sale.
    pub(crate) fn ticket_times(costs: &Costs) -> Self {
        let (tail_name, tail) = costs.tail();
        let bars = costs.strategies.iter().filter_map(|cost| {
            let ms = cost.ticket_ms?;
            let (p50, p95, tail) = (ms.p50, ms.p95, tail(ms));
            let words = format!("{} ms", [p50, p95, tail].map(time).join(", "));
            Some(Bar {
                name: cost.strategy.name(),
                segments: vec![p50, p95 - p50, tail - p95],
                words,
                is_endless: false,
            })
        });
        let bars: Vec<_> = bars.collect();
        Self {
            title: "Time to a ticket",
            note: "The medians over the rounds.".to_owned(),
            legend: vec!["median", "p95", tail_name],
            axis: axis("milliseconds after the buyer's arrival", &bars),
            bars,
        }
    }

    /// Returns the width of each segment, in percent.
    pub(crate) fn widths(&self, bar: &Bar) -> Vec<f64> {
        bar.segments.iter().map(|&segment| self.axis.percent(segment)).collect()
    }

    pub(crate) fn has_endless_bar(&self) -> bool {
        self.bars.iter().any(|bar| bar.is_endless)
    }
}

fn has_oversold(strategy: &SideReport) -> bool {
    strategy.rounds.iter().any(|round| round.oversold > 0)
}

fn axis(label: &'static str, bars: &[Bar]) -> Axis {
    // An endless bar must look longer than all others.
    let headroom = if bars.iter().any(|bar| bar.is_endless) { 1.2 } else { 1.0 };
    Axis::new(label, bars.iter().map(|bar| bar.segments.iter().sum::<f64>() * headroom))
}

fn bar(strategy: &SideReport, segments: Vec<f64>, caption: String) -> Bar {
    Bar { name: side_name(strategy.name.name()), segments, words: caption, is_endless: false }
}

/// Builds a bar from the tickets with and without a seat in the worst round. `None` if no round ran.
fn sold_bar(strategy: &SideReport) -> Option<Bar> {
    let round = strategy.rounds.iter().max_by_key(|round| round.oversold)?;
    let seats = plural(round.capacity, "seat");
    let caption = match round.oversold {
        0 if strategy.verdict == Verdict::Unknown => "unknown".to_owned(),
        0 => format!("{} of {seats}", round.sold),
        oversold => format!("{} for {seats}: {oversold} too many", round.sold),
    };
    let with_seat = round.sold - round.oversold;
    Some(bar(strategy, vec![with_seat as f64, round.oversold as f64], caption))
}

/// Builds a bar from the admission wait, followed by the lock's wait, hold and release times.
fn lock_price_bar(strategy: &SideReport) -> Bar {
    let queued_ms = strategy.medians.admission_wait_ms;
    let queued = queued_ms.map_or("unknown".to_owned(), |ms| format!("{ms:.1}"));
    let mut segments = vec![queued_ms.unwrap_or(0.0)];
    let caption = match strategy.medians.lock_price {
        Some(LockTimings { waiting, holding, releasing }) => {
            segments.extend([waiting, holding, releasing]);
            format!("{queued} + {waiting:.1} + {holding:.1} + {releasing:.1} ms")
        }
        None if strategy.name.takes_lock() => format!("{queued} ms; the lock's part is unknown"),
        None => format!("{queued} ms; takes no lock"),
    };
    bar(strategy, segments, caption)
}

/// Builds a bar from latency percentiles over all buyers. Counting only served buyers would flatter a shop
/// that rejects most of them.
fn latency_bar(strategy: &SideReport) -> Bar {
    let ServedWithin { p50, p95, p99 } = strategy.medians.served_within_ms;
    let percentiles = [p50, p95, p99];
    let mut caption =
        percentiles.map(|time| time.map_or("never".to_owned(), |ms| format!("{ms:.0} ms"))).join(", ");
    let unserved: i64 = strategy.rounds.iter().map(|round| round.unserved).sum();
    if unserved > 0 {
        let buyers: i64 = strategy.rounds.iter().map(|round| round.buyers).sum();
        let rounds = plural(strategy.rounds.len(), "round");
        caption += &format!("; {unserved} of {} not served in {rounds}", plural(buyers, "buyer"));
    }

    // Each segment spans from the previous percentile to its own.
    let ends: Vec<f64> = [0.0].into_iter().chain(percentiles.into_iter().flatten()).collect();
    let segments = ends.array_windows().map(|[start, end]| end - start).collect();
    Bar { is_endless: p99.is_none(), ..bar(strategy, segments, caption) }
}

#[cfg(test)]
mod tests {
    use buyers::Medians;

    use super::*;
    use crate::explain::caveats::test_support::empty_side;

    #[test]
    fn the_price_of_a_lock_begins_with_the_admission_queue() {
        let lock_price = Some(LockTimings { waiting: 2400.0, holding: 22.0, releasing: 1.5 });
        for (name, admission_wait_ms, lock_price, total_ms, caption) in [
            (Strategy::Raft, Some(9000.0), lock_price, 11_423.5, "9000.0 + 2400.0 + 22.0 + 1.5 ms"),
            (Strategy::Raft, None, lock_price, 2423.5, "unknown + 2400.0 + 22.0 + 1.5 ms"),
            (Strategy::Raft, Some(300.0), None, 300.0, "300.0 ms; the lock's part is unknown"),
            (Strategy::Atomic, Some(300.0), None, 300.0, "300.0 ms; takes no lock"),
        ] {
            let medians = Medians { admission_wait_ms, lock_price, ..Medians::default() };
            let bar = lock_price_bar(&SideReport { medians, ..empty_side(name, "") });
            assert_eq!(bar.words, caption);
            assert_eq!(bar.segments.iter().sum::<f64>(), total_ms, "{caption}");
        }
    }
}
