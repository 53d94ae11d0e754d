//! One connection to a member, shared by all calls of a client.
//!
//! A task owns the connection. It writes the calls that have come together with one write, and passes each
//! answer to its caller. When the connection ends, the callers in progress get no answer; what became of
//! their calls is then unknown.
//!
//! A member that is frozen or unreachable neither answers nor closes the connection. The same happens if a
//! firewall has forgotten the connection. So a member that has calls to answer and is silent gets an empty
//! frame, which it has to return. If that does not come back, two things begin:
//!
//! * The keep-alive task is notified, and looks for another leader.
//! * A new connection to the same member is opened. If the old one is still silent when the new one is open,
//!   the new one takes its place, and gets all calls without an answer again.
//!
//! The silent connection is closed much later, because a wait loses its place in the queue with its last
//! connection.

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

/// Size of one read; the buffer stays while the connection is idle.
const READ_BYTES: usize = 16 << 10;
/// Calls that wait to be written. Further callers wait until there is room.
const QUEUE_MAX: usize = 1_024;
/// Bytes that wait to be written before no more calls are taken from the queue.
const OUT_BYTES_MAX: usize = 256 << 10;
/// A connection is closed after so much silence of a member that has calls to answer, or so long after it was
/// replaced.
const SILENT_MAX: Duration = Duration::from_secs(10);

type Queued = (Call, oneshot::Sender<Answer>);

/// A connection to a member. It is closed when this is dropped.
#[derive(Debug)]
pub(crate) struct Pipe {
    calls: mpsc::Sender<Queued>,
    _task: AbortOnDropHandle<()>,
}

/// What a pipe does about a silent member.
#[derive(Clone, Debug)]
pub(crate) struct Silence {
    /// How often it checks. A member is silent at the second check without a word.
    pub(crate) check_every: Duration,
    /// Notified at each check that finds the member silent.
    pub(crate) noticed: Arc<Notify>,
}

impl Pipe {
    /// Uses a connection that was upgraded. `reconnect` tries to open another one to the same member.
    pub(crate) fn new<Io, F>(
        io: Io,
        silence: Silence,
        reconnect: impl Fn() -> F + Send + Sync + 'static,
    ) -> Self
    where
        Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        F: Future<Output = Option<Io>> + Send,
    {
        let (calls, queue) = mpsc::channel(QUEUE_MAX);
        let task = tokio::spawn(async move {
            let Err(error) =
                run(io, Calls { queue, open: BTreeMap::new(), last_id: 0 }, &silence, reconnect).await;
            tracing::debug!(%error, "a connection to a member of the lock cluster has ended");
        });
        Self { calls, _task: AbortOnDropHandle::new(task) }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.calls.is_closed()
    }

    /// Makes a call. Returns `None` if its outcome is unknown, as when the connection ends before the answer.
    pub(crate) async fn call(&self, call: Call) -> Option<Answer> {
        let (caller, answer) = oneshot::channel();
        self.calls.send((call, caller)).await.ok()?;
        answer.await.ok()
    }
}

/// The calls of a pipe, which outlive a connection that is replaced.
struct Calls {
    queue: mpsc::Receiver<Queued>,
    /// Those that were sent and have no answer, in the order of their sending.
    open: BTreeMap<u64, (Request, oneshot::Sender<Answer>)>,
    last_id: u64,
}

/// Uses one connection after the other, until one ends without a successor.
async fn run<Io, F>(
    mut io: Io,
    mut calls: Calls,
    silence: &Silence,
    reconnect: impl Fn() -> F,
) -> io::Result<Infallible>
where
    Io: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    F: Future<Output = Option<Io>>,
{
    let mut replaced = JoinSet::new();
    loop {
        let new = converse(&mut io, &mut calls, silence, &reconnect).await?;
        tracing::info!("a connection to a member of the lock cluster was silent, and was replaced");
        let old = std::mem::replace(&mut io, new);
        while replaced.try_join_next().is_some() {}
        replaced.spawn(async move {
            sleep(SILENT_MAX).await;
            drop(old);
        });
        calls.open.retain(|_, (_, caller)| !caller.is_closed());
    }
}

/// Sends calls and receives answers. Returns the connection that replaces this one.
async fn converse<Io: AsyncRead + AsyncWrite + Unpin, F: Future<Output = Option<Io>>>(
    io: &mut Io,
    Calls { queue, open, last_id }: &mut Calls,
    &Silence { check_every, ref noticed }: &Silence,
    reconnect: &impl Fn() -> F,
) -> io::Result<Io> {
    let (reader, mut writer) = split(io);
    let mut reader = FrameReader::new(reader).reading(READ_BYTES);
    let mut out = BytesMut::new();
    let repeated = ..=*last_id;
    for (request, _) in open.values() {
        put(&mut out, request, REQUEST_BYTES_MAX)?;
    }
    let mut deadline = WriteDeadline::default();
    let mut checks = interval_at(Instant::now() + check_every, check_every);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Checks since the member was last heard: while it had calls to answer, and altogether.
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
                // All answers that have arrived are passed on before a caller runs.
                while let Some(frame) = next {
                    if !frame.is_empty() {
                        let Response { id, answer } = decode(&frame)?;
                        let call = open.remove(&id);
                        // The refusal of a repeated call does not say what became of the first one.
                        if let Some((_, caller)) = call
                            && (answer.is_ok() || !repeated.contains(&id))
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
                open.insert(*last_id, (request, caller));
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
                silent_checks = if open.is_empty() { 0 } else { silent_checks + 1 };
                idle_checks += 1;
                if check_every * silent_checks >= SILENT_MAX {
                    return timed_out("the member is not responding");
                }
                if silent_checks > 1 {
                    noticed.notify_waiters();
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
