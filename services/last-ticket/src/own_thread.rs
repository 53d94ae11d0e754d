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
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (alive, dropped) = oneshot::channel();
        thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(dropped))?;
        Ok(Self { runtime: handle, _alive: alive })
    }
}
