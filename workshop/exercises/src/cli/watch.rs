//! Notices that the learner has saved a file.
//!
//! Compares the times and sizes of the files, which also works in folders that a container or a virtual machine shares. Only
//! source files count, so that a log or a compiler's output does not start the judge again.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use walkdir::{DirEntry, WalkDir};

use crate::program::Program;

const INTERVAL: Duration = Duration::from_millis(250);
/// The time that an editor gets to complete a save. If it needs more, the judge runs twice.
const SAVE_TIME: Duration = Duration::from_millis(100);
const DEPTH_MAX: usize = 4;
const FILES_MAX: usize = 5_000;
const EXTENSIONS: &str =
    "c cc cjs clj cpp cs dart erl ex exs go h hs java js kt lua mjs ml php pl py rb rs scala sh swift ts zig";

/// The files that the command names and the source files in this folder, at one moment.
pub struct Sources<'a> {
    program: &'a Program,
    modified: BTreeMap<PathBuf, (SystemTime, u64)>,
}

impl<'a> Sources<'a> {
    pub(super) fn of(program: &'a Program) -> Self {
        let named = program.args.iter().chain([&program.name]).map(PathBuf::from);
        let folder =
            WalkDir::new(".").min_depth(1).max_depth(DEPTH_MAX).into_iter().filter_entry(is_learners);
        let is_source =
            |path: &PathBuf| EXTENSIONS.split(' ').any(|known| path.extension() == Some(known.as_ref()));
        let sources = folder.flatten().take(FILES_MAX).map(DirEntry::into_path).filter(is_source);
        let modified = named.chain(sources).filter_map(|path| {
            let file = path.metadata().ok().filter(|file| file.is_file())?;
            Some((path, (file.modified().ok()?, file.len())))
        });
        Self { program, modified: modified.collect() }
    }

    /// Returns a number that changes with each save.
    pub(super) fn stamp(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.modified.hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether a file was saved, created or removed since that moment.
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

fn is_learners(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    !name.starts_with('.') && !["build", "dist", "node_modules", "obj", "target", "venv"].contains(&&*name)
}
