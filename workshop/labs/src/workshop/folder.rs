//! [`Folder`]: the learner's folder, which has the exercises and the progress file.
//!
//! The learner's code is in separate files, so a corrupt progress file cannot damage it.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use clap::ValueEnum as _;
use exercises::plan::is_in_compose;
use exercises::{Lang, Language, tr};
use tempfile::NamedTempFile;

use super::progress::{Progress, Saved};

pub(super) const PROGRESS_FILE: &str = "workshop-progress.txt";
pub(super) const DAMAGED_FILE: &str = "workshop-progress.damaged.txt";
const DEFAULT_FOLDER: &str = "my-workshop";
/// A complete file has less than 500 bytes.
const FILE_BYTES_MAX: u64 = 64 * 1024;

/// The working directory, locked against a second workshop.
pub(super) struct Folder {
    /// The path for messages: absolute, or under Compose the name of the folder on the host.
    pub(super) path: PathBuf,
    /// Its path from the folder in which the workshop was started.
    relative_path: PathBuf,
    /// The open directory, whose file lock lasts until this is dropped.
    _lock: File,
}

/// Returns the current folder if it is empty or has the exercises. If it has only other files, the
/// workshop gets its own folder.
pub(super) fn choose() -> &'static Path {
    if is_in_compose() {
        return Path::new("."); // Compose has mounted the host's `my-workshop` here
    }

    // A folder counts as empty if it has only hidden files or cannot be read. Unreadable entries are skipped.
    let mut entries = fs::read_dir(".").into_iter().flatten().filter_map(Result::ok);
    let is_empty = entries.all(|entry| entry.file_name().as_encoded_bytes().starts_with(b"."));
    let has_starters = Language::value_variants().iter().any(|language| language.has_starters());
    let uses_current_folder = is_empty || has_starters || Path::new(PROGRESS_FILE).exists();
    Path::new(if uses_current_folder { "." } else { DEFAULT_FOLDER })
}

/// Returns the path at which a workshop that is started in the current folder keeps this file.
pub(crate) fn path_of(file: &str) -> String {
    join(choose(), file)
}

/// Joins a path for display, without a leading `./`.
fn join(folder: &Path, file: &str) -> String {
    folder.join(file).to_string_lossy().trim_start_matches("./").to_owned()
}

/// Reads the progress file in this folder. Without one, the learner is at the start.
pub(super) fn read(folder: &Path, lang: Lang) -> anyhow::Result<Saved> {
    let path = folder.join(PROGRESS_FILE);
    let mut bytes = Vec::new();
    // Opening a pipe could wait for ever.
    if path.is_file() {
        let name = path.display();
        File::open(&path)
            .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes))
            .with_context(|| tr!(lang, "Cannot read {name}", "No se puede leer {name}"))?;
    }

    // Unlike `kit_text::file`, this accepts an oversized or malformed file, whose valid lines still count.
    let (text, _, _) = encoding_rs::UTF_8.decode(&bytes);
    let mut saved = Progress::parse(&text);
    // The workshop never saves an empty file.
    saved.is_damaged |= text.is_empty() && path.exists();
    Ok(saved)
}

impl Folder {
    /// Creates the folder, makes it the working directory, and locks it.
    pub(super) fn enter(relative_path: &Path, lang: Lang) -> anyhow::Result<Self> {
        let path = std::path::absolute(relative_path).with_context(|| cannot_write(relative_path, lang))?;
        // Under Compose, messages must name the host's folder, not the container's.
        let host_path = is_in_compose().then_some(Path::new(DEFAULT_FOLDER));
        let open = || {
            fs::create_dir_all(&path)?;
            std::env::set_current_dir(&path)?;
            // A read-only folder is refused now, and not after the learner's first answer.
            // Only the kind of the error is kept, because its text names the random temporary file.
            NamedTempFile::new_in(".").map_err(|error| error.kind())?;
            File::open(".")
        };
        let shown_path = host_path.unwrap_or(&path).to_owned();
        let lock = open().with_context(|| cannot_write(&shown_path, lang))?;

        // Ignore other errors, so that the workshop also runs on a file system without locks.
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            let path = shown_path.display();
            // A container keeps running when its terminal is closed.
            let quit_hint =
                if is_in_compose() { ":\n  docker compose kill --remove-orphans workshop" } else { "." };
            bail!(tr!(
                lang,
                "A workshop is already running in {path}.\n\
                 Continue in its terminal, or quit it first{quit_hint}",
                "Ya hay un taller en marcha en {path}.\n\
                 Continúa en su terminal, o ciérralo primero{quit_hint}"
            ));
        }

        Ok(Self {
            path: shown_path,
            relative_path: host_path.unwrap_or(relative_path).to_owned(),
            _lock: lock,
        })
    }

    /// Returns the path under which the learner finds a file of this folder.
    pub(super) fn display_path(&self, file: &str) -> String {
        join(&self.relative_path, file)
    }

    /// Replaces the progress file atomically, so that a crash leaves either the old or the new one.
    pub(super) fn save(&self, progress: &Progress) -> anyhow::Result<()> {
        let save = || -> io::Result<File> {
            let mut file = NamedTempFile::new_in(".")?;
            file.write_all(progress.to_string().as_bytes())?;
            file.as_file().sync_data()?;
            Ok(file.persist(PROGRESS_FILE)?)
        };
        save().map(drop).with_context(|| cannot_write(&self.path, progress.lang()))
    }

    /// Keeps the damaged progress file under another name, and saves what was readable.
    pub(super) fn repair(&self, progress: &Progress) -> anyhow::Result<()> {
        fs::rename(PROGRESS_FILE, DAMAGED_FILE).with_context(|| cannot_write(&self.path, progress.lang()))?;
        self.save(progress)
    }

    /// Writes a file, unless it exists.
    pub(super) fn create(&self, name: &str, text: &str, lang: Lang) -> anyhow::Result<()> {
        match exercises::create_file(name, text) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            result => result.with_context(|| cannot_write(&self.path, lang)),
        }
    }
}

/// Returns the context for a write error. The OS error is printed after it.
fn cannot_write(folder: &Path, lang: Lang) -> String {
    let folder = folder.display();
    tr!(
        lang,
        "The workshop cannot write its files into {folder}.\n\
         Start it in a folder in which you can write. The reason",
        "El taller no puede escribir sus archivos en {folder}.\n\
         Inícialo en una carpeta donde puedas escribir. El motivo"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "plan: short\nat: lab 8\ndone: lab 1\n";

    fn read_bytes(bytes: &[u8]) -> Saved {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(PROGRESS_FILE), bytes).unwrap();
        read(folder.path(), Lang::En).unwrap()
    }

    #[test]
    fn a_file_with_a_byte_order_mark_is_not_damaged() {
        let text = format!("\u{feff}{FILE}");
        let utf_16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf_16] {
            let saved = read_bytes(bytes);
            assert_eq!(saved.progress.to_string(), FILE);
            assert!(!saved.is_damaged);
        }
    }

    #[test]
    fn a_malformed_or_oversized_file_is_damaged_and_keeps_its_valid_lines() {
        for damage in [&b"done: lab \xff"[..], &vec![0; 2 * FILE_BYTES_MAX as usize]] {
            let saved = read_bytes(&[FILE.as_bytes(), damage].concat());
            assert_eq!(saved.progress.to_string(), FILE);
            assert!(saved.is_damaged);
        }
    }

    #[test]
    fn an_empty_file_is_damaged() {
        assert!(read_bytes(b"").is_damaged);
        assert!(read_bytes(b"\xff\xfe").is_damaged);
    }
}
