//! A watch channel that wakes its receivers in a fixed order. Tokio's channel wakes them in random order,
//! which would break determinism.

use std::sync::Arc;

use futures::FutureExt as _;
use openraft_rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft_rt::{OptionalSend, OptionalSync};
use tokio::sync::{Notify, watch};

/// The watch channel that openraft and the lock service use in the simulation.
pub(crate) struct OrderedWatch;

/// One end of the channel. Tokio's sender or receiver stores the value, and `signal` wakes the receivers.
#[derive(Clone)]
pub(crate) struct End<E> {
    inner: E,
    signal: ChangeSignal,
}

/// Wakes the receivers after a change. Also wakes them on drop, so they notice when the last sender is gone.
#[derive(Clone, Default)]
struct ChangeSignal(Arc<Notify>);

impl Drop for ChangeSignal {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

impl Watch for OrderedWatch {
    type Sender<T: OptionalSend + OptionalSync> = End<watch::Sender<T>>;
    type Receiver<T: OptionalSend + OptionalSync> = End<watch::Receiver<T>>;
    type Ref<'a, T: OptionalSend + 'a> = watch::Ref<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(value: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let sender = End { inner: watch::Sender::new(value), signal: ChangeSignal::default() };
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<OrderedWatch, T> for End<watch::Sender<T>> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.inner.send(value).map_err(|unsent| SendError(unsent.0))?;
        self.signal.0.notify_waiters();
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let is_modified = self.inner.send_if_modified(modify);
        if is_modified {
            self.signal.0.notify_waiters();
        }
        is_modified
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn subscribe(&self) -> End<watch::Receiver<T>> {
        End { inner: self.inner.subscribe(), signal: self.signal.clone() }
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<OrderedWatch, T> for End<watch::Receiver<T>> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            // There is one thread, so no change falls between this check and the wait.
            match self.inner.changed().now_or_never() {
                Some(result) => return result.map_err(|_| RecvError(())),
                None => self.signal.0.notified().await,
            }
        }
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.inner.borrow_and_update()
    }
}
