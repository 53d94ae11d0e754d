//! The line charts: sales during an election, a race's reads and writes, and the traffic curve.
//!
//! Coordinates are percentages from the bottom left, so the page can stretch the lines without scaling the
//! labels.
//!
//! In the SVG paths, `M` moves to a point, `L` draws a line to one, `H` and `V` draw horizontally and
//! vertically, and `Z` closes an area.

use buyers::failover::{Failover, SEATS};
use ticketing_types::strategy::{Check, Isolation, Lock};

use super::axis::Axis;
use crate::measurements::timeline::Timeline;
use crate::measurements::traffic::{Curve, Point};

/// Maximum sales in a timeline chart. More would be too thin to see.
pub(crate) const SALES_SHOWN: usize = 30;

/// A line chart, which `templates/charts.html` renders.
pub(crate) struct Plot {
    pub(crate) x: Axis,
    pub(crate) y: Axis,
    /// The CSS class and the SVG path of each line or area.
    pub(crate) paths: Vec<(&'static str, String)>,
    /// Each time marker's CSS class, position and label.
    pub(crate) marks: Vec<(&'static str, f64, &'static str)>,
}

impl Plot {
    /// Plots cumulative arrivals and sales during a leader election, and shades the longest pause in sales.
    pub(crate) fn of_failover(failover: &Failover) -> Self {
        let mut marks_ms = Vec::new();
        if let Some(cut) = failover.cut {
            marks_ms.push(("cut", cut.at_ms, "leader partitioned"));
        }
        if let Some(elected) = failover.elected {
            marks_ms.push(("elected", elected.at_ms, "new leader elected"));
        }

        let mark_times_ms = marks_ms.iter().map(|(_, at_ms, _)| at_ms);
        let times_ms = failover.arrivals_ms.iter().chain(&failover.sales_ms).chain(mark_times_ms);
        let x = Axis::new("seconds since the first buyer", times_ms.map(|ms| ms / 1000.0));
        let y = Axis::new("buyers and tickets so far", [failover.arrivals_ms.len() as f64]);
        let x_at = |ms: f64| x.percent(ms / 1000.0);
        // Draws a line that rises by one at each of these times.
        let step_line = |times_ms: &[f64]| {
            let mut path = "M0 0".to_owned();
            for (&ms, count) in times_ms.iter().zip(1..) {
                path += &format!("H{}V{}", x_at(ms), y.percent(count.into()));
            }
            path + "H100"
        };

        let mut paths = Vec::new();
        if let Some(pause) = failover.longest_pause {
            let left = x_at(pause.from_ms);
            let right = x_at(pause.from_ms + pause.length_ms);
            paths.push(("pause", format!("M{left} 0V100H{right}V0Z")));
        }
        paths.push(("seats", format!("M0 {}H100", y.percent(SEATS.into()))));
        paths.push(("arrived", step_line(&failover.arrivals_ms)));
        paths.push(("good", step_line(&failover.sales_ms)));

        let marks = marks_ms.into_iter().map(|(class, ms, label)| (class, x_at(ms), label)).collect();
        Self { paths, marks, x, y }
    }

    /// Plots each of the first sales as a horizontal line from its read of the stock to its write.
    pub(crate) fn of_timeline(timeline: &Timeline) -> Self {
        let sales = &timeline.sales[..timeline.sales.len().min(SALES_SHOWN)];
        let x = Axis::new("milliseconds since the first read", sales.iter().map(|sale| sale.written_ms));
        let y = Axis::new("number of the sale", [sales.len() as f64]);

        let mut paths = Vec::new();
        for (sale, number) in sales.iter().zip(1..) {
            let left = x.percent(sale.read_ms);
            let right = x.percent(sale.written_ms);
            let height = y.percent(number.into());
            let class = if sale.collides { "bad" } else { "good" };
            paths.push((class, format!("M{left} {height}H{right}")));
        }
        Self { paths, marks: Vec::new(), x, y }
    }

    /// Plots oversold tickets against the arrival rate, with and without the lock.
    pub(crate) fn of_traffic(curve: &Curve) -> Self {
        let x = Axis::logarithmic(
            "buyers per second for one event",
            &[1.0, 3.0, 10.0, 30.0, 100.0, 300.0, 1000.0],
        );
        let sides = curve.points.iter().flat_map(|point| [&point.none, &point.raft]);
        let upper_bounds = sides.filter_map(|side| Some(side.too_many_per_1000?.between[1]));
        let y = Axis::powers_of_ten("oversold tickets per 1,000 seats", upper_bounds);
        let locate = |point: &Point, too_many: f64| (x.percent(point.rate.into()), y.percent(too_many));

        // Without the lock, each rate gets a vertical line that spans its confidence interval.
        let error_bars = curve.points.iter().flat_map(|point| {
            let bound = |index: usize| {
                point.none.too_many_per_1000.map(|estimate| locate(point, estimate.between[index]))
            };
            // `None` ends the line, so that it is not joined to the next rate's.
            [bound(0), bound(1), None]
        });
        let mut paths = vec![("bad range", line(error_bars))];

        // Each side gets a line through its estimates, and a dot on each of them.
        let (none, raft): (Vec<_>, Vec<_>) =
            curve.points.iter().map(|point| (&point.none, &point.raft)).unzip();
        for (class, dots_class, side) in [("good", "good dots", raft), ("bad", "bad dots", none)] {
            let positions = curve
                .points
                .iter()
                .zip(side)
                .map(|(point, side)| side.too_many_per_1000.map(|estimate| locate(point, estimate.mean)));
            let dots = positions.clone().flat_map(|position| [position, None]);
            paths.extend([(class, line(positions)), (dots_class, line(dots))]);
        }
        Self { paths, marks: Vec::new(), x, y }
    }
}

/// Returns the path through these positions. It has a gap at each `None`, and a single position becomes a
/// dot.
pub(crate) fn line(positions: impl Iterator<Item = Option<(f64, f64)>>) -> String {
    let mut path = String::new();
    let mut is_drawing = false;
    for position in positions {
        match position {
            Some((x, y)) if is_drawing => path += &format!("L{x} {y}"),
            Some((x, y)) => path += &format!("M{x} {y}h0"),
            None => {}
        }
        is_drawing = position.is_some();
    }
    path
}

impl Timeline {
    /// Returns a note for strategies whose timeline may surprise the reader.
    pub(crate) fn remark(&self) -> Option<&'static str> {
        let properties = self.strategy.properties();
        match (properties.lock, properties.check) {
            (Lock::NoLock, Check::Condition) => Some(
                "The lines overlap because atomic takes no lock. That does no harm: its write does not use \
                 the number that was read. The database compares and subtracts in one step.",
            ),
            _ if self.strategy.is_optimistic() => Some(
                "This strategy takes no lock. Its stale writes were rejected and retried; each line is the \
                 attempt that succeeded.",
            ),
            (Lock::Transaction(Isolation::ReadCommitted), Check::Nothing) => Some(
                "At the read committed isolation level, a transaction does not stop another one from reading \
                 the same number.",
            ),
            _ => None,
        }
    }

    /// Counts the sales that used a stale stock value.
    pub(crate) fn collisions(&self) -> usize {
        self.sales.iter().filter(|sale| sale.collides).count()
    }
}
