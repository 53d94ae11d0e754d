//! [`Linking`]: the formats, imports and export names of a script's modules, shared by all virtual users
//! (VUs).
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
    /// Whether [`Linking::add_all_names`] has recorded the module's exports.
    has_all_names: bool,
}

impl Linking {
    /// Returns a counter that increases whenever running init code must be restarted.
    pub(crate) fn version(&self) -> usize {
        self.version.load(SeqCst)
    }

    /// Returns the format of a module. `detect` runs only if it is not cached yet.
    pub(crate) fn format(&self, module: &str, detect: impl FnOnce() -> Format) -> Format {
        if let Some(format) = self.with_info(module, |info| info.format) {
            return format;
        }

        let format = detect();
        self.with_info(module, |info| info.format = Some(format));
        format
    }

    /// Returns the export names that have been learned for a module so far.
    pub(crate) fn names(&self, module: &str) -> BTreeSet<String> {
        self.with_info(module, |info| info.names.clone())
    }

    pub(crate) fn needs_all_names(&self, module: &str) -> bool {
        self.with_info(module, |info| info.needs_all_names)
    }

    /// Records that `base` imports `module`. `has_star` says whether it does so with `*`.
    pub(crate) fn add_import(&self, base: &str, module: &str, has_star: impl FnOnce() -> bool) {
        let is_new = self.with_info(base, |info| info.imports.insert(module.to_owned()));
        if is_new && has_star() {
            self.with_info(module, |info| {
                // The engine may already have loaded the module with fewer exports, so force a restart.
                if !info.needs_all_names && info.format.is_some_and(|format| format != Format::EsModule) {
                    self.version.fetch_add(1, SeqCst);
                }
                info.needs_all_names = true;
            });
        }
    }

    /// Records that the engine could not find the export `name` in the module that its error calls
    /// `name_in_error`. Returns the format of the module that now provides the export, if any.
    pub(crate) fn add_name(&self, name_in_error: &str, name: &str) -> Option<Format> {
        let may_be_truncated = name_in_error.len() >= NAME_BYTES_IN_ERROR;
        let matches_error = |module: &&String| {
            *module == name_in_error || (may_be_truncated && module.starts_with(name_in_error))
        };
        let candidates: Vec<_> = self.modules.lock().keys().filter(matches_error).cloned().collect();

        let mut provider_format = None;
        // An ES module may re-export the name with `export *`.
        for module in candidates.iter().flat_map(|module| self.transitive_imports(module)) {
            self.with_info(&module, |info| {
                let takes_any_name = info.format == Some(Format::CommonJs)
                    || (info.format == Some(Format::BuiltIn) && candidates.contains(&module));
                if takes_any_name {
                    if info.names.insert(name.to_owned()) {
                        self.version.fetch_add(1, SeqCst);
                    }
                    provider_format = info.format;
                }
            });
        }
        provider_format
    }

    /// Records a CommonJS file's exports, if a `*` import needs them. As in k6, only its first run counts.
    pub(crate) fn add_all_names(&self, module: &str, names: impl Iterator<Item = String>) {
        self.with_info(module, |info| {
            if info.needs_all_names && !info.has_all_names {
                info.has_all_names = true;
                info.names.extend(names);
                self.version.fetch_add(1, SeqCst);
            }
        });
    }

    /// Returns a module and its transitive imports.
    pub(crate) fn transitive_imports(&self, module: &str) -> BTreeSet<String> {
        let mut visited = BTreeSet::new();
        let mut stack = vec![module.to_owned()];
        while let Some(module) = stack.pop() {
            if visited.insert(module.clone()) {
                self.with_info(&module, |info| stack.extend(info.imports.iter().cloned()));
            }
        }
        visited
    }

    /// Calls `access` under the lock with a module's entry, which is created if it is new.
    fn with_info<T>(&self, module: &str, access: impl FnOnce(&mut ModuleInfo) -> T) -> T {
        access(self.modules.lock().entry(module.to_owned()).or_default())
    }
}
