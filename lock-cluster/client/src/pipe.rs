//! [`Pipe`]: a multiplexed connection to one member, shared by all of a client's calls.
//!
//! A task owns the connection. It batches queued calls into one write, and routes each response to its
//! caller. If the connection ends, the outcome of in-flight calls is unknown.
//!
//! A frozen or unreachable member neither responds nor closes the connection. The same happens if a firewall
//! drops the connection's state. So a member that is silent while calls are in flight gets a ping (an empty
//! frame). If it does not echo the ping:
//!
//! * The keep-alive task is notified, and looks for another leader.
//! * A new connection to the same member is opened. If the old one is still silent when the new one is open,
//!   the new one takes its place, and all in-flight calls are resent.
//!
//! The silent connection is closed much later, because a waiting acquire loses its queue position when its
//! last connection closes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use lock_api::frame::{FrameReader, decode, put, put_raw};
use lock_api::{
    Answer, Call, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Request, Response, SILENCE_MAX, WriteDeadline,
};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, split};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// The read buffer's size. An idle connection keeps this allocation.
const READ_BYTES: usize = 16 << 10;
/// The call queue's capacity. Further callers wait (backpressure).
const QUEUE_MAX: usize = 1_024;
/// No more calls are dequeued while this many bytes are unwritten.
const OUT_BYTES_MAX: usize = 256 << 10;
/// A connection is closed once it has been silent this long with calls in flight, or this long after it was
/// replaced.
const UNRESPONSIVE_TIMEOUT: Duration = Duration::from_secs(10);

type Queued = (Call, oneshot::Sender<Answer>);

/// A multiplexed connection to a member. Closed on drop.
#[derive(Debug)]
pub(crate) struct Pipe {
    calls: mpsc::Sender<Queued>,
    _task: AbortOnDropHandle<()>,
}

/// How a pipe detects and reports an unresponsive member.
#[derive(Clone, Debug)]
pub(crate) struct LivenessCheck {
    /// The check interval. A member is unresponsive from the second consecutive check with calls in flight
    /// and no frame received.
    pub(crate) check_every: Duration,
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
            let Err(error) =
                run(io, Calls { queue, in_flight: BTreeMap::new(), last_id: 0 }, &liveness, reconnect).await;
            tracing::debug!(%error, "a connection to a member of the lock cluster has ended");
        });
        Self { calls, _task: AbortOnDropHandle::new(task) }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.calls.is_closed()
    }

    /// Makes a call. Returns `None` if its outcome is unknown, as when the connection ends before the
    /// response.
    pub(crate) async fn call(&self, call: Call) -> Option<Answer> {
        let (caller, answer) = oneshot::channel();
        self.calls.send((call, caller)).await.ok()?;
        answer.await.ok()
    }
}

/// A pipe's pending calls, which survive a reconnect.
struct Calls {
    queue: mpsc::Receiver<Queued>,
    /// Calls awaiting a response, keyed by request id and thus in sending order.
    in_flight: BTreeMap<u64, (Request, oneshot::Sender<Answer>)>,
    last_id: u64,
}

/// Drives the pipe across reconnects, until a connection fails without a replacement.
async fn run<Io, F>(
    mut io: Io,
    mut calls: Calls,
    liveness: &LivenessCheck,
    reconnect: impl Fn() -> F,
) -> io::Result<Infallible>
where
    Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    F: Future<Output = Option<Io>>,
{
    let mut replaced = JoinSet::new();
    loop {
        let new = drive_connection(&mut io, &mut calls, liveness, &reconnect).await?;
        tracing::info!("a connection to a member of the lock cluster was silent, and was replaced");
        let old = std::mem::replace(&mut io, new);
        while replaced.try_join_next().is_some() {}
        replaced.spawn(async move {
            sleep(UNRESPONSIVE_TIMEOUT).await;
            drop(old);
        });
        calls.in_flight.retain(|_, (_, caller)| !caller.is_closed());
    }
}

/// Exchanges calls and responses over one connection. Returns the connection that replaces it.
async fn drive_connection<Io: AsyncRead + AsyncWrite + Unpin, F: Future<Output = Option<Io>>>(
    io: &mut Io,
    Calls { queue, in_flight, last_id }: &mut Calls,
    &LivenessCheck { check_every, ref unresponsive }: &LivenessCheck,
    reconnect: &impl Fn() -> F,
) -> io::Result<Io> {
    let (reader, mut writer) = split(io);
    let mut reader = FrameReader::new(reader).reading(READ_BYTES);
    let mut out = BytesMut::new();
    let resent = ..=*last_id;
    for (request, _) in in_flight.values() {
        put(&mut out, request, REQUEST_BYTES_MAX)?;
    }
    let mut deadline = WriteDeadline::default();
    let mut checks = interval_at(Instant::now() + check_every, check_every);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Both count checks since the last received frame; the first only while calls are in flight.
    let mut silent_checks = 0;
    let mut idle_checks = 0;
    let mut opening: Option<Pin<Box<F>>> = None;
    let timed_out = |what: &str| Err(io::Error::new(io::ErrorKind::TimedOut, what));
    loop {
        let write_until = deadline.until(out.len());
        tokio::select! {
            biased;
            frame = reader.next(RESPONSE_BYTES_MAX) => {
                silent_checks = 0;
                idle_checks = 0;
                opening = None;
                let mut next = Some(frame?.ok_or(io::ErrorKind::UnexpectedEof)?);
                // Deliver all buffered responses before yielding to a caller.
                while let Some(frame) = next {
                    if !frame.is_empty() {
                        let Response { id, answer } = decode(&frame)?;
                        let call = in_flight.remove(&id);
                        // If a resent call is rejected, the original's outcome is still unknown.
                        if let Some((_, caller)) = call
                            && (answer.is_ok() || !resent.contains(&id))
                        {
                            // The caller may have stopped waiting.
                            let _ = caller.send(answer);
                        }
                    }
                    next = reader.take(RESPONSE_BYTES_MAX)?;
                }
            }
            Some((call, caller)) = queue.recv(), if out.len() < OUT_BYTES_MAX => {
                *last_id += 1;
                let request = Request { id: *last_id, call };
                put(&mut out, &request, REQUEST_BYTES_MAX)?;
                in_flight.insert(*last_id, (request, caller));
            }
            written = writer.write_buf(&mut out), if !out.is_empty() => match written? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                bytes => deadline.wrote(bytes),
            },
            () = sleep_until(write_until), if !out.is_empty() => return timed_out("write timed out"),
            opened = async { opening.as_mut()?.await }, if opening.is_some() => match opened {
                Some(new) => return Ok(new),
                None => opening = None,
            },
            _ = checks.tick() => {
                silent_checks = if in_flight.is_empty() { 0 } else { silent_checks + 1 };
                idle_checks += 1;
                if check_every * silent_checks >= UNRESPONSIVE_TIMEOUT {
                    return timed_out("the member is not responding");
                }
                if silent_checks > 1 {
                    unresponsive.notify_waiters();
                    opening.get_or_insert_with(|| Box::pin(reconnect()));
                }
                if silent_checks > 0 || check_every * idle_checks >= SILENCE_MAX / 3 {
                    put_raw(&mut out, &[], REQUEST_BYTES_MAX)?;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
