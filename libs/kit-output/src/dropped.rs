//! Counts dropped log lines, and reports the count once the log is writable again.
//!
//! A line is dropped if the queue for the standard error is full, or if writing it fails.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use time::macros::format_description;

/// The interval between reports while the reader remains too slow.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

static TOTAL_LINES: AtomicU64 = AtomicU64::new(0);
static UNREPORTED_LINES: AtomicU64 = AtomicU64::new(0);
static LAST_REPORT_AT: Mutex<Option<Instant>> = Mutex::new(None);
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Returns how many lines this process could not write to its standard error.
pub fn dropped_lines() -> u64 {
    TOTAL_LINES.load(Relaxed)
}

/// Makes the line that reports dropped lines a JSON object, like the other lines of the log.
pub fn report_drops_as_json() {
    IS_JSON.store(true, Relaxed);
}

/// Counts the lines of this text as dropped.
pub(crate) fn count(text: &[u8]) {
    let lines = text.iter().filter(|&&byte| byte == b'\n').count() as u64;
    TOTAL_LINES.fetch_add(lines, Relaxed);
    UNREPORTED_LINES.fetch_add(lines, Relaxed);
}

/// Reports the lines that were dropped since the last report. It does not use the logger, whose filter could
/// hide the report.
///
/// Reports are rate-limited, except when the queue is empty: there might be no later write to trigger one.
pub(crate) fn report(is_queue_empty: bool, write: impl FnOnce(&str) -> io::Result<()>) {
    if UNREPORTED_LINES.load(Relaxed) == 0 {
        return;
    }

    let mut last_report_at = LAST_REPORT_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = is_queue_empty || last_report_at.is_none_or(|at| at.elapsed() >= REPORT_INTERVAL);
    // Read the count again: another thread may have reported while this one waited for the mutex.
    let lines = UNREPORTED_LINES.load(Relaxed);
    if !is_due || lines == 0 {
        return;
    }

    if write(&format_report(lines)).is_ok() {
        UNREPORTED_LINES.fetch_sub(lines, Relaxed);
        *last_report_at = Some(Instant::now());
    }
}

/// Formats the report as a log line at the level `WARN`.
fn format_report(lines: u64) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:6]Z");
    let now = time::UtcDateTime::now().format(format).unwrap_or_default();
    let message = format!("{lines} log lines were dropped, because they could not be written to stderr");
    if IS_JSON.load(Relaxed) {
        format!(
            "{{\"timestamp\":\"{now}\",\"level\":\"WARN\",\"message\":\"{message}\",\"dropped\":{lines}}}\n"
        )
    } else {
        format!("{now}  WARN {message}\n")
    }
}
