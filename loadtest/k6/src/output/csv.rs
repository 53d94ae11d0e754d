//! k6's CSV format: one row for each sample. Each system tag has a column, and the script's own tags share
//! the column `extra_tags`.

use std::io::Write as _;
use std::str::FromStr;

use chrono::SecondsFormat;

use super::Batch;

pub(super) struct Csv {
    time: TimeFormat,
    /// The tags that have a column.
    columns: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) enum TimeFormat {
    Unix,
    UnixMilli,
    UnixMicro,
    UnixNano,
    Rfc3339(SecondsFormat),
}

impl FromStr for TimeFormat {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Ok(match name {
            "unix" => Self::Unix,
            "unix_milli" => Self::UnixMilli,
            "unix_micro" => Self::UnixMicro,
            "unix_nano" => Self::UnixNano,
            "rfc3339" => Self::Rfc3339(SecondsFormat::Secs),
            "rfc3339_nano" => Self::Rfc3339(SecondsFormat::Nanos),
            _ => {
                let known = "unix, unix_milli, unix_micro, unix_nano, rfc3339 or rfc3339_nano";
                return Err(format!("`{name:.40}` is not a time format of csv: use {known}"));
            }
        })
    }
}

impl Csv {
    /// Writes the header row.
    pub(super) fn begin(time: TimeFormat, system_tags: &[String], text: &mut Vec<u8>) -> Self {
        // k6 puts `vu` and `iter` in the `metadata` column.
        let mut columns: Vec<_> =
            system_tags.iter().filter(|tag| *tag != "vu" && *tag != "iter").cloned().collect();
        columns.sort();
        columns.dedup();
        text.extend(b"metric_name,timestamp,metric_value");
        for name in &columns {
            add_cell(name, text);
        }
        text.extend(b",extra_tags,metadata\n");
        Self { time, columns }
    }

    pub(super) fn write(&self, Batch { time, samples, tags }: &Batch, text: &mut Vec<u8>) {
        let time = match self.time {
            TimeFormat::Unix => time.timestamp().to_string(),
            TimeFormat::UnixMilli => time.timestamp_millis().to_string(),
            TimeFormat::UnixMicro => time.timestamp_micros().to_string(),
            TimeFormat::UnixNano => time.timestamp_nanos_opt().unwrap_or_default().to_string(),
            TimeFormat::Rfc3339(digits) => time.to_rfc3339_opts(digits, true),
        };
        let mut rest = Vec::new();
        for column in &self.columns {
            add_cell(tags.iter().find(|tag| tag.0 == column).map_or("", |tag| tag.1), &mut rest);
        }
        let own = tags.iter().filter(|tag| !self.columns.iter().any(|column| column == tag.0));
        add_cell(
            &own.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&"),
            &mut rest,
        );
        rest.extend(b",\n");
        for (_, name, value) in *samples {
            // A write to memory cannot fail.
            let _ = match *value {
                f64::INFINITY => write!(text, "{name},{time},+Inf"),
                f64::NEG_INFINITY => write!(text, "{name},{time},-Inf"),
                value => write!(text, "{name},{time},{value:.6}"),
            };
            text.extend(&rest);
        }
    }
}

/// Appends a comma and a cell, quoted as in RFC 4180. Leading whitespace is also quoted, because some readers
/// would trim it.
fn add_cell(cell: &str, text: &mut Vec<u8>) {
    text.push(b',');
    if cell.contains([',', '"', '\r', '\n']) || cell.starts_with(char::is_whitespace) {
        let _ = write!(text, "\"{}\"", cell.replace('"', "\"\""));
    } else {
        text.extend(cell.as_bytes());
    }
}
