//! Lets a test inject faults into individual writes of an in-process service.
//!
//! A real database cannot be made to fail exactly one write, or to lose the response to exactly one commit.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

/// When a write fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFault {
    /// Before it begins: the database is busy.
    Before,
    /// After its commit: the response is lost.
    After,
}

/// Chooses the fault for a write, if any, given the path of the writing function.
pub type Decide = dyn Fn(&'static str) -> Option<WriteFault> + Send + Sync;

/// The hook of each database URL. The references are weak, so a hook ends when its test drops it.
static HOOKS_BY_URL: Mutex<BTreeMap<String, Weak<Decide>>> = Mutex::new(BTreeMap::new());

/// Intercepts the writes of each [`Db`](crate::Db) that is opened with this URL while `decide` exists.
pub fn intercept_writes(url: &str, decide: &Arc<Decide>) {
    HOOKS_BY_URL.lock().insert(url.to_owned(), Arc::downgrade(decide));
}

/// A database's fault hook. Empty unless a test called [`intercept_writes`].
#[derive(Clone)]
pub(crate) struct Interception(Option<Weak<Decide>>);

impl Interception {
    pub(crate) fn for_url(url: &str) -> Self {
        Self(HOOKS_BY_URL.lock().get(url).cloned())
    }

    /// Returns the fault to inject into a write by this function, if any.
    pub(crate) fn fault(&self, function_path: &'static str) -> Option<WriteFault> {
        let decide = self.0.as_ref()?.upgrade()?;
        decide(function_path)
    }
}

impl fmt::Debug for Interception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Interception").field(&self.0.is_some()).finish()
    }
}
