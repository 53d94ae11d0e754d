//! Serves one binary protocol connection (a *pipe*).
//!
//! One task polls the in-flight calls, writes responses and reads requests, in that order of priority. So
//! responses that are ready together share one write, and a client that does not read gets backpressure. The
//! in-flight calls and the write buffer are bounded, and slow writes and idle clients time out.
//!
//! When the task ends, its in-flight calls are dropped, which abandons their acquires.

use std::io;
use std::mem::take;
use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use futures::stream::{FuturesUnordered, StreamExt as _};
use lock_api::frame::{FrameReader, decode, put, put_raw};
use lock_api::{
    Answer, Call, Problem, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Reason, Request, Response, SILENCE_MAX,
    WriteDeadline,
};
use service_kit::Slot;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{interval_at, sleep, sleep_until};

use super::super::Api;
use super::super::waiter_limit::PipePermit;
use crate::service::Batching;

/// The number of in-flight calls at which a pipe rejects acquires. It equals the waiter limit of one lock.
const ACQUIRES_MAX: usize = 4_096;
/// The limit for other calls. It is higher, so that waiting acquires cannot block keep-alives and releases.
const CALLS_MAX: usize = 2 * ACQUIRES_MAX;
/// The member stops reading once this many bytes are waiting to be written.
const OUT_BYTES_MAX: usize = 256 << 10;
/// The size of the read buffer, which even an idle pipe keeps.
const READ_BYTES: usize = 8 << 10;
/// How long a pipe may take to drain on shutdown.
const CLOSE_DEADLINE: Duration = Duration::from_secs(2);

/// Serves an upgraded connection. `read` holds any bytes that followed the upgrade request.
pub(super) async fn serve(api: &Api, slot: &Slot, batching: Batching, stream: TcpStream, read: &[u8]) {
    let (reader, writer) = stream.into_split();
    let reader = FrameReader::new(reader).after(read).reading(READ_BYTES);
    let waiting = PipePermit::default();
    let handle = |call| answer(api, &waiting, batching, call);
    let busy = |busy: bool| if busy { slot.work() } else { slot.rest() };
    let closing_deadline = async {
        api.closing.cancelled().await;
        sleep(CLOSE_DEADLINE).await;
    };
    let ended = tokio::select! {
        ended = run_calls(reader, writer, api.closing.cancelled(), busy, handle) => ended,
        () = slot.lost() => Err(io::Error::other("a new connection needed its slot")),
        () = closing_deadline => Ok(()),
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a pipe was closed");
    }
}

/// Handles a call and records its latency. While an acquire is in flight, the pipe counts as one waiting
/// connection.
pub(in crate::http) async fn answer(
    api: &Api,
    waiting: &PipePermit,
    batching: Batching,
    call: Call,
) -> Answer {
    let duration = api.pipes.duration(&call);
    let began = Instant::now();
    let answer = async {
        let _connection = match call {
            Call::Acquire(..) => Some(waiting.begin(&api.waiting)?),
            _ => None,
        };
        api.service.answer_with(batching, call).await
    };
    let answer = answer.await;
    duration.observe(began.elapsed().as_secs_f64());
    answer
}

/// Serves requests until the client disconnects or violates the protocol, or until `closing` resolves and all
/// responses are written. Calls `busy` whenever the pipe changes between idle and having in-flight calls.
async fn run_calls<A: Future<Output = Answer>>(
    mut reader: FrameReader<impl AsyncRead + Unpin>,
    mut writer: impl AsyncWrite + Unpin,
    closing: impl Future<Output = ()>,
    busy: impl Fn(bool),
    handle: impl Fn(Call) -> A,
) -> io::Result<()> {
    let mut was_busy = false;
    let mut out = BytesMut::new();
    let mut deadline = WriteDeadline::default();
    let mut calls = FuturesUnordered::new();
    let mut closing = pin!(closing);
    let mut open = true;
    let mut received = true;
    let mut silence = interval_at(tokio::time::Instant::now() + SILENCE_MAX, SILENCE_MAX);
    while open || !calls.is_empty() || !out.is_empty() {
        let has_room = out.len() < OUT_BYTES_MAX;
        if was_busy == calls.is_empty() {
            was_busy = !was_busy;
            busy(was_busy);
        }
        let written_by = deadline.until(out.len());
        tokio::select! {
            biased;
            Some(response) = calls.next(), if has_room => put(&mut out, &response, RESPONSE_BYTES_MAX)?,
            wrote = writer.write_buf(&mut out), if !out.is_empty() => match wrote? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                bytes => deadline.wrote(bytes),
            },
            frame = reader.next(REQUEST_BYTES_MAX), if has_room && open => {
                received = true;
                match frame?.as_deref() {
                    None => return Ok(()),
                    Some([]) => put_raw(&mut out, &[], RESPONSE_BYTES_MAX)?,
                    Some(frame) => match decode(frame)? {
                        Request { id, call } if calls.len() >= calls_max(&call) => {
                            let detail = "too many concurrent calls on this connection, so this one was not \
                                executed; retry later";
                            let answer = Err(Problem::new(Reason::Overloaded, detail));
                            put(&mut out, &Response { id, answer }, RESPONSE_BYTES_MAX)?;
                        }
                        Request { id, call } => calls.push(respond(id, handle(call))),
                    },
                }
            }
            // The service has already stopped, so the in-flight calls will finish. Accept no new ones.
            () = &mut closing, if open => open = false,
            // The async block creates the timer only if the write has to wait.
            () = async { sleep_until(written_by).await }, if !out.is_empty() => {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read"));
            }
            _ = silence.tick() => {
                if !take(&mut received) {
                    return Err(
                        io::Error::new(io::ErrorKind::TimedOut, "the client has sent nothing for too long")
                    );
                }
            }
        }
    }
    Ok(())
}

/// Returns the number of in-flight calls at which `call` is rejected.
fn calls_max(call: &Call) -> usize {
    match call {
        Call::Acquire(..) => ACQUIRES_MAX,
        _ => CALLS_MAX,
    }
}

async fn respond(id: u64, answer: impl Future<Output = Answer>) -> Response {
    Response { id, answer: answer.await }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::{pending, ready};
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use lock_api::{Done, WRITE_DEADLINE};
    use lock_core::SessionId;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex, empty, sink};
    use tokio::time::timeout;

    use super::*;

    const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));

    fn requests(requests: &[Request]) -> FrameReader<impl AsyncRead + Unpin> {
        let mut frames = BytesMut::new();
        for request in requests {
            put(&mut frames, request, REQUEST_BYTES_MAX).unwrap();
        }
        // Keep the other end open, so that a read after these frames blocks forever.
        let (far, near) = duplex(1);
        std::mem::forget(far);
        FrameReader::new(near).after(&frames)
    }

    async fn done(_: Call) -> Answer {
        Ok(Done::Closed)
    }

    fn idle(_: bool) {}

    #[tokio::test(start_paused = true)]
    async fn a_silent_client_is_disconnected_and_one_that_sends_empty_frames_is_not() {
        let ended = timeout(2 * SILENCE_MAX, run_calls(requests(&[]), sink(), pending(), idle, done)).await;
        assert_eq!(ended.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);

        let (mut client, node) = duplex(64);
        let (reader, writer) = tokio::io::split(node);
        let living = async {
            for _ in 0..10 {
                sleep(SILENCE_MAX - Duration::from_secs(1)).await;
                client.write_all(&[0; 4]).await.unwrap();
                let mut sign = [1; 4];
                client.read_exact(&mut sign).await.unwrap();
                assert_eq!(sign, [0; 4], "it is answered in kind");
            }
        };
        tokio::select! {
            ended = run_calls(FrameReader::new(reader), writer, pending(), idle, done) => panic!("{ended:?}"),
            () = living => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_reads_nothing_or_a_byte_a_second_is_disconnected_in_time() {
        for reads in [false, true] {
            let (mut client, writer): (DuplexStream, DuplexStream) = duplex(1);
            let slow_reader = tokio::spawn(async move {
                while !reads || client.read_u8().await.is_ok() {
                    sleep(Duration::from_secs(1)).await;
                }
            });
            let asked: Vec<Request> = (0..50).map(|id| Request { id, call: CALL }).collect();
            let running = run_calls(requests(&asked), writer, pending(), idle, done);
            let ended = timeout(WRITE_DEADLINE + Duration::from_millis(1), running).await;
            let ended = ended.expect("in time").unwrap_err();
            assert_eq!(ended.kind(), io::ErrorKind::TimedOut);
            slow_reader.abort();
        }
    }

    /// Records the size of each write.
    struct Writes<'w>(&'w RefCell<Vec<usize>>);

    impl AsyncWrite for Writes<'_> {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            self.0.borrow_mut().push(bytes.len());
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn responses_that_are_ready_together_share_one_write() {
        let asked: Vec<Request> = (0..50).map(|id| Request { id, call: CALL }).collect();
        let writes = RefCell::default();
        let decided = tokio::sync::Semaphore::new(0);
        let handle = async |_: Call| {
            let _ = decided.acquire().await;
            Ok(Done::Closed)
        };
        let deciding = async {
            sleep(Duration::from_millis(1)).await;
            decided.close();
            sleep(Duration::from_millis(1)).await;
        };
        tokio::select! {
            ended = run_calls(requests(&asked), Writes(&writes), pending(), idle, handle) => {
                panic!("{ended:?}")
            }
            () = deciding => {}
        }
        assert_eq!(writes.into_inner(), [50 * 7]);
    }

    #[tokio::test]
    async fn a_pipe_is_busy_from_its_first_call_to_its_last_answer() {
        let asked = [1, 2].map(|id| Request { id, call: CALL });
        let changes = RefCell::new(Vec::new());
        let busy = |busy| changes.borrow_mut().push(busy);
        let handle = async |_: Call| {
            tokio::task::yield_now().await;
            Ok(Done::Closed)
        };
        run_calls(requests(&asked), sink(), ready(()), busy, handle).await.unwrap();
        assert_eq!(changes.into_inner(), [true, false]);
    }

    #[tokio::test]
    async fn a_pipe_that_closes_answers_the_calls_in_progress() {
        let asked = [Request { id: 1, call: CALL }];
        let ended = run_calls(requests(&asked), sink(), ready(()), idle, async |_| {
            tokio::task::yield_now().await;
            Ok(Done::Closed)
        });
        ended.await.unwrap();
        run_calls(FrameReader::new(empty()), sink(), pending(), idle, done).await.unwrap();
    }
}
