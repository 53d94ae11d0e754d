//! [`Failover`]: the timeline of a sale during which the lock cluster's leader is partitioned ("cut off").
//! The verdict and the reports are based on it.

use serde::Serialize;

use crate::Record;

/// The timeline of a failover round. Times are in milliseconds after the first request.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Failover {
    /// The old leader, if the shop confirmed its partition.
    pub cut: Option<Leader>,
    /// The new leader, if the shop reported one in time.
    pub elected: Option<Leader>,
    /// The free seats at the election.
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
    /// When the shop confirmed the partition, or a Raft log first showed a later term.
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
        let first_attempts = records.iter().filter(|record| record.attempt == 0);
        self.arrivals_ms = first_attempts.map(|record| record.sent_ms).collect();
        self.arrivals_ms.sort_by(f64::total_cmp);

        let sales = records.iter().filter(|record| record.response.is_completed());
        self.sales_ms = sales.map(Record::responded_ms).collect();
        self.sales_ms.sort_by(f64::total_cmp);

        self.longest_pause = self.cut.and_then(|cut| longest_pause_after(&self.sales_ms, cut.at_ms));
        self
    }
}

/// Returns the longest gap between consecutive sales that ends after `partition_ms`. `sales_ms` is sorted.
fn longest_pause_after(sales_ms: &[f64], partition_ms: f64) -> Option<Pause> {
    let gaps = sales_ms.array_windows().map(|&[from_ms, to_ms]| (from_ms, to_ms));
    gaps.filter(|&(_, to_ms)| to_ms > partition_ms)
        .map(|(from_ms, to_ms)| Pause { from_ms, length_ms: to_ms - from_ms })
        .max_by(|a, b| a.length_ms.total_cmp(&b.length_ms))
}
