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
    Call, CallResult, Problem, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Reason, Request, Response, SILENCE_MAX,
    WriteDeadline,
};
use service_kit::connection_slots::Slot;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{interval_at, sleep, sleep_until};

use crate::http::Api;
use crate::http::waiter_limit::PipePermit;
use crate::service::Batching;

/// The number of in-flight calls at which a pipe rejects acquires. It equals the waiter limit of one lock.
const ACQUIRES_MAX: usize = 4_096;
/// The limit for other calls. It is higher, so that waiting acquires cannot block keep-alives and releases.
const CALLS_MAX: usize = 2 * ACQUIRES_MAX;
/// The member stops reading once this many bytes are waiting to be written.
const WRITE_BUFFER_BYTES_MAX: usize = 256 << 10;
/// The size of the read buffer, which even an idle pipe keeps.
const READ_BUFFER_BYTES: usize = 8 << 10;
/// How long a pipe may take to drain on shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves an upgraded connection. `buffered` holds any bytes that followed the upgrade request.
pub(super) async fn serve(api: &Api, slot: &Slot, batching: Batching, stream: TcpStream, buffered: &[u8]) {
    let (reader, writer) = stream.into_split();
    let reader = FrameReader::new(reader).after(buffered).reading(READ_BUFFER_BYTES);
    let pipe_permit = PipePermit::default();
    let handle = |call| handle_call(api, &pipe_permit, batching, call);
    // At the port's connection limit, a new connection may evict a pipe that is idle (`rest`).
    let set_busy = |is_busy: bool| if is_busy { slot.work() } else { slot.rest() };
    let drain_timeout = async {
        api.closing.cancelled().await;
        sleep(DRAIN_TIMEOUT).await;
    };

    let result = tokio::select! {
        result = run_calls(reader, writer, api.closing.cancelled(), set_busy, handle) => result,
        () = slot.lost() => Err(io::Error::other("a new connection needed its slot")),
        () = drain_timeout => Ok(()),
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a pipe was closed");
    }
}

/// Handles a call and records its latency. While an acquire is in flight, the pipe counts as one waiting
/// connection.
pub(in crate::http) async fn handle_call(
    api: &Api,
    pipe_permit: &PipePermit,
    batching: Batching,
    call: Call,
) -> CallResult {
    let histogram = api.pipes.histogram_for(&call);
    let started_at = Instant::now();
    let execute = async {
        let _permit = match call {
            Call::Acquire(..) => Some(pipe_permit.try_acquire(&api.waiter_limit)?),
            _ => None,
        };
        api.service.handle(batching, call).await
    };
    let result = execute.await;
    histogram.observe(started_at.elapsed().as_secs_f64());
    result
}

/// Serves requests until the client disconnects or violates the protocol, or until `closing` resolves and all
/// responses are written. Calls `set_busy` when the pipe changes between idle and having in-flight calls.
async fn run_calls<A: Future<Output = CallResult>>(
    mut reader: FrameReader<impl AsyncRead + Unpin>,
    mut writer: impl AsyncWrite + Unpin,
    closing: impl Future<Output = ()>,
    set_busy: impl Fn(bool),
    handle: impl Fn(Call) -> A,
) -> io::Result<()> {
    let mut was_busy = false;
    let mut write_buf = BytesMut::new();
    let mut write_deadline = WriteDeadline::default();
    let mut calls = FuturesUnordered::new();
    let mut closing = pin!(closing);
    let mut is_accepting = true;
    let mut received_since_tick = true;
    let mut idle_timer = interval_at(tokio::time::Instant::now() + SILENCE_MAX, SILENCE_MAX);

    while is_accepting || !calls.is_empty() || !write_buf.is_empty() {
        let has_room = write_buf.len() < WRITE_BUFFER_BYTES_MAX;
        let is_busy = !calls.is_empty();
        if is_busy != was_busy {
            was_busy = is_busy;
            set_busy(is_busy);
        }
        let write_due_at = write_deadline.until(write_buf.len());

        tokio::select! {
            biased;
            Some(response) = calls.next(), if has_room => {
                put(&mut write_buf, &response, RESPONSE_BYTES_MAX)?;
            }
            written = writer.write_buf(&mut write_buf), if !write_buf.is_empty() => match written? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                bytes => write_deadline.wrote(bytes),
            },
            frame = reader.next(REQUEST_BYTES_MAX), if has_room && is_accepting => {
                received_since_tick = true;
                match frame?.as_deref() {
                    None => return Ok(()),
                    // An empty frame is a ping, and is echoed.
                    Some([]) => put_raw(&mut write_buf, &[], RESPONSE_BYTES_MAX)?,
                    Some(frame) => match decode(frame)? {
                        Request { id, call } if calls.len() >= calls_max(&call) => {
                            put(&mut write_buf, &overloaded(id), RESPONSE_BYTES_MAX)?;
                        }
                        Request { id, call } => calls.push(respond(id, handle(call))),
                    },
                }
            }
            // The service has already stopped, so the in-flight calls will finish. Accept no new ones.
            () = &mut closing, if is_accepting => is_accepting = false,
            // The async block creates the timer only if the write has to wait.
            () = async { sleep_until(write_due_at).await }, if !write_buf.is_empty() => {
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not read"));
            }
            _ = idle_timer.tick() => {
                if !take(&mut received_since_tick) {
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

/// Returns the response to a call beyond [`calls_max`].
fn overloaded(id: u64) -> Response {
    let detail = "too many concurrent calls on this connection, so this one was not executed; retry later";
    Response { id, result: Err(Problem::new(Reason::Overloaded, detail)) }
}

/// Labels a call's result with its request id, because calls finish in any order.
async fn respond(id: u64, result: impl Future<Output = CallResult>) -> Response {
    Response { id, result: result.await }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::{pending, ready};
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use lock_api::{CallResponse, WRITE_DEADLINE};
    use lock_core::SessionId;
    use tokio::io::{AsyncReadExt as _, DuplexStream, duplex, empty, sink};
    use tokio::sync::Notify;
    use tokio::time::timeout;

    use super::*;

    /// A frame with only its length prefix.
    const EMPTY_FRAME: [u8; 4] = [0; 4];
    const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));

    /// Returns a reader that yields these requests, and then nothing.
    fn reader_of(requests: &[Request]) -> FrameReader<impl AsyncRead + Unpin> {
        let mut frames = BytesMut::new();
        for request in requests {
            put(&mut frames, request, REQUEST_BYTES_MAX).unwrap();
        }
        // Keep the other end open, so that a read after these frames blocks forever.
        let (client_end, member_end) = duplex(1);
        std::mem::forget(client_end);
        FrameReader::new(member_end).after(&frames)
    }

    async fn succeed(_: Call) -> CallResult {
        Ok(CallResponse::Closed)
    }

    fn ignore_busy(_: bool) {}

    #[tokio::test(start_paused = true)]
    async fn a_silent_client_is_disconnected_and_one_that_sends_empty_frames_is_not() {
        let result =
            timeout(2 * SILENCE_MAX, run_calls(reader_of(&[]), sink(), pending(), ignore_busy, succeed))
                .await;
        assert_eq!(result.unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);

        let (mut client, node) = duplex(64);
        let (reader, writer) = tokio::io::split(node);
        let send_pings = async {
            for _ in 0..10 {
                sleep(SILENCE_MAX - Duration::from_secs(1)).await;
                client.write_all(&EMPTY_FRAME).await.unwrap();
                let mut echo = [1; 4];
                client.read_exact(&mut echo).await.unwrap();
                assert_eq!(echo, EMPTY_FRAME, "the member echoes the frame");
            }
        };
        tokio::select! {
            result = run_calls(FrameReader::new(reader), writer, pending(), ignore_busy, succeed) => {
                panic!("{result:?}")
            }
            () = send_pings => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_reads_nothing_or_a_byte_a_second_is_disconnected_in_time() {
        for client_reads in [false, true] {
            let (mut client, writer): (DuplexStream, DuplexStream) = duplex(1);
            let slow_reader = tokio::spawn(async move {
                while !client_reads || client.read_u8().await.is_ok() {
                    sleep(Duration::from_secs(1)).await;
                }
            });
            let requests: Vec<Request> = (0..50).map(|id| Request { id, call: CALL }).collect();
            let server = run_calls(reader_of(&requests), writer, pending(), ignore_busy, succeed);
            let result = timeout(WRITE_DEADLINE + Duration::from_millis(1), server).await;
            let error = result.expect("the client is disconnected in time").unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
            slow_reader.abort();
        }
    }

    /// Records the size of each write.
    struct WriteLog<'w>(&'w RefCell<Vec<usize>>);

    impl AsyncWrite for WriteLog<'_> {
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
        let requests: Vec<Request> = (0..50).map(|id| Request { id, call: CALL }).collect();
        let writes = RefCell::default();
        // All calls block on this semaphore. Closing it completes them together.
        let gate = tokio::sync::Semaphore::new(0);
        let handle = async |_: Call| {
            let _ = gate.acquire().await;
            Ok(CallResponse::Closed)
        };
        let open_gate = async {
            sleep(Duration::from_millis(1)).await;
            gate.close();
            sleep(Duration::from_millis(1)).await;
        };
        tokio::select! {
            result = run_calls(reader_of(&requests), WriteLog(&writes), pending(), ignore_busy, handle) => {
                panic!("{result:?}")
            }
            () = open_gate => {}
        }

        // Each response has 7 bytes: 4 for the length, and one each for the id, `Ok` and `Closed`.
        assert_eq!(writes.into_inner(), [50 * 7]);
    }

    #[tokio::test]
    async fn a_pipe_is_busy_from_its_first_call_to_its_last_response() {
        let requests = [1, 2].map(|id| Request { id, call: CALL });
        let changes = RefCell::new(Vec::new());
        let set_busy = |is_busy| changes.borrow_mut().push(is_busy);
        let handle = async |_: Call| {
            tokio::task::yield_now().await;
            Ok(CallResponse::Closed)
        };
        run_calls(reader_of(&requests), sink(), ready(()), set_busy, handle).await.unwrap();
        assert_eq!(changes.into_inner(), [true, false]);
    }

    #[tokio::test]
    async fn a_pipe_that_closes_responds_to_the_calls_in_progress() {
        let requests = [Request { id: 1, call: CALL }];
        // Force this order: the call begins, the pipe starts to close, and the call finishes.
        let call_began = Notify::new();
        let close_began = Notify::new();
        let closing = async {
            call_began.notified().await;
            close_began.notify_one();
        };
        let handle = async |_: Call| {
            call_began.notify_one();
            close_began.notified().await;
            Ok(CallResponse::Closed)
        };
        let mut written: Vec<u8> = Vec::new();
        run_calls(reader_of(&requests), &mut written, closing, ignore_busy, handle).await.unwrap();

        let mut responses = FrameReader::new(written.as_slice());
        let frame = responses.next(RESPONSE_BYTES_MAX).await.unwrap().expect("the call gets a response");
        assert_eq!(decode::<Response>(&frame).unwrap(), Response { id: 1, result: Ok(CallResponse::Closed) });

        // A client that disconnects also ends the pipe without an error.
        run_calls(FrameReader::new(empty()), sink(), pending(), ignore_busy, succeed).await.unwrap();
    }
}
