//! [`Sample`]: a number that is read for one scrape, for example from a database.
//!
//! A registry keeps the last value of each series. A sample is not kept, so if a read fails, the scrape omits
//! the series instead of reporting a stale value.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

/// One series of a gauge, with its value. In a list, the samples with the same name must be adjacent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sample {
    /// The name of the gauge.
    pub name: &'static str,
    /// What the gauge measures.
    pub help: &'static str,
    /// Names and values. They are constants, so no id or buyer can become a label.
    pub labels: Vec<(&'static str, &'static str)>,
    /// The value at this scrape.
    pub value: i64,
}

/// The samples of one scrape, in a form that a registry can encode.
#[derive(Debug)]
pub(super) struct Samples(pub(super) Vec<Sample>);

impl Collector for Samples {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        // The series of one gauge share their `HELP` and `TYPE` lines.
        for series in self.0.chunk_by(|sample, next| sample.name == next.name) {
            let Sample { name, help, .. } = series[0];
            let mut gauge = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for Sample { labels, value, .. } in series {
                if labels.is_empty() {
                    gauge.encode_gauge(value)?;
                } else {
                    gauge.encode_family(labels)?.encode_gauge(value)?;
                }
            }
        }
        Ok(())
    }
}
