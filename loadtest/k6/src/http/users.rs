//! [`Users`]: the queues through which the VUs pass their requests to the goose users.

use std::collections::HashSet;
use std::thread::Thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::departure::Departure;
use super::reply::{Reading, Reply};
use super::request::Expected;
use crate::limits;

/// `None` ends the user. The queue is as long as the open requests of one VU, which have their own limits.
pub(crate) type Queue = mpsc::UnboundedSender<Option<Box<Job>>>;

pub(crate) struct Users {
    queues: Vec<Queue>,
    /// The request names in goose's report, if it writes one.
    names: Option<Mutex<HashSet<String>>>,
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
    /// The name in goose's report, if it writes one.
    pub(crate) name: Option<String>,
    pub(crate) expected: Option<Expected>,
    pub(crate) caller: Caller,
}

/// The VU that waits for a reply. If it drops the receiver, the request is cancelled.
pub(crate) struct Caller(pub(crate) oneshot::Sender<Reply>, pub(crate) Thread);

impl Users {
    pub(crate) fn new(queues: Vec<Queue>, writes_report: bool) -> Self {
        Self { queues, names: writes_report.then(Mutex::default), next_turn: Mutex::new(Instant::now()) }
    }

    /// VU 0 runs only before and after the others, so it shares the user of VU 1.
    pub(crate) fn send(&self, vu: usize, job: Job) {
        // If the user has ended, the job is dropped, which its caller notices.
        let _ = self.queues[vu.saturating_sub(1)].send(Some(Box::new(job)));
    }

    pub(crate) fn end(&self) {
        self.queues.iter().for_each(|queue| _ = queue.send(None));
    }

    pub(crate) fn name_in_report(&self, name: &str) -> Option<String> {
        let mut names = self.names.as_ref()?.lock();
        if names.len() < limits::REPORT_NAMES && !name.trim().is_empty() {
            names.insert(name.to_owned());
        }
        Some(if names.contains(name) { name } else { "(other)" }.to_owned())
    }

    pub(crate) fn take_turn(&self, spacing: Duration) -> Instant {
        let mut next = self.next_turn.lock();
        let turn = Instant::now().max(*next);
        *next = turn + spacing;
        turn
    }
}
