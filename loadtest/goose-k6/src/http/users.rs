//! [`Users`]: the queues through which the virtual users (VUs) pass their requests to goose.
//!
//! A VU is a thread that runs the script. Its goose user is an async task that does the network I/O.

use std::sync::Arc;
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::last_byte_sync::SyncHandle;
use super::reply::{BodyPolicy, Reply};
use crate::recording::Group;

/// An unbounded channel is safe here, because each VU's in-flight requests are limited.
pub(crate) type Queue = mpsc::UnboundedSender<Message>;

/// What a goose user is asked to do.
pub(crate) enum Message {
    Send(Box<Job>),
    /// Record a request with this duration in goose's metrics.
    Record(Arc<Group>, Duration),
    End,
}

pub(crate) struct Users {
    /// One queue per goose user, starting with that of VU 1.
    queues: Vec<Queue>,
    /// When the option `rps` allows the next request.
    next_slot: Mutex<Instant>,
}

/// One request for a goose user.
pub(crate) struct Job {
    pub(crate) request: reqwest::Request,
    /// The client that owns the request's connection.
    pub(crate) client: reqwest::Client,
    pub(crate) body_policy: BodyPolicy,
    /// Whether the VU blocks on this request, and has no other in flight.
    pub(crate) is_only_request: bool,
    /// The earliest time at which the `rps` option allows this request.
    pub(crate) not_before: Option<Instant>,
    /// Set if the request belongs to a group that is sent at the same moment.
    pub(crate) sync_handle: Option<SyncHandle>,
    pub(crate) caller: Caller,
}

/// The VU that waits for a reply. If it drops the receiver, the request is cancelled.
pub(crate) struct Caller {
    pub(crate) reply_tx: oneshot::Sender<Reply>,
    /// The VU's thread, which is unparked once the reply has been sent.
    pub(crate) thread: Thread,
}

impl Users {
    pub(crate) fn new(queues: Vec<Queue>) -> Self {
        Self { queues, next_slot: Mutex::new(Instant::now()) }
    }

    pub(crate) fn send(&self, vu: usize, job: Job) {
        self.send_message(vu, Message::Send(Box::new(job)));
    }

    /// Sends a message to a VU's goose user. VU 0 (`setup`, `teardown` and `handleSummary`) runs only before
    /// and after the others, so it shares the user of VU 1.
    pub(crate) fn send_message(&self, vu: usize, message: Message) {
        // If the user has exited, the job is dropped, and its caller sees a closed reply channel.
        let _ = self.queues[vu.saturating_sub(1)].send(message);
    }

    /// Tells all goose users to exit.
    pub(crate) fn end(&self) {
        for queue in &self.queues {
            let _ = queue.send(Message::End);
        }
    }

    /// Reserves the next time at which a request may be sent. The slots are at least `interval` apart.
    pub(crate) fn reserve_slot(&self, interval: Duration) -> Instant {
        let mut next_slot = self.next_slot.lock();
        let slot = Instant::now().max(*next_slot);
        *next_slot = slot + interval;
        slot
    }
}
