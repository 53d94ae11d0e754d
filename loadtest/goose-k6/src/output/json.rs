//! k6's JSON format: one line for each sample, and one for each metric before its first sample.

use std::collections::HashSet;
use std::io::Write as _;

use serde::Serializer as _;
use serde_json::{Value, json};

use super::Batch;

#[derive(Default)]
pub(super) struct Json {
    /// The ids of the metrics whose declaration has been written.
    declared: HashSet<usize>,
    /// The tags of a batch, serialized once for all its samples. The buffer is reused to save an allocation.
    tags: Vec<u8>,
}

impl Json {
    /// Appends the batch's lines to `buffer`. `describe` returns the declaration of a metric, given its id.
    pub(super) fn write(&mut self, batch: &Batch, describe: impl Fn(usize) -> Value, buffer: &mut Vec<u8>) {
        let time = super::rfc3339_nano(batch.time);

        // A write to memory cannot fail, and the name of a metric needs no escapes.
        self.tags.clear();
        let _ = serde_json::Serializer::new(&mut self.tags).collect_map(batch.tags.iter().copied());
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
            buffer.extend(br#","tags":"#);
            buffer.extend(&self.tags);
            buffer.extend(b"}}\n");
        }
    }
}
