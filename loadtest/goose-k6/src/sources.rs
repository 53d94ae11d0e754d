//! [`Sources`]: the files of a script. Each is read once, so all virtual users see the same text.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use indexmap::IndexMap;
use kit_text::{file, shell_word};
use parking_lot::Mutex;

use crate::bytecode::Bytecode;
use crate::limits;
use crate::linking::Linking;

pub(crate) struct Sources {
    /// The path of the script itself, or `-` for standard input.
    pub(crate) main: String,
    pub(crate) linking: Linking,
    pub(crate) bytecode: Bytecode,
    /// The end of a path, and the source that a session supplies in place of each such file.
    pub(crate) supplied: Option<(&'static str, &'static str)>,
    /// The JavaScript files by path, in loading order.
    modules: Mutex<IndexMap<String, Arc<str>>>,
    /// The files that the script has passed to `open`, by path.
    data: Mutex<HashMap<String, Bytes>>,
}

impl Sources {
    pub(crate) fn new(script: &Path) -> Self {
        let main =
            if script == "-" { "-".to_owned() } else { resolve_relative("", &script.to_string_lossy()) };
        Self {
            main,
            linking: Linking::default(),
            bytecode: Bytecode::default(),
            supplied: None,
            modules: Mutex::default(),
            data: Mutex::default(),
        }
    }

    /// Returns the text of a JavaScript file, reading it on first use.
    pub(crate) fn module(&self, path: &str) -> Result<Arc<str>, String> {
        let mut modules = self.modules.lock();
        if let Some(text) = modules.get(path) {
            return Ok(Arc::clone(text));
        }
        if path.ends_with(".ts") {
            return Err(format!("{path}: TypeScript is not supported: {}", self.bundle_advice()));
        }
        let text = match self.supplied {
            Some((end, source)) if Path::new(path).ends_with(end) => source.into(),
            _ => read_text(if path == "-" { "/dev/stdin" } else { path })?,
        };
        Ok(Arc::clone(modules.entry(path.to_owned()).or_insert(text)))
    }

    /// Whether a file has `* as x from 'name'` or `* from 'name'`. The engine does not expose this.
    pub(crate) fn imports_with_star(&self, path: &str, name: &str) -> bool {
        let Some(text) = self.modules.lock().get(path).cloned() else { return false };
        let is_word_or_space = |c: char| c.is_alphanumeric() || c.is_whitespace() || "_$".contains(c);
        text.match_indices(name).any(|(offset, _)| {
            // Walk back from the module name, over its quote and over `as x from`.
            let before_name = text[..offset].trim_end_matches(['"', '\'']);
            before_name.trim_end_matches(is_word_or_space).ends_with('*')
        })
    }

    /// Returns the content of a file that the script opens.
    pub(crate) fn data(&self, path: &str) -> Result<Bytes, String> {
        let mut data = self.data.lock();
        if !data.contains_key(path) {
            let bytes = file::read(path, limits::DATA_BYTES).map_err(|error| error.to_string())?;
            data.insert(path.to_owned(), bytes.into());
        }
        Ok(data[path].clone())
    }

    /// Returns the files that the script has opened so far.
    pub(crate) fn opened(&self) -> Vec<PathBuf> {
        self.data.lock().keys().map(PathBuf::from).collect()
    }

    /// Returns the script, and the modules that it has imported so far.
    pub(crate) fn code_files(&self) -> Vec<PathBuf> {
        let modules = self.modules.lock();
        let paths = modules.keys().chain([&self.main]);
        paths.map(|path| if path == "-" { "/dev/stdin" } else { path }.into()).collect()
    }

    /// Searches the sources for these words in order, and returns `file:line` of the last. The engine keeps
    /// no position for imports or object keys. If a word is missing because the script computes it, the
    /// previous word's position is used.
    pub(crate) fn locate(&self, words: &[impl AsRef<str>]) -> String {
        let modules = self.modules.lock();
        if modules.is_empty() { self.main.clone() } else { locate_in(&Vec::from_iter(&*modules), words) }
    }

    /// Suggests bundling into the script's folder, so that `open` finds the same files.
    fn bundle_advice(&self) -> String {
        let script = if self.main == "-" { "script.js" } else { &self.main };
        let bundle = shell_word(&Path::new(script).with_extension("bundle.js").to_string_lossy());
        let flags = format!("--bundle --format=esm --external:k6 --outfile={bundle}");
        format!("convert the script with `npx esbuild {} {flags}`, and run {bundle}", shell_word(script))
    }
}

/// Like [`Sources::locate`], in these files. Falls back to the first file's path, without a line.
pub(crate) fn locate_in(files: &[(&String, &Arc<str>)], words: &[impl AsRef<str>]) -> String {
    // Prefer a match that ends with a later word, and then one that includes more of the earlier words.
    for end in (1..=words.len()).rev() {
        for start in 0..end {
            for (path, text) in files {
                if let Some(line) = find_line(text, &words[start..end]) {
                    return format!("{path}:{line}");
                }
            }
        }
    }

    let (first_path, _) = files[0];
    first_path.clone()
}

/// Returns the line number of the last word, if the text has all words in this order.
fn find_line(text: &str, words: &[impl AsRef<str>]) -> Option<usize> {
    let mut offset = 0;
    for word in words {
        offset = find_word(text, offset, word.as_ref())?;
    }
    Some(text[..offset].lines().count())
}

/// Reads a script or a configuration.
pub(crate) fn read_text(path: &str) -> Result<Arc<str>, String> {
    let text = file::read_text(path, limits::SCRIPT_BYTES).map_err(|error| error.to_string())?;
    // Normalize line endings, because the engine counts only line feeds.
    Ok(text.replace("\r\n", "\n").replace('\r', "\n").into())
}

/// Resolves a path relative to the file `base`. It is normalized, or the engine would load a file twice under
/// different names.
pub(crate) fn resolve_relative(base: &str, path: &str) -> String {
    let folder = Path::new(base).with_file_name("");
    let joined = folder.join(path.trim_start_matches("file://"));
    path_clean::clean(joined).to_string_lossy().into_owned()
}

/// Returns the end offset of the first whole-word match after `from`, skipping comment lines.
fn find_word(text: &str, from: usize, word: &str) -> Option<usize> {
    let is_word_char = |c: char| c.is_alphanumeric() || c == '_';
    text[from..].match_indices(word).find_map(|(offset, _)| {
        let before = &text[..from + offset];
        let end = from + offset + word.len();
        if before.ends_with(is_word_char) || text[end..].starts_with(is_word_char) {
            return None;
        }
        let is_comment = before.rsplit('\n').next()?.trim_start().starts_with(['/', '*']);
        (!is_comment).then_some(end)
    })
}
