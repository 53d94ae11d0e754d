//! A thread with its own runtime, for a part that must not wait behind the tasks of other parts.

use std::{io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A running thread. Dropping it ends the thread and its tasks.
#[derive(Debug)]
pub(crate) struct OwnThread {
    pub(crate) runtime: Handle,
    _alive: oneshot::Sender<()>,
}

impl OwnThread {
    pub(crate) fn start(name: &str) -> io::Result<Self> {
        Self::start_with(name, &mut Builder::new_current_thread())
    }

    /// Starts a thread that gives every second turn to an answer from another thread. By default, tokio gives
    /// them one turn in 31, so a flood of new connections would hold back the tickets that are sold.
    pub(crate) fn preferring_answers(name: &str) -> io::Result<Self> {
        Self::start_with(name, Builder::new_current_thread().global_queue_interval(2))
    }

    fn start_with(name: &str, runtime: &mut Builder) -> io::Result<Self> {
        let runtime = runtime.enable_all().build()?;
        let handle = runtime.handle().clone();
        let (alive, dropped) = oneshot::channel();
        thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(dropped))?;
        Ok(Self { runtime: handle, _alive: alive })
    }
}
