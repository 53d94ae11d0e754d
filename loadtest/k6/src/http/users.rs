//! [`Users`]: the queues through which the VUs pass their requests to the goose users.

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
    Count(Arc<Group>, Duration),
    End,
}

pub(crate) struct Users {
    queues: Vec<Queue>,
    /// When the option `rps` allows the next request.
    next_turn: Mutex<Instant>,
}

/// One request for a goose user.
pub(crate) struct Job {
    pub(crate) request: reqwest::Request,
    /// The client that owns the request's connection.
    pub(crate) client: reqwest::Client,
    pub(crate) body_policy: BodyPolicy,
    /// Whether the VU waits for this request alone.
    pub(crate) is_blocking: bool,
    pub(crate) not_before: Option<Instant>,
    /// Set if the request belongs to a group that is sent at the same moment.
    pub(crate) sync_handle: Option<SyncHandle>,
    pub(crate) caller: Caller,
}

/// The VU that waits for a reply. If it drops the receiver, the request is cancelled.
pub(crate) struct Caller(pub(crate) oneshot::Sender<Reply>, pub(crate) Thread);

impl Users {
    pub(crate) fn new(queues: Vec<Queue>) -> Self {
        Self { queues, next_turn: Mutex::new(Instant::now()) }
    }

    pub(crate) fn send(&self, vu: usize, job: Job) {
        self.send_message(vu, Message::Send(Box::new(job)));
    }

    /// VU 0 runs only before and after the others, so it shares the user of VU 1.
    pub(crate) fn send_message(&self, vu: usize, message: Message) {
        // If the user has exited, the job is dropped, and its caller sees a closed reply channel.
        let _ = self.queues[vu.saturating_sub(1)].send(message);
    }

    pub(crate) fn end(&self) {
        for queue in &self.queues {
            let _ = queue.send(Message::End);
        }
    }

    pub(crate) fn take_turn(&self, spacing: Duration) -> Instant {
        let mut next = self.next_turn.lock();
        let turn = Instant::now().max(*next);
        *next = turn + spacing;
        turn
    }
}
