//! [`Destination`]: an `--out` file that is open, but not yet changed.
//!
//! All destinations are opened before any is truncated, so that a rejected command changes no file.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;

use super::Spec;

/// Dropping it deletes the file, if opening has created it.
pub(crate) struct Destination {
    pub(super) path: String,
    /// `None` for standard output.
    file: Option<File>,
    /// The device and inode numbers, or zeros for standard output.
    id: (u64, u64),
    is_new: bool,
}

impl Destination {
    /// Opens each output's file. Fails if one cannot be written, or if two are the same.
    pub(crate) fn open_all(specs: &[Spec]) -> Result<Vec<Self>, String> {
        let mut destinations: Vec<Self> = Vec::new();
        for Spec { path, .. } in specs {
            let destination = Self::open(path).map_err(|error| format!("cannot write {path}: {error}"))?;
            if destinations.iter().any(|other| other.id == destination.id) {
                return Err(format!("two outputs would write to {path}: give each its own file"));
            }
            destinations.push(destination);
        }
        Ok(destinations)
    }

    fn open(path: &str) -> io::Result<Self> {
        // Do not open `/dev/stdout` as a file: it may be redirected to a pipe that filters goose's output.
        if path == "-" || path == "/dev/stdout" {
            return Ok(Self { path: path.to_owned(), file: None, id: (0, 0), is_new: false });
        }

        let is_new = !fs::exists(path)?;
        let file = File::options().write(true).create(true).truncate(false).open(path)?;
        let metadata = file.metadata()?;
        Ok(Self { path: path.to_owned(), file: Some(file), id: (metadata.dev(), metadata.ino()), is_new })
    }

    /// Empties the file and returns it, or `None` for standard output.
    pub(super) fn truncate(mut self) -> io::Result<Option<File>> {
        // A pipe or a device cannot be truncated.
        if let Some(file) = &self.file
            && file.metadata()?.is_file()
        {
            file.set_len(0)?;
        }
        self.is_new = false;
        Ok(self.file.take())
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if self.is_new {
            // The path may be a symbolic link, which stays. An error would only mask the rejection.
            let _ = fs::canonicalize(&self.path).and_then(fs::remove_file);
        }
    }
}
