//! [`Outputs`]: writes each sample to the files of `--out`, in the formats of k6.
//!
//! The thread that records a sample also formats it (`json`, `csv`), and `file` writes the text on another
//! thread. `spec` reads the value of the flag, and `destination` opens its file.

mod csv;
mod destination;
mod file;
mod json;
mod spec;

use serde_json::Value;
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

pub(crate) use self::destination::Destination;
use self::file::File;
use self::spec::Kind;
pub(crate) use self::spec::{DASHBOARD, Spec};

/// The tags that k6 adds to samples unless the option `systemTags` names others.
pub(crate) const DEFAULT_TAGS: [&str; 14] = [
    "check",
    "error",
    "error_code",
    "expected_response",
    "group",
    "method",
    "name",
    "proto",
    "scenario",
    "service",
    "status",
    "subproto",
    "tls_version",
    "url",
];

#[derive(Default)]
pub(crate) struct Outputs {
    files: Vec<(Format, File)>,
    /// Tags that `systemTags` disables but the runner needs internally, so they are removed only here.
    /// Disabled HTTP tags are never added.
    hidden_tags: Vec<&'static str>,
    /// The local UTC offset, because k6 writes local times. Only [`Outputs::start`] sets it.
    utc_offset: Option<UtcOffset>,
}

enum Format {
    Json(json::Json),
    Csv(csv::Csv),
}

/// Samples that have the same time and the same tags.
struct Batch<'a> {
    time: OffsetDateTime,
    /// Metric id, metric name and value.
    samples: &'a [(usize, &'a str, f64)],
    /// Sorted by name, without duplicates.
    tags: &'a [(&'a str, &'a str)],
}

/// Formats a time with all nine decimals, so that the lines of a file sort as text.
fn rfc3339_nano(time: OffsetDateTime) -> String {
    let format = format_description!(
        "[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:9]\
         [offset_hour sign:mandatory]:[offset_minute]"
    );
    time.format(format).unwrap_or_default().replace("+00:00", "Z")
}

impl Outputs {
    /// Empties the files, one for each of `specs`. `system_tags` are the enabled system tags.
    pub(crate) fn start(
        specs: &[Spec],
        destinations: Vec<Destination>,
        system_tags: &[String],
    ) -> Result<Self, String> {
        let mut files = Vec::new();
        for (spec, destination) in specs.iter().zip(destinations) {
            let mut file = File::start(destination)?;
            let format = match spec.kind {
                Kind::Json => Format::Json(json::Json::default()),
                Kind::Csv(time_format) => Format::Csv(csv::Csv::new(time_format, system_tags, file.buffer())),
            };
            files.push((format, file));
        }

        let hidden_tags = ["check", "group", "scenario"]
            .into_iter()
            .filter(|tag| !system_tags.iter().any(|enabled| enabled == tag));
        let utc_offset = UtcOffset::current_local_offset().unwrap_or(UtcOffset::UTC);
        Ok(Self { files, hidden_tags: hidden_tags.collect(), utc_offset: Some(utc_offset) })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Writes samples with the current time. If a tag occurs twice, the later value wins. `describe` maps a
    /// metric id to the JSON declaration that precedes its first sample.
    pub(crate) fn write(
        &mut self,
        samples: &[(usize, &str, f64)],
        tags: &[(&str, &str)],
        describe: impl Fn(usize) -> Value,
    ) {
        let Some(utc_offset) = self.utc_offset else { return };

        // Reversing puts the latest value of a tag first, where the stable sort and `dedup` keep it.
        let mut tags: Vec<_> =
            tags.iter().rev().copied().filter(|(name, _)| !self.hidden_tags.contains(name)).collect();
        tags.sort_by_key(|&(name, _)| name);
        tags.dedup_by_key(|(name, _)| *name);

        let batch = Batch { time: OffsetDateTime::now_utc().to_offset(utc_offset), samples, tags: &tags };
        for (format, file) in &mut self.files {
            match format {
                Format::Json(json) => json.write(&batch, &describe, file.buffer()),
                Format::Csv(csv) => csv.write(&batch, file.buffer()),
            }
            file.enqueue_if_full();
        }
    }

    /// Hands all buffered text to the writer threads. Returns the first error.
    pub(crate) fn flush(&mut self) -> Result<(), String> {
        let mut result = Ok(());
        for (_, file) in &mut self.files {
            let flushed = file.flush();
            result = result.and(flushed);
        }
        result
    }

    /// Returns the path of a file for which the test had to wait.
    pub(crate) fn slow_file(&self) -> Option<&str> {
        self.files.iter().find_map(|(_, file)| file.has_delayed.then_some(file.path.as_str()))
    }

    /// Waits until all files are complete. Returns the first error.
    pub(crate) fn close(self) -> Result<(), String> {
        let mut result = Ok(());
        for (_, file) in self.files {
            let closed = file.close();
            result = result.and(closed);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use time::macros::datetime;

    use super::*;

    #[test]
    fn a_time_has_nine_decimals_and_its_offset() {
        assert_eq!(rfc3339_nano(datetime!(2026-03-01 2:03:04 UTC)), "2026-03-01T02:03:04.000000000Z");
        assert_eq!(
            rfc3339_nano(datetime!(2026-03-01 2:03:04.5 -3:30)),
            "2026-03-01T02:03:04.500000000-03:30"
        );
    }
}
