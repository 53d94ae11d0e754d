//! Assigns every task to a machine.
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
    dead: bool,
    paused: bool,
    tasks_begun: u64,
    tasks: BTreeMap<u64, Waker>,
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Scope>>> = const { RefCell::new(None) };
    /// Panics of tasks, which the runtime does not report.
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

impl Scope {
    pub(crate) fn new(name: impl Into<String>, drift_ppm: i64) -> Arc<Self> {
        Arc::new(Self { name: name.into(), drift_ppm, inner: Mutex::default() })
    }

    /// The scope of the running task. `None`: the task belongs to the network, the faults or the checks.
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.with_borrow(Clone::clone)
    }

    pub(crate) fn drift_ppm(&self) -> i64 {
        self.drift_ppm
    }

    pub(crate) fn is_alive(&self) -> bool {
        !self.inner().dead
    }

    pub(crate) fn tasks(&self) -> usize {
        self.inner().tasks.len()
    }

    /// Ends all tasks. They are dropped before time continues.
    pub(crate) fn kill(&self) {
        self.inner().dead = true;
        self.wake_all();
    }

    /// Stops all tasks, but not the clock.
    pub(crate) fn pause(&self) {
        self.inner().paused = true;
    }

    pub(crate) fn resume(&self) {
        self.inner().paused = false;
        self.wake_all();
    }

    /// Runs `future` as a task of `scope`.
    pub(crate) fn spawn<F>(scope: Option<Arc<Self>>, future: F) -> Joined<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let task = scope.as_ref().map_or(0, |scope| {
            let mut inner = scope.inner();
            inner.tasks_begun += 1;
            inner.tasks_begun
        });
        let scoped = Scoped { scope, task, future: Some(Box::pin(future)) };
        let (result, joined) = oneshot::channel();
        executor::spawn(async move {
            if let Some(output) = scoped.await {
                let _ = result.send(output);
            }
        });
        joined
    }

    fn wake_all(&self) {
        let wakers: Vec<Waker> = self.inner().tasks.values().cloned().collect();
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

fn note_panic(scope: Option<&Scope>, panic: &(dyn Any + Send)) {
    let what = panic.downcast_ref::<String>().map(String::as_str);
    let what = what.or_else(|| panic.downcast_ref::<&str>().copied());
    let whose = scope.map_or("the simulation", |scope| &scope.name);
    let message = format!("{whose} panicked: {}", what.unwrap_or("without a message"));
    PANICS.with_borrow_mut(|panics| panics.push(message));
}

/// Makes a scope the current one until it is dropped.
struct Entered {
    before: Option<Arc<Scope>>,
}

impl Entered {
    fn new(scope: Option<Arc<Scope>>) -> Self {
        let before = CURRENT.replace(scope);
        Self { before }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.before.take());
    }
}

/// A task with its scope. The result is `None` if the scope was killed, or the task has panicked.
struct Scoped<F> {
    scope: Option<Arc<Scope>>,
    task: u64,
    future: Option<Pin<Box<F>>>,
}

impl<F: Future> Future for Scoped<F> {
    type Output = Option<F::Output>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        let _entered = Entered::new(this.scope.clone());
        if let Some(scope) = &this.scope {
            let mut inner = scope.inner();
            if inner.dead {
                inner.tasks.remove(&this.task);
                drop(inner);
                // Dropped while the scope is entered, because destructors may start tasks.
                this.future = None;
                return Poll::Ready(None);
            }
            inner
                .tasks
                .entry(this.task)
                .and_modify(|waker| waker.clone_from(context.waker()))
                .or_insert_with(|| context.waker().clone());
            if inner.paused {
                return Poll::Pending;
            }
        }
        let Some(future) = this.future.as_mut() else {
            return Poll::Ready(None);
        };
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context)));
        if matches!(polled, Ok(Poll::Pending)) {
            return Poll::Pending;
        }
        this.future = None;
        let scope = this.scope.as_deref();
        if let Some(scope) = scope {
            scope.inner().tasks.remove(&this.task);
        }
        match polled {
            Ok(done) => done.map(Some),
            Err(panic) => {
                note_panic(scope, &*panic);
                Poll::Ready(None)
            }
        }
    }
}

/// The result of a task; an error if its scope was killed, or if it panicked.
pub(crate) type Joined<T> = oneshot::Receiver<T>;
