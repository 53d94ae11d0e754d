//! Detects when the learner saves a file.
//!
//! It polls, because a folder shared with a container or virtual machine may deliver no file events. Only
//! source files count, so that a log or compiler output does not restart the judge.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use walkdir::{DirEntry, WalkDir};

use crate::program::Program;

const INTERVAL: Duration = Duration::from_millis(250);
/// The time that an editor gets to complete a save. If it needs more, the judge runs twice.
const SAVE_TIME: Duration = Duration::from_millis(100);
const DEPTH_MAX: usize = 4;
const FILES_MAX: usize = 5_000;
/// Two saves can have the same mtime and size, because some shared folders have one-second timestamps. So the
/// first files' contents are compared too. These limits keep that cheap in a large project.
const READ_FILES_MAX: usize = 50;
const READ_BYTES_MAX: u64 = 1 << 16;
const EXTENSIONS: &str =
    "c cc cjs clj cpp cs dart erl ex exs go h hs java js kt lua mjs ml php pl py rb rs scala sh swift ts zig";

/// A snapshot of the files named in the command, and of the source files in this folder.
pub struct Sources<'a> {
    program: &'a Program,
    modified: BTreeMap<PathBuf, (SystemTime, u64, Option<Vec<u8>>)>,
}

impl<'a> Sources<'a> {
    pub(super) fn of(program: &'a Program) -> Self {
        let named = program.args.iter().chain([&program.name]).map(PathBuf::from);
        let folder = WalkDir::new(".")
            .min_depth(1)
            .max_depth(DEPTH_MAX)
            .sort_by_file_name()
            .into_iter()
            .filter_entry(is_learners);
        let is_source =
            |path: &PathBuf| EXTENSIONS.split(' ').any(|known| path.extension() == Some(known.as_ref()));
        let sources = folder.flatten().take(FILES_MAX).map(DirEntry::into_path).filter(is_source);
        let modified = named.chain(sources).enumerate().filter_map(|(number, path)| {
            let file = path.metadata().ok().filter(|file| file.is_file())?;
            let content = if number < READ_FILES_MAX { read_head(&path) } else { None };
            Some((path, (file.modified().ok()?, file.len(), content)))
        });
        Self { program, modified: modified.collect() }
    }

    /// Returns a number that changes with each save.
    pub(super) fn stamp(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.modified.hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether a file was saved, created or removed since this snapshot.
    pub fn have_changed(&self) -> bool {
        Self::of(self.program).modified != self.modified
    }

    /// Waits for the next save.
    pub async fn changed(&self) {
        while !self.have_changed() {
            tokio::time::sleep(INTERVAL).await;
        }
        // Many editors first empty the old file or move it away, and then write the new one.
        tokio::time::sleep(SAVE_TIME).await;
    }
}

/// Returns the first bytes of a file.
pub(super) fn read_head(path: &Path) -> Option<Vec<u8>> {
    // Opening a pipe could wait for ever.
    if !path.is_file() {
        return None;
    }
    let file = File::open(path).ok()?;
    let mut bytes = Vec::new();
    file.take(READ_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

fn is_learners(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    !name.starts_with('.') && !["build", "dist", "node_modules", "obj", "target", "venv"].contains(&&*name)
}
