//! The timeline of a round in which the leader is partitioned, for the verdict and the reports.

use serde::Serialize;

use crate::Record;

/// The timeline of a failover round. Times are in milliseconds after the first request.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Failover {
    /// The old leader, if the shop confirmed its partition.
    pub cut: Option<Leader>,
    /// The new leader, if the shop reported one in time.
    pub elected: Option<Leader>,
    /// The free seats after the election.
    pub seats_left: Option<i64>,
    /// When each buyer arrived, in ascending order.
    pub arrivals_ms: Vec<f64>,
    /// When each ticket reached its buyer, in ascending order.
    pub sales_ms: Vec<f64>,
    /// The longest gap between consecutive sales, among the gaps that ended after the partition.
    pub longest_pause: Option<Pause>,
}

/// A leader of the lock cluster.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Leader {
    /// The id of the member.
    pub member: u64,
    /// Its term.
    pub term: u64,
    /// When the shop confirmed the partition, or reported the election.
    pub at_ms: f64,
}

/// A gap between two consecutive sales.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Pause {
    /// The time of the sale before the gap.
    pub from_ms: f64,
    /// Its length.
    pub length_ms: f64,
}

impl Failover {
    /// Fills in the arrival times, the sale times and the longest pause.
    pub(crate) fn with_sales(mut self, records: &[Record]) -> Self {
        self.arrivals_ms = records.iter().filter(|it| it.attempt == 0).map(|it| it.sent_ms).collect();
        self.arrivals_ms.sort_by(f64::total_cmp);
        self.sales_ms =
            records.iter().filter(|it| it.answer.is_completed()).map(Record::answered_ms).collect();
        self.sales_ms.sort_by(f64::total_cmp);
        let after_cut =
            self.sales_ms.windows(2).filter(|pair| self.cut.is_some_and(|cut| pair[1] > cut.at_ms));
        let pauses = after_cut.map(|pair| Pause { from_ms: pair[0], length_ms: pair[1] - pair[0] });
        self.longest_pause = pauses.max_by(|a, b| a.length_ms.total_cmp(&b.length_ms));
        self
    }
}
