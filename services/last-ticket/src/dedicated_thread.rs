//! A thread with its own tokio runtime, for a component that must not queue behind other components' tasks.

use std::{io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A running thread. Dropping it ends the thread and its tasks.
#[derive(Debug)]
pub(crate) struct DedicatedThread {
    /// Spawns tasks onto the thread.
    pub(crate) runtime: Handle,
    /// Never sent on. The thread runs until this sender is dropped.
    _stop_tx: oneshot::Sender<()>,
}

impl DedicatedThread {
    /// Starts a thread with tokio's default scheduling.
    pub(crate) fn start(name: &str) -> io::Result<Self> {
        Self::start_with(name, &mut Builder::new_current_thread())
    }

    /// Starts a thread that polls tasks woken by other threads, such as by an upstream response, on every
    /// second tick. With tokio's default of one tick in 31, a flood of new connections would delay the
    /// responses to successful buyers.
    pub(crate) fn prioritizing_responses(name: &str) -> io::Result<Self> {
        Self::start_with(name, Builder::new_current_thread().global_queue_interval(2))
    }

    fn start_with(name: &str, builder: &mut Builder) -> io::Result<Self> {
        let runtime = builder.enable_all().build()?;
        let handle = runtime.handle().clone();

        let (stop_tx, stop_rx) = oneshot::channel();
        thread::Builder::new().name(name.to_owned()).spawn(move || runtime.block_on(stop_rx))?;
        Ok(Self { runtime: handle, _stop_tx: stop_tx })
    }
}
