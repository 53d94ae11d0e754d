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

static BY_URL: Mutex<BTreeMap<String, Weak<Decide>>> = Mutex::new(BTreeMap::new());

/// Intercepts the writes of each [`Db`](crate::Db) that is opened with this URL while `decide` exists.
pub fn intercept_writes(url: &str, decide: &Arc<Decide>) {
    BY_URL.lock().insert(url.to_owned(), Arc::downgrade(decide));
}

/// A database's fault hook. Empty unless a test called [`intercept_writes`].
#[derive(Clone)]
pub(crate) struct Interception(Option<Weak<Decide>>);

impl Interception {
    pub(crate) fn of(url: &str) -> Self {
        Self(BY_URL.lock().get(url).cloned())
    }

    pub(crate) fn fault(&self, writer: &'static str) -> Option<WriteFault> {
        self.0.as_ref()?.upgrade()?(writer)
    }
}

impl fmt::Debug for Interception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Interception").field(&self.0.is_some()).finish()
    }
}
