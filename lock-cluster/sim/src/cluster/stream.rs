//! A stream of log entries to another node, as real nodes use it.
//!
//! Requests are pipelined and arrive in order. A lost message breaks the connection, which the sender detects
//! only by a timeout.

use std::time::Duration;

use futures::{Stream, StreamExt};
use lock_node::ServiceRt as _;
use lock_node::raft::pace::{STALL_DEADLINE, WINDOW};
use lock_node::raft::{Cfg, CommitHold, without_lease};
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use openraft::{AnyError, AsyncRuntime};
use openraft_rt::Select4;
use tokio::sync::mpsc;

use super::spares::Connection;
use crate::network::{Flow, Network, Step};
use crate::runtime::{Scope, SimRt, true_ns};
use crate::site::Endpoint;

type C = Cfg<SimRt>;
pub(super) type Reply = Result<AppendResult<C>, RPCError<C>>;

/// The arrival time of a message, and the message.
type Due<T> = (u64, T);

/// The sending end.
pub(super) struct AppendStream<'s, S> {
    /// `None` when the stream has ended.
    connection: Option<Connection>,
    /// Where the connection is returned for reuse once all responses have arrived.
    idle: &'s mut Option<Connection>,
    /// `None` when openraft has nothing more to send.
    input: Option<S>,
    network: Network,
    path: (Endpoint, Endpoint),
    /// `None` when a request was lost.
    up: Option<OrderedSender<AppendEntriesRequest<C>>>,
    down: mpsc::UnboundedReceiver<Due<AppendResult<C>>>,
    /// The next response, held back until its arrival time.
    arriving: Option<Due<AppendResult<C>>>,
    outstanding: usize,
    /// Holds back commit-only requests, which a later request may supersede.
    held: CommitHold<SimRt, <SimRt as AsyncRuntime>::Instant>,
    /// The start of the stall timeout: the last response, or the first request after an idle period.
    progress_at: <SimRt as AsyncRuntime>::Instant,
}

enum Progress {
    Answer(AppendResult<C>),
    Request(Option<Box<AppendEntriesRequest<C>>>),
    HeldLong,
    Broken,
}

impl<'s, S> AppendStream<'s, S>
where
    S: Stream<Item = AppendEntriesRequest<C>> + Unpin + Send,
{
    pub(super) fn new(
        network: Network,
        path: (Endpoint, Endpoint),
        input: S,
        connection: Connection,
        idle: &'s mut Option<Connection>,
    ) -> Self {
        let (up, uplink) = mpsc::unbounded_channel();
        let (downlink, down) = mpsc::unbounded_channel();
        let flow = connection.flow;
        if let Some(member) = connection.member() {
            let answers = OrderedSender::new(downlink, network.clone(), (path.1, path.0), flow, Step::Answer);
            drop(Scope::spawn(Some(member.scope().clone()), serve(member.raft(), uplink, answers)));
        }
        Self {
            connection: Some(connection),
            idle,
            input: Some(input),
            up: Some(OrderedSender::new(up, network.clone(), path, flow, Step::Call)),
            network,
            path,
            down,
            arriving: None,
            outstanding: 0,
            held: CommitHold::default(),
            progress_at: SimRt::now(),
        }
    }

    /// Returns the next response; `None` after the last one or an error.
    pub(super) async fn next(&mut self) -> Option<Reply> {
        let connection = self.connection.take()?;
        loop {
            if self.input.is_none() && self.outstanding == 0 {
                *self.idle = Some(connection);
                return None;
            }
            match self.progress().await {
                Progress::Answer(answer) => {
                    self.outstanding -= 1;
                    self.progress_at = SimRt::now();
                    match answer {
                        Ok(_) => self.connection = Some(connection),
                        Err(_) if self.outstanding == 0 => *self.idle = Some(connection),
                        Err(_) => {}
                    }
                    return Some(Ok(without_lease(answer)));
                }
                Progress::Request(None) => {
                    self.input = None;
                    let held = self.held.release();
                    self.send(held);
                }
                Progress::Request(Some(request)) => {
                    let ready = self.held.pass(SimRt::now(), *request);
                    self.send(ready);
                }
                Progress::HeldLong => {
                    let held = self.held.release();
                    self.send(held);
                }
                Progress::Broken => {
                    return Some(Err(unreachable("the connection broke")));
                }
            }
        }
    }

    fn send(&mut self, requests: impl IntoIterator<Item = AppendEntriesRequest<C>>) {
        for request in requests {
            if self.outstanding == 0 {
                self.progress_at = SimRt::now();
            }
            self.outstanding += 1;
            let fits = self.network.fits(self.path, || bytes_of(&request));
            let is_sent = match &mut self.up {
                Some(up) if fits => up.send(request),
                _ => false,
            };
            if !is_sent {
                self.up = None;
            }
        }
    }

    /// Waits for the next event. Responses take priority over requests, as on real connections.
    async fn progress(&mut self) -> Progress {
        let Self { input, network, path, down, arriving, outstanding, held, progress_at, .. } = self;
        let answer = arrival(down, arriving);
        let more = *outstanding < WINDOW;
        let request = async {
            match input {
                Some(input) if more => input.next().await.map(Box::new),
                _ => std::future::pending().await,
            }
        };
        let owed = *outstanding > 0;
        let stalled = async {
            match owed {
                true => SimRt::sleep_until(*progress_at + STALL_DEADLINE).await,
                false => std::future::pending().await,
            }
        };
        let held_long = async {
            match held.due() {
                Some(due) => SimRt::sleep_until(due).await,
                None => std::future::pending().await,
            }
        };
        match SimRt::select4(answer, request, held_long, stalled).await {
            Select4::First(Some(answer)) => Progress::Answer(answer),
            // The peer stopped. Its OS may close the connection, or the whole machine may be gone.
            Select4::First(None) => {
                let is_closed =
                    network.flip() && network.send((path.1, path.0), "append", Step::HangUp).is_some();
                if !is_closed {
                    SimRt::sleep(STALL_DEADLINE).await;
                }
                Progress::Broken
            }
            Select4::Second(request) => Progress::Request(request),
            Select4::Third(()) => Progress::HeldLong,
            Select4::Fourth(()) => Progress::Broken,
        }
    }
}

/// The receiving end: passes requests to openraft, and returns its responses in the same order.
async fn serve(
    raft: openraft::Raft<C, lock_node::raft::StateMachine<SimRt>>,
    uplink: mpsc::UnboundedReceiver<Due<AppendEntriesRequest<C>>>,
    mut answers: OrderedSender<AppendResult<C>>,
) {
    let requests = futures::stream::unfold((uplink, None), |(mut uplink, mut arriving)| async move {
        let request = arrival(&mut uplink, &mut arriving).await?;
        Some((request, (uplink, arriving)))
    });
    let mut results = Box::pin(raft.stream_append(Box::pin(requests)));
    while let Some(Ok(answer)) = results.next().await {
        let last = answer.is_err();
        if !answers.send(answer) || last {
            break;
        }
    }
}

/// Waits for the next message's arrival time, and returns it. Cancel-safe.
async fn arrival<T>(from: &mut mpsc::UnboundedReceiver<Due<T>>, arriving: &mut Option<Due<T>>) -> Option<T> {
    if arriving.is_none() {
        *arriving = Some(from.recv().await?);
    }
    let due = arriving.as_ref().map_or(0, |(due, _)| *due);
    let left = due.saturating_sub(true_ns());
    if left > 0 {
        SimRt::sleep(Duration::from_nanos(left)).await;
    }
    arriving.take().map(|(_, message)| message)
}

/// One direction of a connection.
struct OrderedSender<T> {
    to: mpsc::UnboundedSender<Due<T>>,
    network: Network,
    path: (Endpoint, Endpoint),
    flow: Flow,
    step: Step,
    /// When the last message arrives. Later ones do not arrive before it.
    last_due: u64,
}

impl<T> OrderedSender<T> {
    fn new(
        to: mpsc::UnboundedSender<Due<T>>,
        network: Network,
        path: (Endpoint, Endpoint),
        flow: Flow,
        step: Step,
    ) -> Self {
        Self { to, network, path, flow, step, last_due: 0 }
    }

    /// Returns false if the message was lost; then the connection has ended.
    fn send(&mut self, message: T) -> bool {
        if self.network.is_forgotten(self.flow) {
            return false;
        }
        let Some(delay) = self.network.send(self.path, "append", self.step) else {
            return false;
        };
        let delay = u64::try_from(delay.as_nanos()).expect("delays are short");
        self.last_due = self.last_due.max(true_ns() + delay);
        self.to.send((self.last_due, message)).is_ok()
    }
}

pub(super) fn bytes_of(request: &AppendEntriesRequest<C>) -> usize {
    postcard::to_stdvec(request).expect("plain values can be encoded").len()
}

pub(super) fn unreachable(what: &str) -> RPCError<C> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(what)))
}
