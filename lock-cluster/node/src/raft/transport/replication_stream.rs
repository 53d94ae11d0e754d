//! The replication stream: pipelines `AppendEntries` requests to one follower over one connection.
//!
//! It has no background task, so dropping it leaves nothing to abort. openraft polls it for responses, and
//! each step receives a response, writes pending bytes or takes openraft's next request, in that order of
//! priority. A slow follower therefore causes backpressure instead of filling memory. Every branch of the
//! `select!` is cancel-safe.
//!
//! All deadlines share one timer. It is reset only when it has fired or something is due earlier, because
//! resetting it for every step would often cost more than the step itself.

use std::io;
use std::pin::Pin;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::time::{Instant, Sleep, sleep};

use super::channel::Channel;
use super::commit_hold::CommitHold;
use super::errors::{broken, timed_out, unreachable};
use super::limits::{IDLE_PING_INTERVAL, STALL_DEADLINE, WINDOW};
use super::messages::AppendResponse;
use crate::faults::NodeFaults;
use crate::raft::leadership::without_lease;
use crate::raft::types::C;
use crate::runtime::Tokio;
use crate::timing::Timing;

pub(super) type Reply = Result<AppendResult<C>, RPCError<C>>;

/// No further request is taken while this many bytes are waiting to be written.
const WRITE_AHEAD_BYTES: usize = 256 << 10;

/// Sends the requests from `S` to the follower `target`, and yields its responses.
pub(super) struct ReplicationStream<'s, S> {
    /// `None` once the stream has ended.
    channel: Option<Channel>,
    /// Receives the channel after the last response, so that the next stream can reuse it.
    idle: &'s mut Option<Channel>,
    target: u64,
    faults: NodeFaults,
    /// `None` when openraft has no more to send.
    input: Option<S>,
    /// The number of requests that still await a response.
    in_flight: usize,
    /// Holds back a commit without entries for a moment: see `commit_hold.rs`.
    commit_hold: CommitHold<Tokio, Instant>,
    /// When the follower last made progress, or the connection was last idle.
    last_progress_at: Instant,
    stall_deadline: Duration,
    timer: Pin<Box<Sleep>>,
}

/// What happened in one step of the stream.
enum Step {
    /// A frame has arrived; `None` if the follower has closed the connection.
    Response(Option<bytes::Bytes>),
    Wrote,
    /// openraft's next request; `None` if it has no more.
    Request(Option<Box<AppendEntriesRequest<C>>>),
    Timer,
}

impl<'s, S: Stream<Item = AppendEntriesRequest<C>> + Unpin> ReplicationStream<'s, S> {
    pub(super) fn new(
        input: S,
        channel: Channel,
        idle: &'s mut Option<Channel>,
        target: u64,
        faults: NodeFaults,
        timing: Timing,
    ) -> Self {
        Self {
            channel: Some(channel),
            idle,
            target,
            faults,
            input: Some(input),
            in_flight: 0,
            commit_hold: CommitHold::default(),
            last_progress_at: Instant::now(),
            stall_deadline: timing.scale(STALL_DEADLINE),
            timer: Box::pin(sleep(STALL_DEADLINE)),
        }
    }

    /// Returns the next response, or `None` once all have arrived and the input has ended. An error ends the
    /// stream and its connection, and openraft resumes after the last response that it got.
    pub(super) async fn next(&mut self) -> Option<Reply> {
        let mut channel = self.channel.take()?;
        loop {
            if self.input.is_none() && !self.is_busy(&channel) {
                *self.idle = Some(channel);
                return None;
            }

            let was_busy = self.is_busy(&channel);
            let step = self.step(&mut channel).await;
            let is_progress = match step {
                Ok(Step::Response(_)) => true,
                // Count only partial writes, because a socket accepts a small one even during a partition.
                Ok(Step::Wrote) => channel.sender.buffered_bytes() > 0,
                // The stall deadline starts with the first request. Further ones must not extend it.
                Ok(Step::Request(_)) => !was_busy,
                Ok(Step::Timer) | Err(_) => false,
            };
            if is_progress {
                self.last_progress_at = Instant::now();
            }

            let result = match step {
                // A ping: the follower is still receiving a request.
                Ok(Step::Response(Some(frame))) if frame.is_empty() => Ok(()),
                Ok(Step::Response(Some(frame))) if self.in_flight > 0 => {
                    return Some(self.handle_response(&frame, channel));
                }
                // The follower has closed the connection, or sent a response without a request.
                Ok(Step::Response(_)) => Err(broken(io::ErrorKind::ConnectionAborted.into())),
                Ok(Step::Wrote) => Ok(()),
                Ok(Step::Request(Some(request))) => {
                    let ready = self.commit_hold.pass(Instant::now(), *request);
                    self.enqueue(&mut channel, ready)
                }
                Ok(Step::Request(None)) => {
                    self.input = None;
                    let held = self.commit_hold.release();
                    self.enqueue(&mut channel, held)
                }
                Ok(Step::Timer) => self.check_deadlines(&mut channel),
                Err(error) => Err(broken(error)),
            };
            if let Err(error) = result {
                return Some(Err(error));
            }
        }
    }

    /// Decodes a response, and keeps the connection if it can be used again.
    fn handle_response(&mut self, frame: &[u8], channel: Channel) -> Reply {
        self.in_flight -= 1;
        let response = AppendResponse::decode(frame);
        match response {
            Ok(Ok(_)) => self.channel = Some(channel),
            // A rejection ends the stream, but the connection is kept: a new leader gets a
            // rejection from each lagging follower, and should not have to reconnect.
            Ok(Err(_)) if !self.is_busy(&channel) => *self.idle = Some(channel),
            _ => {}
        }
        // `without_lease` keeps a report of a newer leader from counting as that leader's heartbeat.
        response.map(without_lease).map_err(broken)
    }

    /// Waits for the next thing that the stream can do.
    async fn step(&mut self, channel: &mut Channel) -> io::Result<Step> {
        let mut due = self.progress_deadline(channel);
        if let Some(commit_due) = self.commit_hold.due() {
            due = due.min(commit_due);
        }
        if due < self.timer.deadline() || self.timer.is_elapsed() {
            self.timer.as_mut().reset(due);
        }

        let Channel { sender, receiver } = channel;
        let can_receive = self.faults.can_receive_from(self.target);
        let can_send = self.faults.can_send_to(self.target);
        let buffered_bytes = sender.buffered_bytes();
        let can_write = buffered_bytes > 0 && can_send;
        let has_room = self.in_flight < WINDOW && buffered_bytes < WRITE_AHEAD_BYTES;
        let input = &mut self.input;
        tokio::select! {
            biased;
            frame = receiver.next(), if can_receive => Ok(Step::Response(frame?)),
            result = sender.write_some(), if can_write => result.map(|()| Step::Wrote),
            request = async { input.as_mut()?.next().await }, if has_room && input.is_some() => {
                Ok(Step::Request(request.map(Box::new)))
            }
            () = self.timer.as_mut() => Ok(Step::Timer),
        }
    }

    /// Buffers requests for writing, and counts them as in flight.
    fn enqueue(
        &mut self,
        channel: &mut Channel,
        requests: impl IntoIterator<Item = AppendEntriesRequest<C>>,
    ) -> Result<(), RPCError<C>> {
        for request in requests {
            channel.sender.put(&request).map_err(broken)?;
            self.in_flight += 1;
        }
        Ok(())
    }

    /// Whether there are pending writes or responses.
    fn is_busy(&self, channel: &Channel) -> bool {
        self.in_flight > 0 || channel.sender.buffered_bytes() > 0
    }

    /// When the connection must have made progress or, if it is idle, must send a ping.
    fn progress_deadline(&self, channel: &Channel) -> Instant {
        self.last_progress_at + if self.is_busy(channel) { self.stall_deadline } else { IDLE_PING_INTERVAL }
    }

    /// Handles whichever deadline has passed. There may be none, because the timer is reset lazily.
    fn check_deadlines(&mut self, channel: &mut Channel) -> Result<(), RPCError<C>> {
        let now = Instant::now();
        if self.commit_hold.due().is_some_and(|due| due <= now) {
            let held = self.commit_hold.release();
            return self.enqueue(channel, held);
        }
        if self.progress_deadline(channel) > now {
            return Ok(());
        }
        if self.is_busy(channel) {
            return Err(unreachable(timed_out("progress")));
        }

        // The connection is idle. A ping keeps the follower from closing it.
        self.last_progress_at = now;
        channel.sender.put_ping().map_err(broken)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use lock_api::frame::decode;
    use tokio::time::timeout;

    use super::*;
    use crate::raft::transport::commit_hold::COMMIT_HELD;
    use crate::raft::transport::tests::{pair, request};

    /// The buffer size of the in-memory connection.
    const SOCKET_BYTES: usize = 64 << 10;
    const FOLLOWER: u64 = 2;

    /// A request that has reached the follower.
    #[derive(Clone, Copy, Debug, PartialEq)]
    struct Arrival {
        after: Duration,
        has_entries: bool,
    }

    fn stream_to_follower<S>(
        input: S,
        channel: Channel,
        idle: &mut Option<Channel>,
    ) -> ReplicationStream<'_, S>
    where
        S: Stream<Item = AppendEntriesRequest<C>> + Unpin,
    {
        let no_faults = NodeFaults::new(false, &[]);
        ReplicationStream::new(input, channel, idle, FOLLOWER, no_faults, Timing::default())
    }

    /// Returns how many requests the stream takes from an endless input before it times out.
    async fn taken_until_timeout(near: Channel, bytes: usize) -> usize {
        let request = request(bytes);
        let mut taken = 0;
        let endless = futures::stream::repeat_with(|| {
            taken += 1;
            request.clone()
        });
        let mut idle = None;
        let mut stream = stream_to_follower(endless, near, &mut idle);

        let response = timeout(10 * STALL_DEADLINE, stream.next()).await;
        let response = response.expect("the peer is given up");
        assert_matches!(response, Some(Err(RPCError::Unreachable(_))));
        drop(stream);
        assert!(idle.is_none(), "a stalled connection is not used again");
        taken
    }

    /// Sends `requests` and then `rest` to a follower that never responds, and returns what arrives.
    async fn arrivals(
        requests: Vec<AppendEntriesRequest<C>>,
        rest: impl Stream<Item = AppendEntriesRequest<C>> + Unpin,
    ) -> Vec<Arrival> {
        let (near, mut far) = pair(SOCKET_BYTES).await;
        let input = futures::stream::iter(requests).chain(rest);
        let mut idle = None;
        let mut stream = stream_to_follower(input, near, &mut idle);

        let mut arrived = Vec::new();
        let started_at = Instant::now();
        let reading = async {
            // Stop reading before the stream gives up on its responses.
            while let Ok(Ok(Some(frame))) = timeout(STALL_DEADLINE / 2, far.receiver.next()).await {
                let request: AppendEntriesRequest<C> = decode(&frame).unwrap();
                arrived
                    .push(Arrival { after: started_at.elapsed(), has_entries: !request.entries.is_empty() });
            }
        };
        tokio::select! {
            response = stream.next() => panic!("{response:?}"),
            () = reading => {}
        }
        arrived
    }

    #[tokio::test(start_paused = true)]
    async fn new_requests_do_not_keep_a_connection_without_responses_open() {
        let (near, _far) = pair(SOCKET_BYTES).await;
        let trickle = futures::stream::repeat(()).then(|()| sleep(STALL_DEADLINE / 3)).map(|()| request(1));
        let mut idle = None;
        let started_at = Instant::now();

        let response = stream_to_follower(Box::pin(trickle), near, &mut idle).next().await;

        assert_matches!(response, Some(Err(RPCError::Unreachable(_))));
        assert!(started_at.elapsed() < 2 * STALL_DEADLINE, "{:?}", started_at.elapsed());
    }

    fn bare_commit() -> AppendEntriesRequest<C> {
        AppendEntriesRequest { entries: Vec::new(), ..request(1) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_bare_commit_is_left_out_if_entries_follow_and_sent_soon_if_none_do() {
        let pending = futures::stream::pending;
        let requests = vec![bare_commit(), request(1)];
        assert_eq!(
            arrivals(requests, pending()).await,
            [Arrival { after: Duration::ZERO, has_entries: true }]
        );

        let alone = arrivals(vec![bare_commit()], pending()).await;
        let [Arrival { after, has_entries: false }] = alone[..] else { panic!("{alone:?}") };
        // Timers count whole milliseconds.
        let soon = COMMIT_HELD..=COMMIT_HELD + Duration::from_millis(1);
        assert!(soon.contains(&after), "{after:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_heartbeat_is_a_stream_of_its_own_and_leaves_at_once() {
        let heartbeat = arrivals(vec![bare_commit()], futures::stream::empty()).await;
        assert_eq!(heartbeat, [Arrival { after: Duration::ZERO, has_entries: false }]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_stops_reading_uses_bounded_memory_and_times_out() {
        const REQUEST_BYTES: usize = 50 << 10;
        let (near, far) = pair(SOCKET_BYTES).await;
        let taken = taken_until_timeout(near, REQUEST_BYTES).await;

        let bytes_max = WRITE_AHEAD_BYTES + SOCKET_BYTES + 2 * REQUEST_BYTES;
        assert!(taken * REQUEST_BYTES <= bytes_max, "{taken} requests were taken");
        drop(far);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_never_responds_gets_one_window_of_requests_and_times_out() {
        let (near, mut far) = pair(SOCKET_BYTES).await;
        let discard_requests = async move { while let Ok(Some(_)) = far.receiver.next().await {} };
        let reading = tokio::spawn(discard_requests);

        assert_eq!(taken_until_timeout(near, 100).await, WINDOW);
        reading.await.unwrap();
    }
}
