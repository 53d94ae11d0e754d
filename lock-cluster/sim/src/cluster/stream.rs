//! Simulates the stream over which a leader replicates log entries to another node.
//!
//! Requests are pipelined and arrive in order. A lost message breaks the connection, which the sender detects
//! by a hang-up or a timeout.

use std::time::Duration;

use futures::{Stream, StreamExt};
use lock_node::ServiceRt as _;
use lock_node::raft::limits::{STALL_DEADLINE, WINDOW};
use lock_node::raft::{Cfg, CommitHold, without_lease};
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::{AppendEntriesRequest, AppendResult};
use openraft::{AnyError, AsyncRuntime};
use openraft_rt::Select4;
use tokio::sync::mpsc;

use super::spares::Connection;
use crate::network::{Flow, Network, Path, Step};
use crate::runtime::{Scope, SimRt, true_ns};

/// openraft's type configuration, on the simulated runtime.
type C = Cfg<SimRt>;
pub(super) type Reply = Result<AppendResult<C>, RPCError<C>>;

/// A message on its way, which the receiver must not see before its arrival time.
struct InTransit<T> {
    arrives_at_ns: u64,
    message: T,
}

/// The sending end.
pub(super) struct AppendStream<'s, S> {
    /// `None` when the stream has ended.
    connection: Option<Connection>,
    /// Where the connection is returned for reuse once all responses have arrived.
    idle: &'s mut Option<Connection>,
    /// `None` when openraft has nothing more to send.
    input: Option<S>,
    network: Network,
    path: Path,
    /// `None` when a request was lost.
    request_tx: Option<OrderedSender<AppendEntriesRequest<C>>>,
    response_rx: mpsc::UnboundedReceiver<InTransit<AppendResult<C>>>,
    /// The next response, held back until its arrival time.
    arriving: Option<InTransit<AppendResult<C>>>,
    /// The number of requests that have no response yet.
    outstanding: usize,
    /// Holds back requests that only advance the commit index, because a later request may supersede them.
    commit_hold: CommitHold<SimRt, <SimRt as AsyncRuntime>::Instant>,
    /// The start of the stall timeout: the last response, or the first request after an idle period.
    progress_at: <SimRt as AsyncRuntime>::Instant,
}

/// What the sending end waits for.
enum Event {
    Response(AppendResult<C>),
    /// openraft's next request, or `None` at the end of its input.
    Request(Option<Box<AppendEntriesRequest<C>>>),
    /// A commit-only request has been held back long enough.
    HoldExpired,
    /// The connection was closed, or has stalled.
    Broken,
}

impl<'s, S> AppendStream<'s, S>
where
    S: Stream<Item = AppendEntriesRequest<C>> + Unpin + Send,
{
    pub(super) fn new(
        network: Network,
        path: Path,
        input: S,
        connection: Connection,
        idle: &'s mut Option<Connection>,
    ) -> Self {
        let (request_tx, request_rx) = mpsc::unbounded_channel();
        let (response_tx, response_rx) = mpsc::unbounded_channel();
        let flow = connection.flow;
        if let Some(member) = connection.member() {
            let responses =
                OrderedSender::new(response_tx, network.clone(), path.reversed(), flow, Step::CallResult);
            drop(Scope::spawn(Some(member.scope().clone()), serve(member.raft(), request_rx, responses)));
        }
        Self {
            connection: Some(connection),
            idle,
            input: Some(input),
            request_tx: Some(OrderedSender::new(request_tx, network.clone(), path, flow, Step::Call)),
            network,
            path,
            response_rx,
            arriving: None,
            outstanding: 0,
            commit_hold: CommitHold::default(),
            progress_at: SimRt::now(),
        }
    }

    /// Returns the next response; `None` after the last one or an error.
    pub(super) async fn next(&mut self) -> Option<Reply> {
        // Only a successful response puts the connection back, so any other exit ends the stream.
        let connection = self.connection.take()?;
        loop {
            if self.input.is_none() && self.outstanding == 0 {
                *self.idle = Some(connection);
                return None;
            }
            match self.next_event().await {
                Event::Response(response) => {
                    self.outstanding -= 1;
                    self.progress_at = SimRt::now();
                    match response {
                        Ok(_) => self.connection = Some(connection),
                        // A rejection ends the stream. The connection is reusable if no response is
                        // outstanding.
                        Err(_) if self.outstanding == 0 => *self.idle = Some(connection),
                        Err(_) => {}
                    }
                    return Some(Ok(without_lease(response)));
                }
                Event::Request(None) => {
                    self.input = None;
                    let held = self.commit_hold.release();
                    self.send(held);
                }
                Event::Request(Some(request)) => {
                    let ready = self.commit_hold.pass(SimRt::now(), *request);
                    self.send(ready);
                }
                Event::HoldExpired => {
                    let held = self.commit_hold.release();
                    self.send(held);
                }
                Event::Broken => {
                    return Some(Err(unreachable("the connection broke")));
                }
            }
        }
    }

    /// Sends requests in order. Once one is lost, so are all later ones.
    fn send(&mut self, requests: impl IntoIterator<Item = AppendEntriesRequest<C>>) {
        for request in requests {
            if self.outstanding == 0 {
                self.progress_at = SimRt::now();
            }
            self.outstanding += 1;

            let fits = self.network.fits(self.path, || encoded_len(&request));
            let is_sent = match &mut self.request_tx {
                Some(request_tx) if fits => request_tx.send(request),
                _ => false,
            };
            if !is_sent {
                self.request_tx = None;
            }
        }
    }

    /// Waits for the next event. Responses take priority over requests, as on real connections.
    async fn next_event(&mut self) -> Event {
        let Self {
            input, network, path, response_rx, arriving, outstanding, commit_hold, progress_at, ..
        } = self;
        let response = receive(response_rx, arriving);
        let window_has_room = *outstanding < WINDOW;
        let request = async {
            match input {
                Some(input) if window_has_room => input.next().await.map(Box::new),
                _ => std::future::pending().await,
            }
        };
        let awaits_response = *outstanding > 0;
        let stalled = async {
            if awaits_response {
                SimRt::sleep_until(*progress_at + STALL_DEADLINE).await
            } else {
                std::future::pending().await
            }
        };
        let hold_expired = async {
            match commit_hold.due() {
                Some(due) => SimRt::sleep_until(due).await,
                None => std::future::pending().await,
            }
        };

        match SimRt::select4(response, request, hold_expired, stalled).await {
            Select4::First(Some(response)) => Event::Response(response),
            // The receiving end has stopped. Either its hang-up arrives, or the sender waits for a timeout.
            Select4::First(None) => {
                let got_hang_up =
                    network.flip_coin() && network.send(path.reversed(), "append", Step::HangUp).is_some();
                if !got_hang_up {
                    SimRt::sleep(STALL_DEADLINE).await;
                }
                Event::Broken
            }
            Select4::Second(request) => Event::Request(request),
            Select4::Third(()) => Event::HoldExpired,
            Select4::Fourth(()) => Event::Broken,
        }
    }
}

/// The receiving end: passes requests to openraft, and returns its responses in the same order.
async fn serve(
    raft: openraft::Raft<C, lock_node::raft::StateMachine<SimRt>>,
    request_rx: mpsc::UnboundedReceiver<InTransit<AppendEntriesRequest<C>>>,
    mut responses: OrderedSender<AppendResult<C>>,
) {
    let requests = futures::stream::unfold((request_rx, None), |(mut request_rx, mut arriving)| async move {
        let request = receive(&mut request_rx, &mut arriving).await?;
        Some((request, (request_rx, arriving)))
    });
    let mut results = Box::pin(raft.stream_append(Box::pin(requests)));
    while let Some(Ok(response)) = results.next().await {
        let is_rejection = response.is_err();
        if !responses.send(response) || is_rejection {
            break;
        }
    }
}

/// Waits for the next message's arrival time, and returns it. Cancel-safe, because the message waits in
/// `arriving` meanwhile.
async fn receive<T>(
    receiver: &mut mpsc::UnboundedReceiver<InTransit<T>>,
    arriving: &mut Option<InTransit<T>>,
) -> Option<T> {
    if arriving.is_none() {
        *arriving = Some(receiver.recv().await?);
    }
    let remaining_ns = arriving.as_ref()?.arrives_at_ns.saturating_sub(true_ns());
    if remaining_ns > 0 {
        SimRt::sleep(Duration::from_nanos(remaining_ns)).await;
    }
    arriving.take().map(|in_transit| in_transit.message)
}

/// One direction of a connection.
struct OrderedSender<T> {
    channel: mpsc::UnboundedSender<InTransit<T>>,
    network: Network,
    path: Path,
    flow: Flow,
    step: Step,
    /// When the last message arrives. Later ones do not arrive before it.
    last_arrival_ns: u64,
}

impl<T> OrderedSender<T> {
    fn new(
        channel: mpsc::UnboundedSender<InTransit<T>>,
        network: Network,
        path: Path,
        flow: Flow,
        step: Step,
    ) -> Self {
        Self { channel, network, path, flow, step, last_arrival_ns: 0 }
    }

    /// Returns false if the message was lost; then the connection has ended.
    fn send(&mut self, message: T) -> bool {
        if self.network.is_forgotten(self.flow) {
            return false;
        }
        let Some(delay) = self.network.send(self.path, "append", self.step) else {
            return false;
        };
        let delay_ns = u64::try_from(delay.as_nanos()).expect("delays are short");
        self.last_arrival_ns = self.last_arrival_ns.max(true_ns() + delay_ns);
        self.channel.send(InTransit { arrives_at_ns: self.last_arrival_ns, message }).is_ok()
    }
}

pub(super) fn encoded_len(request: &AppendEntriesRequest<C>) -> usize {
    postcard::to_vec(request).expect("plain values can be encoded").len()
}

pub(super) fn unreachable(reason: &str) -> RPCError<C> {
    RPCError::Unreachable(Unreachable::new(&AnyError::error(reason)))
}
