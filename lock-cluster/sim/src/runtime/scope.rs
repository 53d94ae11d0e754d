//! Groups tasks by the simulated machine that runs them.
//!
//! The runtime knows only tasks, but crashes, pauses and clocks belong to machines. So each task is wrapped
//! in one that knows its scope, and sets it as the current scope while it runs. New tasks inherit it. In a
//! crash, all tasks of a scope are dropped. In a pause, they are not polled.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use tokio::sync::oneshot;

use super::executor;

/// A running machine or process. After a restart it has a new scope.
#[derive(Debug)]
pub(crate) struct Scope {
    name: String,
    /// The clock's drift, in parts per million.
    drift_ppm: i64,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    is_killed: bool,
    is_paused: bool,
    last_task_id: u64,
    /// The waker of each unfinished task that has been polled, by task id.
    wakers: BTreeMap<u64, Waker>,
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Scope>>> = const { RefCell::new(None) };
    /// The messages of the panics caught in tasks, until [`take_panics`] collects them.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

impl Scope {
    pub(crate) fn new(name: impl Into<String>, drift_ppm: i64) -> Arc<Self> {
        Arc::new(Self { name: name.into(), drift_ppm, inner: Mutex::default() })
    }

    /// The scope of the running task. `None` for the simulation's own tasks, such as message delivery.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.with_borrow(Clone::clone)
    }

    pub(crate) fn drift_ppm(&self) -> i64 {
        self.drift_ppm
    }

    pub(crate) fn is_alive(&self) -> bool {
        !self.inner().is_killed
    }

    pub(crate) fn task_count(&self) -> usize {
        self.inner().wakers.len()
    }

    /// Ends all tasks. They are dropped before virtual time advances.
    pub(crate) fn kill(&self) {
        self.inner().is_killed = true;
        self.wake_all();
    }

    /// Freezes the scope's tasks. Its clock keeps running.
    pub(crate) fn pause(&self) {
        self.inner().is_paused = true;
    }

    pub(crate) fn resume(&self) {
        self.inner().is_paused = false;
        self.wake_all();
    }

    /// Runs `future` as a task of `scope`. Without a scope, no crash or pause affects it. Dropping the handle
    /// detaches the task.
    pub(crate) fn spawn<F>(scope: Option<Arc<Self>>, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let task_id = scope.as_ref().map_or(0, |scope| {
            let mut inner = scope.inner();
            inner.last_task_id += 1;
            inner.last_task_id
        });
        let scoped = ScopedTask { scope, task_id, future: Some(Box::pin(future)) };

        let (output_tx, output_rx) = oneshot::channel();
        executor::spawn(async move {
            if let Some(output) = scoped.await {
                let _ = output_tx.send(output);
            }
        });
        output_rx
    }

    fn wake_all(&self) {
        let wakers: Vec<Waker> = self.inner().wakers.values().cloned().collect();
        for waker in wakers {
            waker.wake();
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the panics of tasks since the last call.
pub(crate) fn take_panics() -> Vec<String> {
    PANICS.take()
}

fn record_panic(scope: Option<&Scope>, panic: &(dyn Any + Send)) {
    let reason = panic.downcast_ref::<String>().map(String::as_str);
    let reason = reason.or_else(|| panic.downcast_ref::<&str>().copied());
    let scope_name = scope.map_or("the simulation", |scope| &scope.name);
    let message = format!("{scope_name} panicked: {}", reason.unwrap_or("without a message"));
    PANICS.with_borrow_mut(|panics| panics.push(message));
}

/// Makes a scope the current one until it is dropped.
struct ScopeGuard {
    previous: Option<Arc<Scope>>,
}

impl ScopeGuard {
    fn new(scope: Option<Arc<Scope>>) -> Self {
        let previous = CURRENT.replace(scope);
        Self { previous }
    }
}

impl Drop for ScopeGuard {
    fn drop(&mut self) {
        CURRENT.set(self.previous.take());
    }
}

/// A task with its scope. The result is `None` if the scope was killed, or the task has panicked.
struct ScopedTask<F> {
    scope: Option<Arc<Scope>>,
    /// Identifies the task within its scope. It is unused without one.
    task_id: u64,
    /// `None` once the task has ended.
    future: Option<Pin<Box<F>>>,
}

impl<F: Future> Future for ScopedTask<F> {
    type Output = Option<F::Output>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        let _guard = ScopeGuard::new(this.scope.clone());

        if let Some(scope) = &this.scope {
            let mut inner = scope.inner();
            if inner.is_killed {
                inner.wakers.remove(&this.task_id);
                drop(inner);
                // Dropped while the scope is entered, because destructors may start tasks.
                this.future = None;
                return Poll::Ready(None);
            }

            // Register the waker, so that killing or resuming the scope polls this task again.
            inner
                .wakers
                .entry(this.task_id)
                .and_modify(|waker| waker.clone_from(context.waker()))
                .or_insert_with(|| context.waker().clone());
            if inner.is_paused {
                return Poll::Pending;
            }
        }

        let Some(future) = this.future.as_mut() else {
            return Poll::Ready(None);
        };
        let poll_result = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context)));
        if matches!(poll_result, Ok(Poll::Pending)) {
            return Poll::Pending;
        }

        // The task has finished or panicked.
        this.future = None;
        let scope = this.scope.as_deref();
        if let Some(scope) = scope {
            scope.inner().wakers.remove(&this.task_id);
        }
        match poll_result {
            Ok(ready) => ready.map(Some),
            Err(panic) => {
                record_panic(scope, &*panic);
                Poll::Ready(None)
            }
        }
    }
}

/// The result of a task; an error if its scope was killed, or if it panicked.
pub(crate) type JoinHandle<T> = oneshot::Receiver<T>;
