//! k6's CSV format: one row for each sample. Each system tag has a column, and the script's own tags share
//! the column `extra_tags`.

use std::io::Write as _;
use std::str::FromStr;

use time::format_description::well_known::Rfc3339;

use super::Batch;

pub(super) struct Csv {
    time_format: TimeFormat,
    /// The tags that have a column.
    columns: Vec<String>,
}

#[derive(Clone, Copy)]
pub(super) enum TimeFormat {
    Unix,
    UnixMilli,
    UnixMicro,
    UnixNano,
    Rfc3339,
    Rfc3339Nano,
}

impl FromStr for TimeFormat {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Ok(match name {
            "unix" => Self::Unix,
            "unix_milli" => Self::UnixMilli,
            "unix_micro" => Self::UnixMicro,
            "unix_nano" => Self::UnixNano,
            "rfc3339" => Self::Rfc3339,
            "rfc3339_nano" => Self::Rfc3339Nano,
            _ => {
                let known = "unix, unix_milli, unix_micro, unix_nano, rfc3339 or rfc3339_nano";
                return Err(format!("`{name:.40}` is not a time format of csv: use {known}"));
            }
        })
    }
}

impl Csv {
    /// Chooses the columns, and appends the header row to `buffer`.
    pub(super) fn new(time_format: TimeFormat, system_tags: &[String], buffer: &mut Vec<u8>) -> Self {
        // k6 puts `vu` and `iter` in the `metadata` column.
        let mut columns: Vec<_> =
            system_tags.iter().filter(|tag| *tag != "vu" && *tag != "iter").cloned().collect();
        columns.sort();
        columns.dedup();

        buffer.extend(b"metric_name,timestamp,metric_value");
        for name in &columns {
            add_cell(name, buffer);
        }
        buffer.extend(b",extra_tags,metadata\n");
        Self { time_format, columns }
    }

    /// Appends one row for each sample of the batch.
    pub(super) fn write(&self, Batch { time, samples, tags }: &Batch, buffer: &mut Vec<u8>) {
        let time = match self.time_format {
            TimeFormat::Unix => time.unix_timestamp().to_string(),
            TimeFormat::UnixMilli => (time.unix_timestamp_nanos() / 1_000_000).to_string(),
            TimeFormat::UnixMicro => (time.unix_timestamp_nanos() / 1000).to_string(),
            TimeFormat::UnixNano => time.unix_timestamp_nanos().to_string(),
            TimeFormat::Rfc3339 => time.truncate_to_second().format(&Rfc3339).unwrap_or_default(),
            TimeFormat::Rfc3339Nano => super::rfc3339_nano(*time),
        };
        let tag_cells = self.tag_cells(tags);

        for (_, name, value) in *samples {
            // A write to memory cannot fail.
            let _ = match *value {
                f64::INFINITY => write!(buffer, "{name},{time},+Inf"),
                f64::NEG_INFINITY => write!(buffer, "{name},{time},-Inf"),
                value => write!(buffer, "{name},{time},{value:.6}"),
            };
            buffer.extend(&tag_cells);
        }
    }

    /// Formats the end of a row, which all samples of a batch share. The last cell, `metadata`, stays empty.
    fn tag_cells(&self, tags: &[(&str, &str)]) -> Vec<u8> {
        let mut cells = Vec::new();
        for column in &self.columns {
            let tag = tags.iter().find(|(name, _)| name == column);
            add_cell(tag.map_or("", |(_, value)| value), &mut cells);
        }

        let has_column = |name: &str| self.columns.iter().any(|column| column == name);
        let extra_tags: Vec<_> = tags
            .iter()
            .filter(|(name, _)| !has_column(name))
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        add_cell(&extra_tags.join("&"), &mut cells);
        cells.extend(b",\n");
        cells
    }
}

/// Appends a comma and a cell, quoted as in RFC 4180. Leading whitespace is also quoted, because some readers
/// would trim it.
fn add_cell(cell: &str, buffer: &mut Vec<u8>) {
    buffer.push(b',');
    if cell.contains([',', '"', '\r', '\n']) || cell.starts_with(char::is_whitespace) {
        let _ = write!(buffer, "\"{}\"", cell.replace('"', "\"\""));
    } else {
        buffer.extend(cell.as_bytes());
    }
}
