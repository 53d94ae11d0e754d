//! Lets a test fail single writes of a service that runs in its process.
//!
//! A real database cannot be made to fail exactly one write, or to lose the answer to exactly one commit.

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
    /// After its commit: the answer is lost.
    After,
}

/// Decides about each write. It gets the path of the function that writes.
pub type Decide = dyn Fn(&'static str) -> Option<WriteFault> + Send + Sync;

static BY_URL: Mutex<BTreeMap<String, Weak<Decide>>> = Mutex::new(BTreeMap::new());

/// Intercepts the writes of each [`Db`](crate::Db) that is opened with this URL while `decide` exists.
pub fn intercept_writes(url: &str, decide: &Arc<Decide>) {
    BY_URL.lock().insert(url.to_owned(), Arc::downgrade(decide));
}

/// Empty, except in such a test.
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
