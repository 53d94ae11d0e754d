//! Group commit: all flushes that arrive during one fsync share the next one.
//!
//! The `raft-log` crate either waits before each fsync, which slows down a fast disk, or issues one per
//! flush, so that a slow disk falls ever further behind. So it is given one flush at a time. On an idle disk,
//! that flush starts at once. Otherwise our thread starts it after the previous one; the crate's own thread
//! could deadlock doing so.

use std::io;
use std::mem::take;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::{self, JoinHandle};

use super::device::Flushed;

/// Begins an fsync of all writes so far, and calls its argument afterwards.
type Fsync = Arc<dyn Fn(Flushed) + Send + Sync>;

pub(super) struct GroupCommit {
    fsync: Fsync,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    /// The flushes for the next fsync; `None` while the disk is idle.
    waiting: Mutex<Option<Vec<Flushed>>>,
    thread: mpsc::Sender<Message>,
}

enum Message {
    BeginNext,
    Stop,
}

impl GroupCommit {
    pub(super) fn start(fsync: Fsync) -> io::Result<Self> {
        let (thread, messages) = mpsc::channel();
        let shared = Arc::new(Shared { waiting: Mutex::default(), thread });
        let work = {
            let shared = shared.clone();
            let fsync = fsync.clone();
            move || {
                while let Ok(Message::BeginNext) = messages.recv() {
                    shared.begin(&fsync);
                }
            }
        };
        let thread = Some(thread::Builder::new().name("group-flush".to_owned()).spawn(work)?);
        Ok(Self { fsync, shared, thread })
    }

    /// Calls `done` after an fsync that begins after this call.
    pub(super) fn flush(&mut self, done: Flushed) {
        let mut waiting = self.shared.waiting();
        let is_idle = waiting.is_none();
        waiting.get_or_insert_default().push(done);
        drop(waiting);
        if is_idle {
            self.shared.begin(&self.fsync);
        }
    }
}

impl Drop for GroupCommit {
    fn drop(&mut self) {
        let _ = self.shared.thread.send(Message::Stop);
        let _ = self.thread.take().map(JoinHandle::join);
        self.shared.begin(&self.fsync);
    }
}

impl Shared {
    fn begin(self: &Arc<Self>, fsync: &Fsync) {
        let flushes = self.waiting().as_mut().map(take).unwrap_or_default();
        if !flushes.is_empty() {
            let group = Group { shared: self.clone(), flushes, result: None };
            fsync(Box::new(move |result| group.end(result)));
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
    fn end(mut self, result: io::Result<()>) {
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
        if waiting.take_if(|flushes| flushes.is_empty()).is_none() {
            let _ = self.shared.thread.send(Message::BeginNext);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn flushes_during_an_fsync_share_the_next_one_and_none_is_answered_before_its_own() {
        let ((begun, fsyncs), (answer, answers)) = (mpsc::channel(), mpsc::channel());
        let mut group = GroupCommit::start(Arc::new(move |done| begun.send(done).unwrap())).unwrap();
        let mut flush = |number: u32| {
            let answer = answer.clone();
            group.flush(Box::new(move |result| answer.send((number, result.is_ok())).unwrap()));
        };
        let next_fsync = || -> Flushed { fsyncs.recv_timeout(Duration::from_secs(60)).unwrap() };
        let answered = || Vec::from_iter(answers.try_iter());

        (1..=3).for_each(&mut flush);
        assert_eq!(answered(), []);
        next_fsync()(Ok(()));
        assert_eq!(answered(), [(1, true)]);
        let second = next_fsync();
        flush(4);
        second(Ok(()));
        assert_eq!(answered(), [(2, true), (3, true)]);
        next_fsync()(Err(io::ErrorKind::StorageFull.into()));
        flush(5);
        drop(next_fsync());
        assert_eq!(answered(), [(4, false), (5, false)]);
    }
}
