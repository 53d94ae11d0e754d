//! [`WallClock`]: a system clock that a test sets forward and back for real programs.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// How far a reported time may be from the expected one in [`WallClock::shows`].
const TOLERANCE_S: u64 = 60;

/// Shifts a program's wall clock by preloading `libfaketime`. The monotonic clock stays correct, as it does
/// when an administrator sets the clock of a machine.
#[derive(Debug)]
pub struct WallClock {
    library: PathBuf,
    /// The file from which `libfaketime` reads the offset.
    offset_file: PathBuf,
}

impl WallClock {
    /// Creates a clock that shows the correct time. Without `libfaketime`, reports the test as skipped.
    pub fn new(offset_file: &Path) -> Option<Self> {
        let Some(library) = find_libfaketime() else {
            crate::skip("libfaketime; apt-get install faketime");
            return None;
        };

        let clock = Self { library, offset_file: offset_file.to_owned() };
        clock.set(0);
        Some(clock)
    }

    /// Returns the environment variables that make a program use this clock.
    pub fn environment(&self) -> Vec<(String, String)> {
        let variables = [
            ("LD_PRELOAD", self.library.display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", self.offset_file.display().to_string()),
            // The library caches the offset for one second.
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
            ("DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        variables.map(|(name, value)| (name.to_owned(), value)).to_vec()
    }

    /// Sets the clock to the correct time plus this offset.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn set(&self, offset_s: i64) {
        // Replace the file atomically, because a partial write would read as a different offset.
        let temp_file = self.offset_file.with_extension("new");
        fs::write(&temp_file, format!("{offset_s:+}\n")).expect("the offset can be written");
        fs::rename(temp_file, &self.offset_file).expect("the offset can be replaced");
    }

    /// Whether a time that a program reported, in Unix seconds, has this offset from the correct time.
    pub fn shows(reported_s: i64, offset_s: i64) -> bool {
        let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let now_s = i64::try_from(since_epoch.as_secs()).unwrap_or_default();
        (reported_s - offset_s).abs_diff(now_s) < TOLERANCE_S
    }
}

/// Looks for the thread-safe build of the library. Debian installs it under a folder that is named after the
/// architecture, such as `/usr/lib/x86_64-linux-gnu`.
fn find_libfaketime() -> Option<PathBuf> {
    let entries = fs::read_dir("/usr/lib").ok()?;
    entries
        .filter_map(Result::ok)
        .map(|entry| entry.path().join("faketime/libfaketimeMT.so.1"))
        .find(|library| library.exists())
}
