//! The line charts: sales during an election, a race's reads and writes, and the traffic curve.
//!
//! Coordinates are percentages from the bottom left, so the page can stretch the lines without scaling the
//! labels.

use buyers::failover::{Failover, SEATS};
use ticketing_types::strategy::{Check, Isolation, Lock};

use super::axis::Axis;
use crate::measurements::timeline::Timeline;
use crate::measurements::traffic::{Curve, Point};

/// Maximum sales in a timeline chart. More would be too thin to see.
pub(crate) const SALES_SHOWN: usize = 30;

pub(crate) struct Plot {
    pub(crate) x: Axis,
    pub(crate) y: Axis,
    /// The CSS class and the SVG path of each line or area.
    pub(crate) paths: Vec<(&'static str, String)>,
    /// Each time marker's CSS class, position and label.
    pub(crate) marks: Vec<(&'static str, f64, &'static str)>,
}

impl Plot {
    pub(crate) fn of_failover(seen: &Failover) -> Self {
        let moments =
            [("cut", seen.cut, "leader partitioned"), ("elected", seen.elected, "new leader elected")];
        let moments =
            moments.into_iter().filter_map(|(class, leader, label)| Some((class, leader?.at_ms, label)));
        let times =
            seen.arrivals_ms.iter().chain(&seen.sales_ms).copied().chain(moments.clone().map(|it| it.1));
        let x = Axis::new("seconds since the first buyer", times.map(|ms| ms / 1000.0));
        let y = Axis::new("buyers and tickets so far", [seen.arrivals_ms.len() as f64]);
        let at = |ms: f64| x.percent(ms / 1000.0);
        let stairs = |times: &[f64]| {
            let steps = times.iter().zip(1..).map(|(&ms, n)| format!("H{}V{}", at(ms), y.percent(n.into())));
            format!("M0 0{}H100", steps.collect::<String>())
        };
        let pause = seen.longest_pause.map(|pause| {
            ("pause", format!("M{} 0V100H{}V0Z", at(pause.from_ms), at(pause.from_ms + pause.length_ms)))
        });
        let seats = format!("M0 {}H100", y.percent(SEATS.into()));
        let lines =
            [("seats", seats), ("arrived", stairs(&seen.arrivals_ms)), ("good", stairs(&seen.sales_ms))];
        let marks = moments.map(|(class, ms, label)| (class, at(ms), label)).collect();
        Self { paths: pause.into_iter().chain(lines).collect(), marks, x, y }
    }

    pub(crate) fn of_timeline(timeline: &Timeline) -> Self {
        let sales = &timeline.sales[..timeline.sales.len().min(SALES_SHOWN)];
        let x = Axis::new("milliseconds since the first read", sales.iter().map(|sale| sale.written_ms));
        let y = Axis::new("number of the sale", [sales.len() as f64]);
        let lines = sales.iter().zip(1..).map(|(sale, n)| {
            let path = format!(
                "M{} {}H{}",
                x.percent(sale.read_ms),
                y.percent(n.into()),
                x.percent(sale.written_ms)
            );
            (if sale.collides { "bad" } else { "good" }, path)
        });
        Self { paths: lines.collect(), marks: Vec::new(), x, y }
    }

    pub(crate) fn of_traffic(curve: &Curve) -> Self {
        let x = Axis::logarithmic(
            "buyers per second for one event",
            &[1.0, 3.0, 10.0, 30.0, 100.0, 300.0, 1000.0],
        );
        let sides = curve.points.iter().flat_map(|point| [&point.none, &point.raft]);
        let highest = sides.filter_map(|side| Some(side.too_many_per_1000?.between[1]));
        let y = Axis::powers_of_ten("oversold tickets per 1,000 seats", highest);
        let at = |point: &Point, too_many: f64| (x.percent(point.rate.into()), y.percent(too_many));
        let ranges = curve.points.iter().flat_map(|point| {
            let end = |n: usize| point.none.too_many_per_1000.map(|it| at(point, it.between[n]));
            [end(0), end(1), None]
        });
        let mut paths = vec![("bad range", line(ranges))];
        let (none, raft): (Vec<_>, Vec<_>) = curve.points.iter().map(|it| (&it.none, &it.raft)).unzip();
        for (class, class_of_dots, side) in [("good", "good dots", raft), ("bad", "bad dots", none)] {
            let positions = curve
                .points
                .iter()
                .zip(side)
                .map(|(point, side)| side.too_many_per_1000.map(|it| at(point, it.mean)));
            let dots = positions.clone().flat_map(|position| [position, None]);
            paths.extend([(class, line(positions)), (class_of_dots, line(dots))]);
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

    pub(crate) fn collisions(&self) -> usize {
        self.sales.iter().filter(|sale| sale.collides).count()
    }
}
