//! [`Curve`]: the results of the `traffic` experiment, with one [`Point`] per arrival rate.

use buyers::judge::Rates;
use serde::Serialize;

use super::{Estimate, Measured};

/// The results of the `traffic` experiment at each arrival rate, as serialized in `report.json`.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Curve {
    /// The total load of the shop, in buyers per second.
    pub load: u32,
    /// The seats of each event.
    pub seats: u32,
    /// The venue size that `too_many_in_hall` assumes.
    pub hall_seats: u32,
    /// The results per rate, in ascending order.
    pub points: Vec<Point>,
    /// Rates that were skipped, because too many unknown rates had already made the overall result unknown.
    pub not_run: Vec<u32>,
}

/// Both sides' results at one arrival rate.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Point {
    /// Buyers per second for one event.
    pub rate: u32,
    /// The number of events per side.
    pub events: u32,
    /// The side without a lock.
    pub none: Measured,
    /// The side with the lock and its check.
    pub raft: Measured,
}

impl Curve {
    /// Counts the rates for the judge.
    pub(crate) fn rates(&self) -> Rates {
        Rates {
            planned: self.points.len() + self.not_run.len(),
            missed: self.points.len() - self.known().count(),
            has_damage: self.first_damage().is_some(),
        }
    }

    /// Returns the rates at which both sides were measured.
    pub(crate) fn known(&self) -> impl Iterator<Item = &Point> {
        self.points.iter().filter(|point| point.is_known())
    }

    /// Returns the lowest rate with damage, and its oversell estimate for the venue.
    pub(crate) fn first_damage(&self) -> Option<(&Point, Estimate)> {
        let estimates = self.known().filter_map(|point| Some((point, point.none.too_many_in_hall?)));
        estimates.into_iter().find(|(_, venue_estimate)| venue_estimate.mean > 0.0)
    }
}

impl Point {
    /// Whether the mean gap between arrivals is within the race window. All buyers of a small event then
    /// race, so a longer window can neither be measured nor do more damage.
    pub(crate) fn is_saturated(&self) -> bool {
        self.none.race_ms.is_some_and(|ms| f64::from(self.rate) * ms >= 1000.0)
    }

    pub(crate) fn is_known(&self) -> bool {
        self.none.unknown.is_none() && self.raft.unknown.is_none()
    }
}
