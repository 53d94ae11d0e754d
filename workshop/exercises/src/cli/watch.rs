//! Detects when the learner saves a file.
//!
//! It polls, because a folder shared with a container or virtual machine may deliver no file events. Only
//! source files and files named in the command count, so that writing a log does not restart the judge.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use walkdir::{DirEntry, WalkDir};

use crate::program::Program;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time that an editor gets to complete a save. If it needs more, the judge runs twice.
const SAVE_GRACE_PERIOD: Duration = Duration::from_millis(100);
/// How many folder levels are scanned.
const DEPTH_MAX: usize = 4;
/// How many directory entries are scanned.
const ENTRIES_MAX: usize = 5_000;
/// Two saves can have the same mtime and size, because some shared folders have one-second timestamps. So the
/// first files' contents are compared too. These limits keep that cheap in a large project.
const COMPARED_FILES_MAX: usize = 50;
const HEAD_BYTES_MAX: u64 = 1 << 16;
const SOURCE_EXTENSIONS: &str =
    "c cc cjs clj cpp cs dart erl ex exs go h hs java js kt lua mjs ml php pl py rb rs scala sh swift ts zig";
/// The folders that usually hold build output or dependencies.
const IGNORED_FOLDERS: [&str; 6] = ["build", "dist", "node_modules", "obj", "target", "venv"];

/// A snapshot of the files named in the command, and of the source files in this folder.
pub struct Sources<'a> {
    program: &'a Program,
    files: BTreeMap<PathBuf, FileState>,
}

/// The properties of a file that a save can change.
#[derive(PartialEq, Eq, Hash)]
struct FileState {
    mtime: SystemTime,
    size: u64,
    /// The first bytes, if the file is among the first [`COMPARED_FILES_MAX`].
    head: Option<Vec<u8>>,
}

impl<'a> Sources<'a> {
    pub(super) fn snapshot(program: &'a Program) -> Self {
        let command_paths = program.args.iter().chain([&program.name]).map(PathBuf::from);
        let entries = WalkDir::new(".")
            .min_depth(1)
            .max_depth(DEPTH_MAX)
            .sort_by_file_name()
            .into_iter()
            .filter_entry(is_watched);
        let is_source = |path: &PathBuf| {
            SOURCE_EXTENSIONS.split(' ').any(|known| path.extension() == Some(known.as_ref()))
        };
        let sources = entries.flatten().take(ENTRIES_MAX).map(DirEntry::into_path).filter(is_source);

        let mut files = BTreeMap::new();
        for (index, path) in command_paths.chain(sources).enumerate() {
            if let Ok(metadata) = path.metadata()
                && metadata.is_file()
                && let Ok(mtime) = metadata.modified()
            {
                let head = if index < COMPARED_FILES_MAX { read_head(&path) } else { None };
                files.insert(path, FileState { mtime, size: metadata.len(), head });
            }
        }
        Self { program, files }
    }

    /// Returns a hash of this snapshot.
    pub(super) fn stamp(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.files.hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether a file was saved, created or removed since this snapshot.
    pub fn have_changed(&self) -> bool {
        Self::snapshot(self.program).files != self.files
    }

    /// Waits for the next save.
    pub async fn changed(&self) {
        while !self.have_changed() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Many editors first empty the old file or move it away, and then write the new one.
        tokio::time::sleep(SAVE_GRACE_PERIOD).await;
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
    file.take(HEAD_BYTES_MAX).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// Returns whether an entry may be the learner's own work: it is neither hidden nor an ignored folder.
fn is_watched(entry: &DirEntry) -> bool {
    let name = entry.file_name().to_string_lossy();
    !name.starts_with('.') && !IGNORED_FOLDERS.contains(&&*name)
}
