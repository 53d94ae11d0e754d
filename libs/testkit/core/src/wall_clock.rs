//! [`WallClock`]: a system clock that a test sets forward and back for real programs.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The offset of a program's wall clock, through `libfaketime`. The monotonic clock stays correct, as it does
/// when an administrator sets the clock of a machine.
#[derive(Debug)]
pub struct WallClock {
    library: PathBuf,
    file: PathBuf,
}

impl WallClock {
    /// A correct clock, whose offset is kept in `file`. Without `libfaketime`, reports the test as skipped.
    pub fn new(file: &Path) -> Option<Self> {
        let places = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
        let mut libraries = places.map(|place| place.path().join("faketime/libfaketimeMT.so.1"));
        let Some(library) = libraries.find(|library| library.exists()) else {
            crate::skip("libfaketime; apt-get install faketime");
            return None;
        };
        let clock = Self { library, file: file.to_owned() };
        clock.set(0);
        Some(clock)
    }

    /// Returns the environment variables that make a program use this clock.
    pub fn environment(&self) -> Vec<(String, String)> {
        let text = |path: &Path| path.display().to_string();
        [
            ("LD_PRELOAD", text(&self.library)),
            ("FAKETIME_TIMESTAMP_FILE", text(&self.file)),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
            ("DONT_FAKE_MONOTONIC", "1".to_owned()),
        ]
        .map(|(name, value)| (name.to_owned(), value))
        .to_vec()
    }

    /// Sets the clock to the correct time plus this offset.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn set(&self, offset_s: i64) {
        // Replace the file atomically, because a partial write would read as a different offset.
        let new = self.file.with_extension("new");
        fs::write(&new, format!("{offset_s:+}\n")).expect("the offset can be written");
        fs::rename(new, &self.file).expect("the offset can be replaced");
    }

    /// Whether a time that a program reported, in Unix seconds, has this offset from the correct time.
    pub fn shows(reported_s: i64, offset_s: i64) -> bool {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |now| now.as_secs());
        (reported_s - offset_s).abs_diff(i64::try_from(now).unwrap_or_default()) < 60
    }
}
