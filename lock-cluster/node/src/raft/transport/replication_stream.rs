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
use super::limits::{PING_EVERY, STALL_DEADLINE, WINDOW};
use super::messages::AppendResponse;
use crate::faults::NodeFaults;
use crate::raft::leadership::without_lease;
use crate::raft::types::C;
use crate::runtime::Tokio;
use crate::timing::Timing;

pub(super) type Reply = Result<AppendResult<C>, RPCError<C>>;

/// No further request is taken while this many bytes are waiting to be written.
const WRITE_AHEAD_BYTES: usize = 256 << 10;

pub(super) struct ReplicationStream<'s, S> {
    channel: Option<Channel>,
    /// Receives the channel after the last response, so that the next stream can reuse it.
    idle: &'s mut Option<Channel>,
    target: u64,
    faults: NodeFaults,
    /// `None` when openraft has no more to send.
    input: Option<S>,
    /// The number of in-flight requests.
    outstanding: usize,
    /// Holds back a commit without entries for a moment: see `commit_hold.rs`.
    held: CommitHold<Tokio, Instant>,
    /// When the follower last made progress, or the connection was last idle.
    last_step: Instant,
    stall_deadline: Duration,
    timer: Pin<Box<Sleep>>,
}

enum Step {
    Response(Option<bytes::Bytes>),
    Wrote,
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
            outstanding: 0,
            held: CommitHold::default(),
            last_step: Instant::now(),
            stall_deadline: timing.scale(STALL_DEADLINE),
            timer: Box::pin(sleep(STALL_DEADLINE)),
        }
    }

    /// Returns the next response, or `None` once all have arrived and the input has ended. An error ends the
    /// stream and its connection, and openraft resumes after the last response that it got.
    pub(super) async fn next(&mut self) -> Option<Reply> {
        let mut channel = self.channel.take()?;
        loop {
            if self.input.is_none() && !self.is_waiting(&channel) {
                *self.idle = Some(channel);
                return None;
            }
            let was_waiting = self.is_waiting(&channel);
            let step = self.step(&mut channel).await;
            let is_progress = match step {
                Ok(Step::Response(_)) => true,
                // A socket accepts a small write even during a partition.
                Ok(Step::Wrote) => channel.sender.waiting() > 0,
                Ok(Step::Request(_)) => !was_waiting,
                Ok(Step::Timer) | Err(_) => false,
            };
            if is_progress {
                self.last_step = Instant::now();
            }
            let done = match step {
                // A ping: the follower is still receiving a request.
                Ok(Step::Response(Some(frame))) if frame.is_empty() => Ok(()),
                Ok(Step::Response(Some(frame))) if self.outstanding > 0 => {
                    self.outstanding -= 1;
                    let response = AppendResponse::decode(&frame);
                    match response {
                        Ok(Ok(_)) => self.channel = Some(channel),
                        // A rejection ends the stream, but the connection is kept: a new leader gets a
                        // rejection from each lagging follower, and should not have to reconnect.
                        Ok(Err(_)) if !self.is_waiting(&channel) => *self.idle = Some(channel),
                        _ => {}
                    }
                    return Some(response.map(without_lease).map_err(broken));
                }
                Ok(Step::Response(_)) => Err(broken(io::ErrorKind::ConnectionAborted.into())),
                Ok(Step::Wrote) => Ok(()),
                Ok(Step::Request(Some(request))) => {
                    let ready = self.held.pass(Instant::now(), *request);
                    self.put(&mut channel, ready)
                }
                Ok(Step::Request(None)) => {
                    self.input = None;
                    let held = self.held.release();
                    self.put(&mut channel, held)
                }
                Ok(Step::Timer) => self.check_deadlines(&mut channel),
                Err(error) => Err(broken(error)),
            };
            if let Err(error) = done {
                return Some(Err(error));
            }
        }
    }

    async fn step(&mut self, channel: &mut Channel) -> io::Result<Step> {
        let due = self.held.due().into_iter().fold(self.next_step_by(channel), Instant::min);
        if due < self.timer.deadline() || self.timer.is_elapsed() {
            self.timer.as_mut().reset(due);
        }
        let Channel { sender, receiver } = channel;
        let can_receive_from = self.faults.can_receive_from(self.target);
        let can_send_to = self.faults.can_send_to(self.target);
        let waiting = sender.waiting();
        let has_room = self.outstanding < WINDOW && waiting < WRITE_AHEAD_BYTES;
        let input = &mut self.input;
        tokio::select! {
            biased;
            frame = receiver.next(), if can_receive_from => Ok(Step::Response(frame?)),
            wrote = sender.write_some(), if waiting > 0 && can_send_to => wrote.map(|()| Step::Wrote),
            request = async { input.as_mut()?.next().await }, if has_room && input.is_some() => {
                Ok(Step::Request(request.map(Box::new)))
            }
            () = self.timer.as_mut() => Ok(Step::Timer),
        }
    }

    fn put(
        &mut self,
        channel: &mut Channel,
        requests: impl IntoIterator<Item = AppendEntriesRequest<C>>,
    ) -> Result<(), RPCError<C>> {
        for request in requests {
            channel.sender.put(&request).map_err(broken)?;
            self.outstanding += 1;
        }
        Ok(())
    }

    /// Whether there are pending writes or responses.
    fn is_waiting(&self, channel: &Channel) -> bool {
        self.outstanding > 0 || channel.sender.waiting() > 0
    }

    /// When the connection must have made progress or, if it is idle, must send a ping.
    fn next_step_by(&self, channel: &Channel) -> Instant {
        self.last_step + if self.is_waiting(channel) { self.stall_deadline } else { PING_EVERY }
    }

    /// Handles whichever deadline has passed. There may be none, because the timer is reset lazily.
    fn check_deadlines(&mut self, channel: &mut Channel) -> Result<(), RPCError<C>> {
        let now = Instant::now();
        if self.held.due().is_some_and(|due| due <= now) {
            let held = self.held.release();
            return self.put(channel, held);
        }
        if self.next_step_by(channel) > now {
            return Ok(());
        }
        if self.is_waiting(channel) {
            return Err(unreachable(timed_out("progress")));
        }
        self.last_step = now;
        channel.sender.put_raw(&[]).map_err(broken)
    }
}

#[cfg(test)]
mod tests {
    use lock_api::frame::decode;

    use super::*;
    use crate::raft::COMMIT_HELD;
    use crate::raft::transport::tests::{pair, request};

    /// Returns how many requests the stream takes from an endless input before it times out.
    async fn taken_until_given_up(near: Channel, bytes: usize) -> usize {
        let request = request(bytes);
        let mut taken = 0;
        let endless = futures::stream::repeat_with(|| {
            taken += 1;
            request.clone()
        });
        let mut idle = None;
        let mut stream = ReplicationStream::new(
            endless,
            near,
            &mut idle,
            2,
            NodeFaults::new(false, &[]),
            Timing::default(),
        );
        let response = tokio::time::timeout(10 * STALL_DEADLINE, stream.next()).await;
        let response = response.expect("the peer is given up");
        assert!(matches!(response, Some(Err(RPCError::Unreachable(_)))), "{response:?}");
        drop(stream);
        assert!(idle.is_none(), "a stalled connection is not used again");
        taken
    }

    /// Sends `requests` and then `then`. Returns when each request arrived, and whether it had entries.
    async fn arrivals(
        requests: Vec<AppendEntriesRequest<C>>,
        then: impl Stream<Item = AppendEntriesRequest<C>> + Unpin,
    ) -> Vec<(Duration, bool)> {
        let (near, mut far) = pair(64 << 10).await;
        let input = futures::stream::iter(requests).chain(then);
        let mut idle = None;
        let mut stream =
            ReplicationStream::new(input, near, &mut idle, 2, NodeFaults::new(false, &[]), Timing::default());
        let mut arrived = Vec::new();
        let begun = Instant::now();
        let reading = async {
            while let Ok(Some(frame)) =
                tokio::time::timeout(STALL_DEADLINE / 2, far.receiver.next()).await.unwrap_or(Ok(None))
            {
                let request: AppendEntriesRequest<C> = decode(&frame).unwrap();
                arrived.push((begun.elapsed(), !request.entries.is_empty()));
            }
        };
        tokio::select! {
            response = stream.next() => panic!("{response:?}"),
            () = reading => {}
        }
        arrived
    }

    #[tokio::test(start_paused = true)]
    async fn new_requests_do_not_keep_a_connection_without_answers_open() {
        let (near, _far) = pair(64 << 10).await;
        let trickle = futures::stream::repeat(()).then(|()| sleep(STALL_DEADLINE / 3)).map(|()| request(1));
        let (mut idle, faults, began) = (None, NodeFaults::new(false, &[]), Instant::now());
        let response =
            ReplicationStream::new(Box::pin(trickle), near, &mut idle, 2, faults, Timing::default())
                .next()
                .await;
        assert!(matches!(response, Some(Err(RPCError::Unreachable(_)))), "{response:?}");
        assert!(began.elapsed() < 2 * STALL_DEADLINE, "{:?}", began.elapsed());
    }

    fn bare_commit() -> AppendEntriesRequest<C> {
        AppendEntriesRequest { entries: Vec::new(), ..request(1) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_bare_commit_is_left_out_if_entries_follow_and_sent_soon_if_none_do() {
        let pending = futures::stream::pending;
        let requests = vec![bare_commit(), request(1)];
        assert_eq!(arrivals(requests, pending()).await, [(Duration::ZERO, true)]);

        let alone = arrivals(vec![bare_commit()], pending()).await;
        let [(after, false)] = alone[..] else { panic!("{alone:?}") };
        // Timers count whole milliseconds.
        let soon = COMMIT_HELD..=COMMIT_HELD + Duration::from_millis(1);
        assert!(soon.contains(&after), "{after:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_heartbeat_is_a_stream_of_its_own_and_leaves_at_once() {
        let beat = arrivals(vec![bare_commit()], futures::stream::empty()).await;
        assert_eq!(beat, [(Duration::ZERO, false)]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_stops_reading_uses_bounded_memory_and_times_out() {
        const SOCKET_BYTES: usize = 64 << 10;
        const REQUEST_BYTES: usize = 50 << 10;
        let (near, far) = pair(SOCKET_BYTES).await;
        let taken = taken_until_given_up(near, REQUEST_BYTES).await;
        let most = WRITE_AHEAD_BYTES + SOCKET_BYTES + 2 * REQUEST_BYTES;
        assert!(taken * REQUEST_BYTES <= most, "{taken} requests were taken");
        drop(far);
    }

    #[tokio::test(start_paused = true)]
    async fn a_peer_that_never_responds_gets_one_window_of_requests_and_times_out() {
        let (near, mut far) = pair(64 << 10).await;
        let reading =
            tokio::spawn(
                async move { while far.receiver.next().await.is_ok_and(|frame| frame.is_some()) {} },
            );
        assert_eq!(taken_until_given_up(near, 100).await, WINDOW);
        reading.await.unwrap();
    }
}
