//! Notices that the learner has saved a file.
//!
//! Compares the times of the files, which also works in folders that a container or a virtual machine shares. Only
//! source files count, so that a log or a compiler's output does not start the judge again.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use walkdir::{DirEntry, WalkDir};

use crate::program::Program;

const INTERVAL: Duration = Duration::from_millis(250);
const DEPTH_MAX: usize = 4;
const FILES_MAX: usize = 5_000;
const EXTENSIONS: &str =
    "c cc cjs clj cpp cs dart erl ex exs go h hs java js kt lua mjs ml php pl py rb rs scala sh swift ts zig";

/// The files that the command names and the source files in this folder, at one moment.
pub(super) struct Sources<'a> {
    program: &'a Program,
    modified: BTreeMap<PathBuf, SystemTime>,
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
            let time = path.metadata().ok().filter(|file| file.is_file())?.modified().ok()?;
            Some((path, time))
        });
        Self { program, modified: modified.collect() }
    }

    pub(super) async fn changed(&self) {
        while Self::of(self.program).modified == self.modified {
            tokio::time::sleep(INTERVAL).await;
        }
    }
}

fn is_learners(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    !name.starts_with('.') && !["build", "dist", "node_modules", "obj", "target", "venv"].contains(&&*name)
}
