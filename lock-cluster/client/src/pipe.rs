//! [`Pipe`]: a multiplexed connection to one member, shared by all of a client's calls.
//!
//! A task owns the connection. It batches queued calls into one write, and routes each response to its
//! caller. If the connection ends, the outcome of in-flight calls is unknown.
//!
//! A frozen or unreachable member neither responds nor closes the connection. The same happens if a firewall
//! drops the connection's state. So a member that is silent while calls are in flight gets a ping (an empty
//! frame). If it does not echo the ping:
//!
//! * The session's keep-alive task is notified, and looks for another leader.
//! * A new connection to the same member is opened. If the old one is still silent when the new one is open,
//!   the new one takes its place, and the calls that are still awaited are resent.
//!
//! The silent connection is closed much later, because a waiting acquire loses its queue position when its
//! last connection closes.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeToInclusive;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use lock_api::frame::{FrameReader, decode, put, put_raw};
use lock_api::{
    Call, CallResult, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Request, Response, SILENCE_MAX, WriteDeadline,
};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, split};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// The read buffer's size. An idle connection keeps this allocation.
const READ_BUFFER_BYTES: usize = 16 << 10;
/// The call queue's capacity. Further callers wait (backpressure).
const QUEUE_MAX: usize = 1_024;
/// No more calls are dequeued while this many bytes are unwritten.
const WRITE_BUFFER_BYTES_MAX: usize = 256 << 10;
/// A connection is closed once it has been silent this long with calls in flight, or this long after it was
/// replaced.
const UNRESPONSIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// A call that is not sent yet, and the channel for its response.
type QueuedCall = (Call, oneshot::Sender<CallResult>);

/// A multiplexed connection to a member. Closed on drop.
#[derive(Debug)]
pub(crate) struct Pipe {
    calls: mpsc::Sender<QueuedCall>,
    _task: AbortOnDropHandle<()>,
}

/// How a pipe detects and reports an unresponsive member.
#[derive(Clone, Debug)]
pub(crate) struct LivenessCheck {
    /// The check interval. A member is unresponsive from the second consecutive check with calls in flight
    /// and no frame received.
    pub(crate) interval: Duration,
    /// Notified by every check that finds the member unresponsive.
    pub(crate) unresponsive: Arc<Notify>,
}

impl Pipe {
    /// Wraps an upgraded connection. `reconnect` tries to open another to the same member.
    pub(crate) fn new<Io, F>(
        io: Io,
        liveness: LivenessCheck,
        reconnect: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        F: Future<Output = Option<Io>> + Send,
    {
        let (calls, queue) = mpsc::channel(QUEUE_MAX);
        let task = tokio::spawn(async move {
            let pending = PendingCalls { queue, in_flight: BTreeMap::new(), last_id: 0 };
            let Err(error) = run(io, pending, &liveness, reconnect).await;
            tracing::debug!(%error, "a connection to a member of the lock cluster has ended");
        });
        Self { calls, _task: AbortOnDropHandle::new(task) }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.calls.is_closed()
    }

    /// Makes a call. Returns `None` if its outcome is unknown, as when the connection ends before the
    /// response.
    pub(crate) async fn call(&self, call: Call) -> Option<CallResult> {
        let (response_tx, response_rx) = oneshot::channel();
        self.calls.send((call, response_tx)).await.ok()?;
        response_rx.await.ok()
    }
}

/// A pipe's pending calls, which survive a reconnect.
struct PendingCalls {
    queue: mpsc::Receiver<QueuedCall>,
    /// Calls awaiting a response, keyed by request id and thus in sending order.
    in_flight: BTreeMap<u64, InFlightCall>,
    last_id: u64,
}

/// A call that awaits its response. The request is kept so that it can be resent.
struct InFlightCall {
    request: Request,
    response_tx: oneshot::Sender<CallResult>,
}

/// Drives the pipe across reconnects, until a connection fails without a replacement.
async fn run<Io, F>(
    mut io: Io,
    mut calls: PendingCalls,
    liveness: &LivenessCheck,
    reconnect: impl Fn() -> F,
) -> io::Result<!>
where
    Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    F: Future<Output = Option<Io>>,
{
    let mut delayed_closes = JoinSet::new();
    loop {
        let new_io = drive_connection(&mut io, &mut calls, liveness, &reconnect).await?;
        tracing::info!("a connection to a member of the lock cluster was silent, and was replaced");

        // Reap the finished close tasks, and close the silent connection later.
        let old_io = std::mem::replace(&mut io, new_io);
        while delayed_closes.try_join_next().is_some() {}
        delayed_closes.spawn(async move {
            sleep(UNRESPONSIVE_TIMEOUT).await;
            drop(old_io);
        });

        // Do not resend the calls whose callers have stopped waiting.
        calls.in_flight.retain(|_, call| !call.response_tx.is_closed());
    }
}

/// Exchanges calls and responses over one connection. Returns the connection that replaces it.
async fn drive_connection<Io: AsyncRead + AsyncWrite + Unpin, F: Future<Output = Option<Io>>>(
    io: &mut Io,
    PendingCalls { queue, in_flight, last_id }: &mut PendingCalls,
    liveness: &LivenessCheck,
    reconnect: &impl Fn() -> F,
) -> io::Result<Io> {
    let (reader, mut writer) = split(io);
    let mut reader = FrameReader::new(reader).reading(READ_BUFFER_BYTES);
    let mut write_buffer = BytesMut::new();

    // Resend the calls that were in flight on the previous connection, if there was one.
    let resent_ids = ..=*last_id;
    for InFlightCall { request, .. } in in_flight.values() {
        put(&mut write_buffer, request, REQUEST_BYTES_MAX)?;
    }

    let mut write_deadline = WriteDeadline::default();
    let interval = liveness.interval;
    let mut checks = interval_at(Instant::now() + interval, interval);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut silence = Silence::new(interval);
    let mut reconnecting: Option<Pin<Box<F>>> = None;
    let timed_out = |message: &str| Err(io::Error::new(io::ErrorKind::TimedOut, message));
    loop {
        let write_until = write_deadline.until(write_buffer.len());
        tokio::select! {
            // Read first, so that a response that has already arrived takes precedence over a timeout.
            biased;
            frame = reader.next(RESPONSE_BYTES_MAX) => {
                // The connection is alive, so it needs no replacement.
                silence = Silence::new(interval);
                reconnecting = None;

                let mut next = Some(frame?.ok_or(io::ErrorKind::UnexpectedEof)?);
                // Deliver all buffered responses before yielding to a caller.
                while let Some(frame) = next {
                    let is_ping_echo = frame.is_empty();
                    if !is_ping_echo {
                        deliver(decode(&frame)?, in_flight, resent_ids);
                    }
                    next = reader.take(RESPONSE_BYTES_MAX)?;
                }
            }
            Some((call, response_tx)) = queue.recv(), if write_buffer.len() < WRITE_BUFFER_BYTES_MAX => {
                *last_id += 1;
                let request = Request { id: *last_id, call };
                put(&mut write_buffer, &request, REQUEST_BYTES_MAX)?;
                in_flight.insert(*last_id, InFlightCall { request, response_tx });
            }
            written = writer.write_buf(&mut write_buffer), if !write_buffer.is_empty() => match written? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                bytes => write_deadline.wrote(bytes),
            },
            () = sleep_until(write_until), if !write_buffer.is_empty() => {
                return timed_out("write timed out");
            }
            opened = async { reconnecting.as_mut()?.await }, if reconnecting.is_some() => match opened {
                Some(new_io) => return Ok(new_io),
                None => reconnecting = None,
            },
            _ = checks.tick() => {
                silence.record_check(in_flight.len());
                if silence.has_timed_out() {
                    return timed_out("the member is not responding");
                }
                if silence.has_missed_ping() {
                    liveness.unresponsive.notify_waiters();
                    reconnecting.get_or_insert_with(|| Box::pin(reconnect()));
                }
                if silence.needs_ping() {
                    put_raw(&mut write_buffer, &[], REQUEST_BYTES_MAX)?;
                }
            }
        }
    }
}

/// Counts the liveness checks since the last received frame.
struct Silence {
    check_interval: Duration,
    checks: u32,
    /// How many of the latest checks in a row found calls in flight.
    checks_with_calls: u32,
}

impl Silence {
    fn new(check_interval: Duration) -> Self {
        Self { check_interval, checks: 0, checks_with_calls: 0 }
    }

    fn record_check(&mut self, calls_in_flight: usize) {
        self.checks += 1;
        self.checks_with_calls = if calls_in_flight == 0 { 0 } else { self.checks_with_calls + 1 };
    }

    /// An idle connection is also pinged, or the member would close it after [`SILENCE_MAX`].
    fn needs_ping(&self) -> bool {
        self.checks_with_calls > 0 || self.check_interval * self.checks >= SILENCE_MAX / 3
    }

    fn has_missed_ping(&self) -> bool {
        self.checks_with_calls > 1
    }

    fn has_timed_out(&self) -> bool {
        self.check_interval * self.checks_with_calls >= UNRESPONSIVE_TIMEOUT
    }
}

/// Passes a response to its caller. `resent_ids` are the calls that began on an earlier connection.
fn deliver(
    Response { id, result }: Response,
    in_flight: &mut BTreeMap<u64, InFlightCall>,
    resent_ids: RangeToInclusive<u64>,
) {
    let Some(call) = in_flight.remove(&id) else { return };
    // If a resent call is rejected, the original's outcome is still unknown. Dropping the sender makes
    // `Pipe::call` return `None`.
    if result.is_err() && resent_ids.contains(&id) {
        return;
    }
    // The caller may have stopped waiting.
    let _ = call.response_tx.send(result);
}

#[cfg(test)]
mod tests;
