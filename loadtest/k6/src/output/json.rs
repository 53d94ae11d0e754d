//! k6's JSON format: one line for each sample, and one for each metric before its first sample.

use std::collections::HashSet;
use std::io::Write as _;

use chrono::SecondsFormat;
use serde_json::{Value, json};

use super::Batch;

#[derive(Default)]
pub(super) struct Json {
    /// The ids of the metrics whose declaration has been written.
    declared: HashSet<usize>,
    /// The serialized tags that end each line of a batch. The buffer is reused to save an allocation.
    line_end: Vec<u8>,
}

impl Json {
    /// Appends the batch's lines to `buffer`. `describe` returns the declaration of a metric, given its id.
    pub(super) fn write(&mut self, batch: &Batch, describe: impl Fn(usize) -> Value, buffer: &mut Vec<u8>) {
        self.prepare_line_end(batch.tags);
        let time = batch.time.to_rfc3339_opts(SecondsFormat::Nanos, true);

        // A write to memory cannot fail, and the name of a metric needs no escapes.
        for &(id, name, value) in batch.samples {
            if self.declared.insert(id) {
                let _ = writeln!(
                    buffer,
                    r#"{{"type":"Metric","data":{},"metric":{}}}"#,
                    describe(id),
                    json!(name)
                );
            }
            let _ = write!(buffer, r#"{{"metric":"{name}","type":"Point","data":{{"time":"{time}","value":"#);
            // JSON has no infinity.
            let _ = if value.is_finite() { write!(buffer, "{value}") } else { write!(buffer, "null") };
            buffer.extend(&self.line_end);
        }
    }

    /// Serializes the tags, followed by the closing braces of `data` and of the sample.
    fn prepare_line_end(&mut self, tags: &[(&str, &str)]) {
        self.line_end.clear();
        self.line_end.extend(br#","tags":{"#);
        for (index, (name, value)) in tags.iter().enumerate() {
            if index > 0 {
                self.line_end.push(b',');
            }
            write_string(name, &mut self.line_end);
            self.line_end.push(b':');
            write_string(value, &mut self.line_end);
        }
        self.line_end.extend(b"}}}\n");
    }
}

/// Appends `text` as a JSON string.
fn write_string(text: &str, buffer: &mut Vec<u8>) {
    let _ = serde_json::to_writer(buffer, text);
}
