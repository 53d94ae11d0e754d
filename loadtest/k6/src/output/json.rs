//! k6's JSON format: one line for each sample, and one for each metric before its first sample.

use std::collections::HashSet;
use std::io::Write as _;

use chrono::SecondsFormat;
use serde_json::{Value, json};

use super::Batch;

#[derive(Default)]
pub(super) struct Json {
    /// The ids of the metrics whose declaration has been written.
    described: HashSet<usize>,
    /// The serialized tags that end each line of a batch. The buffer is reused to save an allocation.
    tags: Vec<u8>,
}

impl Json {
    pub(super) fn write(&mut self, batch: &Batch, describe: impl Fn(usize) -> Value, text: &mut Vec<u8>) {
        self.tags.clear();
        self.tags.extend(br#","tags":{"#);
        for (at, (name, value)) in batch.tags.iter().enumerate() {
            if at > 0 {
                self.tags.push(b',');
            }
            quote(name, &mut self.tags);
            self.tags.push(b':');
            quote(value, &mut self.tags);
        }
        self.tags.extend(b"}}}\n");
        let time = batch.time.to_rfc3339_opts(SecondsFormat::Nanos, true);
        // A write to memory cannot fail, and the name of a metric needs no escapes.
        for &(id, name, value) in batch.samples {
            if self.described.insert(id) {
                let _ =
                    writeln!(text, r#"{{"type":"Metric","data":{},"metric":{}}}"#, describe(id), json!(name));
            }
            let _ = write!(text, r#"{{"metric":"{name}","type":"Point","data":{{"time":"{time}","value":"#);
            // JSON has no infinity.
            let _ = if value.is_finite() { write!(text, "{value}") } else { write!(text, "null") };
            text.extend(&self.tags);
        }
    }
}

fn quote(text: &str, to: &mut Vec<u8>) {
    let _ = serde_json::to_writer(to, text);
}
