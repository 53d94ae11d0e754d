//! [`Users`]: the queues through which the VUs pass their requests to the goose users.

use std::sync::Arc;
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::last_byte_sync::Departure;
use super::reply::{Reading, Reply};
use crate::recording::Group;

/// The queue is as long as the open requests of one VU, which have their own limits.
pub(crate) type Queue = mpsc::UnboundedSender<Message>;

/// What a goose user is asked to do.
pub(crate) enum Message {
    Send(Box<Job>),
    /// Add a request that took this long to the metrics of goose.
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
    /// The client that has the connection for it.
    pub(crate) client: reqwest::Client,
    pub(crate) reading: Reading,
    /// Whether the VU waits for this request alone.
    pub(crate) is_blocking: bool,
    pub(crate) not_before: Option<Instant>,
    /// Its part in a group that is sent at the same moment.
    pub(crate) departure: Option<Departure>,
    pub(crate) caller: Caller,
}

/// The VU that waits for a reply. If it drops the receiver, the request is cancelled.
pub(crate) struct Caller(pub(crate) oneshot::Sender<Reply>, pub(crate) Thread);

impl Users {
    pub(crate) fn new(queues: Vec<Queue>) -> Self {
        Self { queues, next_turn: Mutex::new(Instant::now()) }
    }

    pub(crate) fn send(&self, vu: usize, job: Job) {
        self.tell(vu, Message::Send(Box::new(job)));
    }

    /// VU 0 runs only before and after the others, so it shares the user of VU 1.
    pub(crate) fn tell(&self, vu: usize, message: Message) {
        // If the user has ended, a job is dropped, which its caller notices.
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
