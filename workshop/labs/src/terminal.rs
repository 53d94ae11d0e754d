//! Formats what a lab prints.

use std::time::Duration;

/// Columns of a printed paragraph.
pub(crate) const WIDTH: usize = 80;

pub(crate) fn paragraph(text: &str) -> String {
    // The name of a file or a flag stays in one line.
    textwrap::fill(text, textwrap::Options::new(WIDTH).word_splitter(textwrap::WordSplitter::NoHyphenation))
}

/// The first row has the heads.
pub(crate) fn table(rows: &[Vec<String>]) -> String {
    textwrap::indent(&service_kit::table(rows[0].clone()).add_rows(&rows[1..]).trim_fmt(), "  ")
}

/// `2.4 s`, `24 ms`, or `0.3 ms`.
pub(crate) fn time(time: Duration) -> String {
    match time.as_millis() {
        0..10 => format!("{:.1} ms", time.as_secs_f64() * 1000.0),
        ms @ 10..1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}
