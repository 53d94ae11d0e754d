//! [`Linking`]: the formats, imports and export names of a script's modules, shared by all VUs.
//!
//! The engine needs the names of all exports before any code runs. But a CommonJS file has its names only
//! after it has run, and k6 lets a script import any name from such a file or from a built-in module. So the
//! first VU learns the names one by one, and starts its init code again after each. Later VUs know them from
//! the start.

use std::collections::{BTreeSet, HashMap};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;

use parking_lot::Mutex;

/// The engine truncates module names to this length in its errors.
const NAME_BYTES_IN_ERROR: usize = 58;

#[derive(Default)]
pub(crate) struct Linking {
    modules: Mutex<HashMap<String, ModuleInfo>>,
    version: AtomicUsize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    BuiltIn,
    CommonJs,
    EsModule,
}

#[derive(Default)]
struct ModuleInfo {
    format: Option<Format>,
    imports: BTreeSet<String>,
    /// The names that the module must export, although the engine cannot see them in its source.
    names: BTreeSet<String>,
    /// Whether a module imports this one with `*`.
    needs_all_names: bool,
    has_all_names: bool,
}

impl Linking {
    /// Returns a counter that increases whenever running init code must be restarted.
    pub(crate) fn version(&self) -> usize {
        self.version.load(SeqCst)
    }

    /// Returns the format of a module. `detect` runs only the first time.
    pub(crate) fn format(&self, module: &str, detect: impl FnOnce() -> Format) -> Format {
        self.with(module, |known| known.format).unwrap_or_else(|| {
            let format = detect();
            self.with(module, |known| *known.format.insert(format))
        })
    }

    pub(crate) fn names(&self, module: &str) -> BTreeSet<String> {
        self.with(module, |known| known.names.clone())
    }

    pub(crate) fn needs_all_names(&self, module: &str) -> bool {
        self.with(module, |known| known.needs_all_names)
    }

    /// Records that `base` imports `module`.
    pub(crate) fn add_import(&self, base: &str, module: &str, has_star: impl FnOnce() -> bool) {
        if self.with(base, |known| known.imports.insert(module.to_owned())) && has_star() {
            self.with(module, |known| {
                // The engine may have the module already, with fewer names.
                if !known.needs_all_names && known.format.is_some_and(|format| format != Format::EsModule) {
                    self.version.fetch_add(1, SeqCst);
                }
                known.needs_all_names = true;
            });
        }
    }

    /// Records an export that the engine could not find. Returns the format of the module that now provides
    /// it, if any.
    pub(crate) fn add_name(&self, name_in_error: &str, name: &str) -> Option<Format> {
        let is_meant = |module: &&String| {
            *module == name_in_error
                || (name_in_error.len() >= NAME_BYTES_IN_ERROR && module.starts_with(name_in_error))
        };
        let meant: Vec<_> = self.modules.lock().keys().filter(is_meant).cloned().collect();
        let mut added_to = None;
        // An ES module may re-export the name with `export *`.
        for module in meant.iter().flat_map(|module| self.with_imports(module)) {
            self.with(&module, |known| {
                let takes_any_name = known.format == Some(Format::CommonJs)
                    || (known.format == Some(Format::BuiltIn) && meant.contains(&module));
                if takes_any_name {
                    if known.names.insert(name.to_owned()) {
                        self.version.fetch_add(1, SeqCst);
                    }
                    added_to = known.format;
                }
            });
        }
        added_to
    }

    /// Records a CommonJS file's exports, if a `*` import needs them. As in k6, only its first run counts.
    pub(crate) fn add_all_names(&self, module: &str, names: impl Iterator<Item = String>) {
        self.with(module, |known| {
            if known.needs_all_names && !known.has_all_names {
                known.has_all_names = true;
                known.names.extend(names);
                self.version.fetch_add(1, SeqCst);
            }
        });
    }

    /// Returns a module and its transitive imports.
    pub(crate) fn with_imports(&self, module: &str) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let mut next = vec![module.to_owned()];
        while let Some(module) = next.pop() {
            if found.insert(module.clone()) {
                self.with(&module, |known| next.extend(known.imports.iter().cloned()));
            }
        }
        found
    }

    fn with<T>(&self, module: &str, work: impl FnOnce(&mut ModuleInfo) -> T) -> T {
        work(self.modules.lock().entry(module.to_owned()).or_default())
    }
}
