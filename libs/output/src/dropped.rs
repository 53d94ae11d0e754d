//! Counts dropped log lines, and reports the count once the log is writable again.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// The interval between reports while the reader remains too slow.
const REPORT_EVERY: Duration = Duration::from_secs(1);

static TOTAL: AtomicU64 = AtomicU64::new(0);
static UNREPORTED: AtomicU64 = AtomicU64::new(0);
static REPORTED_AT: Mutex<Option<Instant>> = Mutex::new(None);
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Returns how many lines this process could not write to its standard error.
pub fn dropped_lines() -> u64 {
    TOTAL.load(Relaxed)
}

/// Makes the line that reports dropped lines a JSON object, like the other lines of the log.
pub fn report_drops_as_json() {
    IS_JSON.store(true, Relaxed);
}

pub(crate) fn count(text: &[u8]) {
    let lines = text.iter().filter(|&&byte| byte == b'\n').count() as u64;
    TOTAL.fetch_add(lines, Relaxed);
    UNREPORTED.fetch_add(lines, Relaxed);
}

/// Reports the lines that were dropped since the last report. It does not use the logger, whose filter could
/// hide the report.
pub(crate) fn report(is_last_chance: bool, write: impl FnOnce(&str) -> io::Result<()>) {
    if UNREPORTED.load(Relaxed) == 0 {
        return;
    }
    let mut reported_at = REPORTED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = is_last_chance || reported_at.is_none_or(|at| at.elapsed() >= REPORT_EVERY);
    let lines = UNREPORTED.load(Relaxed);
    if is_due && lines > 0 && write(&line(lines)).is_ok() {
        UNREPORTED.fetch_sub(lines, Relaxed);
        *reported_at = Some(Instant::now());
    }
}

fn line(lines: u64) -> String {
    let now = humantime::format_rfc3339_micros(SystemTime::now());
    let message = format!("{lines} log lines were dropped, because they could not be written to stderr");
    if IS_JSON.load(Relaxed) {
        format!(
            "{{\"timestamp\":\"{now}\",\"level\":\"WARN\",\"message\":\"{message}\",\"dropped\":{lines}}}\n"
        )
    } else {
        format!("{now}  WARN {message}\n")
    }
}
