//! The result of `loadtest compare`: the details (`table`) and the main result (`summary`) for the terminal,
//! `report.json` with all numbers, and `report.html`.

mod html;
mod profiles;
mod summary;
mod table;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use buyers::{Record, StrategyReport};
use chrono::{DateTime, Utc};
use kit_output::errln;
use serde::Serialize;
use service_kit::Machine;
use ticketing_types::Strategy;

pub use profiles::Profiles;
pub use summary::summary;
pub use table::{experiment, table, wrap};

use crate::experiment::Experiment;

/// The content of `report.json`.
#[derive(Debug, Clone, Serialize)]
pub struct Comparison {
    /// The version of this program, and the profile of its build.
    pub version: String,
    /// The profiles of both programs. Figures of a debug build say nothing about speed.
    pub profiles: Profiles,
    /// The machine.
    pub machine: Machine,
    /// The settings of the rounds, and the shop, in a sentence.
    pub settings: String,
    /// The experiments that were run.
    pub experiments: Vec<ExperimentReport>,
    /// The sides of the experiment "the last tickets": one per strategy.
    pub strategies: Vec<StrategyReport>,
    /// The sales in the first round of each strategy.
    pub timelines: Vec<Timeline>,
}

/// The result of an experiment.
#[derive(Debug, Clone, Serialize)]
pub struct ExperimentReport {
    /// The experiment.
    pub name: Experiment,
    /// What happens in it, in a few words.
    pub scenario: String,
    /// The one thing that differs between its sides.
    pub differs: &'static str,
    /// The settings that its sides share.
    pub same: String,
    /// Its sides.
    pub sides: Vec<SideReport>,
}

impl ExperimentReport {
    fn description(&self) -> String {
        let text = format!("What differs: {}. The same on all sides: {}.", self.differs, self.same);
        let has = |strategy: Strategy| self.sides.iter().any(|side| side.setting == strategy.name());
        match self.name {
            Experiment::LastTickets if has(Strategy::RaftUnfenced) && has(Strategy::Raft) => {
                text + " raft-unfenced is the lock alone; raft also checks the fencing token and the row's version."
            }
            Experiment::LastTickets if has(Strategy::Raft) => {
                text + " raft is the lock and a check of the fencing token and the row's version."
            }
            _ => text,
        }
    }
}

/// The result of one side of an experiment.
#[derive(Debug, Clone, Serialize)]
pub struct SideReport {
    /// Its value of the setting that differs.
    pub setting: &'static str,
    /// Its verdict and its rounds.
    #[serde(flatten)]
    pub result: StrategyReport,
}

/// When the sales of one round read and wrote the stock.
#[derive(Debug, Clone, Serialize)]
pub struct Timeline {
    /// The strategy.
    pub strategy: Strategy,
    /// The sale that read first comes first.
    pub sales: Vec<Sale>,
}

/// One sale. Times are in milliseconds after the first read.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Sale {
    /// When it read the stock.
    pub read_ms: f64,
    /// When it wrote the stock.
    pub written_ms: f64,
    /// Whether it used an old number: an earlier sale of the event had read the same one, and had not written yet.
    pub collides: bool,
}

impl Timeline {
    /// Creates the timeline from the answers to a burst.
    pub fn of(strategy: Strategy, records: &[Record]) -> Self {
        let mut sales: Vec<_> = records
            .iter()
            .filter_map(|Record { answer, .. }| {
                let (timings, ticket) = answer.timings.zip(answer.tickets.first())?;
                Some((
                    timings.read_at?,
                    timings.written_at?,
                    ticket.event_id.as_str(),
                    timings.available_read,
                ))
            })
            .collect();
        sales.sort();
        let first = sales.first().map(|(read, ..)| *read).unwrap_or_default();
        let ms = |time: DateTime<Utc>| (time - first).as_seconds_f64() * 1000.0;
        let mut last_writes = BTreeMap::new();
        let sales = sales.into_iter().map(|(read, written, event, available)| {
            let last_write = last_writes.entry((event, available)).or_insert(first);
            // A conditional update has no number, because its write does not depend on the read.
            let collides = available.is_some() && read < *last_write;
            *last_write = written.max(*last_write);
            Sale { read_ms: ms(read), written_ms: ms(written), collides }
        });
        Self { strategy, sales: sales.collect() }
    }
}

/// Writes both files.
pub fn write(comparison: &Comparison, folder: &Path) -> anyhow::Result<()> {
    let json = serde_json::to_string_pretty(comparison).context("cannot write the report as JSON")?;
    for (name, text) in [("report.json", json), ("report.html", html::page(comparison))] {
        let path = folder.join(name);
        std::fs::write(&path, text).with_context(|| format!("cannot write {}", path.display()))?;
        errln!("wrote {}", path.display());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use buyers::{Answer, Plan, RunId};

    use super::*;

    #[test]
    fn only_sales_that_use_the_same_number_of_one_event_at_the_same_time_collide() {
        let plan = Plan::new(RunId::named("test"), Strategy::None);
        let record = |(event, available, read, written): (&str, Option<i64>, i64, i64)| {
            let at = |ms| DateTime::from_timestamp_millis(ms).expect("a time").to_rfc3339();
            let body = serde_json::json!({ "tickets": [{"id": "t-1", "event_id": event}], "timings": {
                "total_ms": 1.0, "lock_wait_ms": 0.0, "section_ms": 1.0, "payment_ms": 0.0,
                "read_at": at(read), "written_at": at(written), "available_read": available,
            }});
            let answer = Answer::parse(201, false, None, body.to_string().as_bytes());
            Record::new(&plan.burst_order(0), 0, Duration::ZERO, Duration::ZERO, answer)
        };
        let collisions = |sales: &[(&str, Option<i64>, i64, i64)]| {
            let records: Vec<_> = sales.iter().copied().map(record).collect();
            let timeline = Timeline::of(Strategy::None, &records);
            assert_eq!(timeline.sales[0].read_ms, 0.0);
            timeline.sales.iter().map(|sale| sale.collides).collect::<Vec<_>>()
        };
        let first = ("a", Some(9), 10, 20);
        assert_eq!(collisions(&[("a", Some(9), 15, 30), first]), [false, true]);
        assert_eq!(collisions(&[first, ("a", Some(9), 25, 30)]), [false, false], "a seat was released");
        assert_eq!(collisions(&[first, ("a", Some(8), 15, 30)]), [false, false], "it saw the first write");
        assert_eq!(collisions(&[first, ("b", Some(9), 15, 30)]), [false, false], "another event");
        assert_eq!(collisions(&[("a", None, 10, 20), ("a", None, 15, 30)]), [false, false], "atomic");
    }
}
