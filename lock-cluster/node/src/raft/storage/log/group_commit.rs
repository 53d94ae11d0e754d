//! Group commit: all flushes that arrive during one fsync share the next one.
//!
//! The `raft-log` crate either waits before each fsync, which slows down a fast disk, or issues one per
//! flush, so that a slow disk falls ever further behind. So it is given one flush at a time. On an idle disk,
//! that flush starts at once. Otherwise a helper thread starts it once the previous fsync has finished,
//! because starting it from `raft-log`'s writer thread could deadlock.

use std::io;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};

use super::device::Flushed;

/// Begins an fsync of all writes so far, and calls its argument afterwards.
type Fsync = Arc<dyn Fn(Flushed) + Send + Sync>;

/// Batches the log's flushes, so that one fsync runs at a time.
pub(super) struct GroupCommit {
    fsync: Fsync,
    shared: Arc<Shared>,
    /// Begins the next fsync when one has finished. `None` only during drop.
    thread: Option<JoinHandle<()>>,
}

/// The state that the log, the helper thread and the running fsync share.
struct Shared {
    /// The flushes for the next fsync; `None` while the disk is idle.
    waiting: Mutex<Option<Vec<Flushed>>>,
    thread_tx: mpsc::Sender<Message>,
}

/// An instruction for the helper thread.
enum Message {
    BeginNext,
    Stop,
}

impl GroupCommit {
    pub(super) fn start(fsync: Fsync) -> io::Result<Self> {
        let (thread_tx, thread_rx) = mpsc::channel();
        let shared = Arc::new(Shared { waiting: Mutex::default(), thread_tx });
        let work = {
            let shared = shared.clone();
            let fsync = fsync.clone();
            move || {
                while let Ok(Message::BeginNext) = thread_rx.recv() {
                    shared.begin_fsync(&fsync);
                }
            }
        };
        let thread = thread::Builder::new().name("group-flush".to_owned()).spawn(work)?;
        Ok(Self { fsync, shared, thread: Some(thread) })
    }

    /// Calls `done` after an fsync that begins after this call.
    pub(super) fn flush(&mut self, done: Flushed) {
        let mut waiting = self.shared.waiting();
        let is_idle = waiting.is_none();
        waiting.get_or_insert_default().push(done);
        drop(waiting);
        if is_idle {
            self.shared.begin_fsync(&self.fsync);
        }
    }
}

impl Drop for GroupCommit {
    fn drop(&mut self) {
        let _ = self.shared.thread_tx.send(Message::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
        // The thread is gone, so begin the fsync for any flushes that still wait.
        self.shared.begin_fsync(&self.fsync);
    }
}

impl Shared {
    /// Begins one fsync for all waiting flushes, if there are any.
    fn begin_fsync(self: &Arc<Self>, fsync: &Fsync) {
        let flushes = self.waiting().as_mut().map_or_default(take);
        if !flushes.is_empty() {
            let group = Group { shared: self.clone(), flushes, result: None };
            fsync(Box::new(move |result| group.finish(result)));
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Option<Vec<Flushed>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The flushes that share one fsync. Their callbacks run on drop, so they get an error even if `raft-log`'s
/// thread has failed and never reports.
struct Group {
    shared: Arc<Shared>,
    flushes: Vec<Flushed>,
    result: Option<io::Result<()>>,
}

impl Group {
    /// Stores the result and drops the group, which runs the callbacks.
    fn finish(mut self, result: io::Result<()>) {
        self.result = Some(result);
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for done in take(&mut self.flushes) {
            done(match &self.result {
                Some(Ok(())) => Ok(()),
                Some(Err(error)) => Err(io::Error::new(error.kind(), error.to_string())),
                None => Err(io::Error::other("the log cannot be written after an earlier error")),
            });
        }

        let mut waiting = self.shared.waiting();
        if waiting.as_ref().is_some_and(Vec::is_empty) {
            // No flush arrived during this fsync, so the disk is idle.
            *waiting = None;
        } else {
            let _ = self.shared.thread_tx.send(Message::BeginNext);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn flushes_during_an_fsync_share_the_next_one_and_none_gets_a_response_before_its_own() {
        // The test plays the disk: it receives each fsync's callback, and calls it to finish that fsync.
        let (fsync_tx, fsync_rx) = mpsc::channel();
        // Each completed flush reports its number, and whether it succeeded.
        let (completed_tx, completed_rx) = mpsc::channel();
        let mut group = GroupCommit::start(Arc::new(move |done| fsync_tx.send(done).unwrap())).unwrap();
        let mut flush = |number: u32| {
            let completed_tx = completed_tx.clone();
            group.flush(Box::new(move |result| completed_tx.send((number, result.is_ok())).unwrap()));
        };
        let next_fsync = || -> Flushed { fsync_rx.recv_timeout(Duration::from_secs(60)).unwrap() };
        let completed = || Vec::from_iter(completed_rx.try_iter());

        // The disk is idle, so flush 1 gets an fsync of its own.
        (1..=3).for_each(&mut flush);
        assert_eq!(completed(), []);
        let finish_first = next_fsync();
        finish_first(Ok(()));
        assert_eq!(completed(), [(1, true)]);

        // Flushes 2 and 3 share the second fsync. Flush 4 arrives too late for it.
        let finish_second = next_fsync();
        flush(4);
        finish_second(Ok(()));
        assert_eq!(completed(), [(2, true), (3, true)]);

        // A flush fails if its fsync fails (4), or never reports (5).
        let finish_third = next_fsync();
        finish_third(Err(io::ErrorKind::StorageFull.into()));
        flush(5);
        drop(next_fsync());
        assert_eq!(completed(), [(4, false), (5, false)]);
    }
}
