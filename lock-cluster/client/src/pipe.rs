//! One connection to a member, shared by all calls of a client.
//!
//! A task owns the connection. It writes the calls that have come together with one write, and passes each answer to its
//! caller. When the connection ends, the callers in progress get no answer; what became of their calls is then unknown.
//!
//! A member that is frozen or unreachable neither answers nor closes the connection. So a member that has calls to answer and
//! is silent gets an empty frame, which it has to return. If that does not come back within a second, the keep-alive task
//! is notified and looks for another leader. The connection itself is closed much later, because the waits over it lose
//! their place in the queue with it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use lock_api::frame::{FrameReader, decode, put, put_raw};
use lock_api::{
    Answer, Call, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Request, Response, SILENCE_MAX, WriteDeadline,
};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, split};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// Size of one read; the buffer stays while the connection is idle.
const READ_BYTES: usize = 16 << 10;
/// Calls that wait to be written. Further callers wait until there is room.
const QUEUE_MAX: usize = 1_024;
/// Bytes that wait to be written before no more calls are taken from the queue.
const OUT_BYTES_MAX: usize = 256 << 10;
/// How often the connection checks whether the member still talks.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// The connection is closed after so many checks without a word from a member that has calls to answer.
const SILENT_CHECKS_MAX: u32 = 9;

type Queued = (Call, oneshot::Sender<Answer>);

/// A connection to a member. It is closed when this is dropped.
#[derive(Debug)]
pub(crate) struct Pipe {
    calls: mpsc::Sender<Queued>,
    _task: AbortOnDropHandle<()>,
}

impl Pipe {
    /// Uses a connection that was upgraded. `silence` is notified while the member does not return the empty frame.
    pub(crate) fn new(
        io: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        silence: Arc<Notify>,
    ) -> Self {
        let (calls, queue) = mpsc::channel(QUEUE_MAX);
        let task = tokio::spawn(async move {
            if let Err(error) = run(io, queue, &silence).await {
                tracing::debug!(%error, "a connection to a member of the lock cluster has ended");
            }
        });
        Self { calls, _task: AbortOnDropHandle::new(task) }
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.calls.is_closed()
    }

    /// Makes a call. Returns `None` if the connection ends before the answer.
    pub(crate) async fn call(&self, call: Call) -> Option<Answer> {
        let (caller, answer) = oneshot::channel();
        self.calls.send((call, caller)).await.ok()?;
        answer.await.ok()
    }
}

/// Sends calls and receives answers until the connection ends.
async fn run(
    io: impl AsyncRead + AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Queued>,
    silence: &Notify,
) -> io::Result<()> {
    let (reader, mut writer) = split(io);
    let mut reader = FrameReader::new(reader).reading(READ_BYTES);
    let mut out = BytesMut::new();
    let mut deadline = WriteDeadline::default();
    let mut callers: HashMap<u64, oneshot::Sender<Answer>> = HashMap::new();
    let mut last_id = 0;
    let mut checks = interval_at(Instant::now() + CHECK_EVERY, CHECK_EVERY);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Checks since the member was last heard: while it had calls to answer, and altogether.
    let (mut silent_checks, mut idle_checks) = (0, 0);
    let timed_out = |what: &str| Err(io::Error::new(io::ErrorKind::TimedOut, what));
    loop {
        let write_until = deadline.until(out.len());
        tokio::select! {
            biased;
            frame = reader.next(RESPONSE_BYTES_MAX) => {
                (silent_checks, idle_checks) = (0, 0);
                let mut next = Some(frame?.ok_or(io::ErrorKind::UnexpectedEof)?);
                // All answers that have arrived are passed on before a caller runs.
                while let Some(frame) = next {
                    if !frame.is_empty() {
                        let Response { id, answer } = decode(&frame)?;
                        // The caller may have stopped waiting.
                        let _ = callers.remove(&id).map(|caller| caller.send(answer));
                    }
                    next = reader.take(RESPONSE_BYTES_MAX)?;
                }
            }
            Some((call, caller)) = queue.recv(), if out.len() < OUT_BYTES_MAX => {
                last_id += 1;
                put(&mut out, &Request { id: last_id, call }, REQUEST_BYTES_MAX)?;
                callers.insert(last_id, caller);
            }
            written = writer.write_buf(&mut out), if !out.is_empty() => match written? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                bytes => deadline.wrote(bytes),
            },
            () = sleep_until(write_until), if !out.is_empty() => return timed_out("the member does not read"),
            _ = checks.tick() => {
                silent_checks = if callers.is_empty() { 0 } else { silent_checks + 1 };
                idle_checks += 1;
                if silent_checks > SILENT_CHECKS_MAX {
                    return timed_out("the member does not answer");
                }
                if silent_checks > 1 {
                    silence.notify_waiters();
                }
                if silent_checks > 0 || CHECK_EVERY * idle_checks >= SILENCE_MAX / 3 {
                    put_raw(&mut out, &[], REQUEST_BYTES_MAX)?;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use lock_api::WRITE_DEADLINE;
    use lock_core::SessionId;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
    use tokio::time::{sleep, timeout};

    use super::*;

    const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));

    fn pipe() -> (Pipe, FrameReader<DuplexStream>, Arc<Notify>) {
        let (near, far) = duplex(1 << 10);
        let silence = Arc::new(Notify::new());
        (Pipe::new(near, silence.clone()), FrameReader::new(far), silence)
    }

    async fn expect_call(node: &mut FrameReader<DuplexStream>) {
        let frame = node.expect(REQUEST_BYTES_MAX).await.unwrap();
        assert_eq!(decode::<Request>(&frame).unwrap(), Request { id: 1, call: CALL });
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_node_is_reported_soon_and_its_connection_is_closed_later() {
        let (pipe, mut node, silence) = pipe();
        let begun = Instant::now();
        let listening = async {
            expect_call(&mut node).await;
            assert!(node.expect(REQUEST_BYTES_MAX).await.unwrap().is_empty());
            assert_eq!(begun.elapsed(), CHECK_EVERY);
            silence.notified().await;
            assert_eq!(begun.elapsed(), 2 * CHECK_EVERY);
            std::future::pending::<()>().await;
        };
        tokio::select! {
            answer = pipe.call(CALL) => assert_eq!(answer, None),
            () = listening => unreachable!(),
        }
        assert_eq!(begun.elapsed(), CHECK_EVERY * (SILENT_CHECKS_MAX + 1));
        assert!(!pipe.is_open());
        assert_eq!(pipe.call(CALL).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_reads_one_byte_per_second_is_given_up_in_time() {
        let (near, mut far) = duplex(1);
        let pipe = Pipe::new(near, Arc::default());
        let reading = async {
            while far.read_u8().await.is_ok() {
                sleep(Duration::from_secs(1)).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            answer = timeout(WRITE_DEADLINE + Duration::from_millis(1), pipe.call(CALL)) => {
                assert_eq!(answer, Ok(None));
            }
            () = reading => unreachable!(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_client_sends_something_before_the_node_closes_the_connection() {
        let (_pipe, mut node, _) = pipe();
        let frame = timeout(SILENCE_MAX / 2, node.expect(REQUEST_BYTES_MAX)).await;
        assert!(frame.expect("in time").unwrap().is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_had_nothing_to_answer_is_not_silent() {
        let (pipe, mut node, _) = pipe();
        sleep(SILENCE_MAX / 4).await;
        let listening = async {
            expect_call(&mut node).await;
            sleep(CHECK_EVERY * SILENT_CHECKS_MAX - Duration::from_millis(1)).await;
        };
        tokio::select! {
            answer = pipe.call(CALL) => panic!("{answer:?}"),
            () = listening => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_end_of_the_connection_is_no_answer() {
        let (pipe, node, _) = pipe();
        drop(node);
        assert_eq!(pipe.call(CALL).await, None);
    }
}
