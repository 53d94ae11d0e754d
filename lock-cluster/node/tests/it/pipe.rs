//! The binary protocol at the frame level: parity with HTTP, malformed frames, limits and shutdown.
//!
//! A *pipe* is an HTTP connection that was upgraded to the binary protocol. It multiplexes many calls, and
//! each response carries the id of its request.

use std::time::Duration;

use bytes::BytesMut;
use lock_api::frame::{FrameReader, decode, put};
use lock_api::{
    Acquire, Call, CallResponse, CallResult, KeepAlive, OpenSession, PROTOCOL, Reason, Request, Response,
};
use lock_core::{AcquireId, Label, LockNames, SessionId, TtlMs, WaitMs};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::DEADLINE;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use uuid::Uuid;

use crate::api::{Session, until_waiters};
use crate::cluster::{BEFORE_EXPIRY, Cluster};

/// A minimal client that only sends and receives frames.
pub(crate) struct RawPipe {
    reader: FrameReader<OwnedReadHalf>,
    writer: OwnedWriteHalf,
}

impl RawPipe {
    pub(crate) async fn open(url: &str) -> Self {
        let addr = url.strip_prefix("http://").expect("a plain URL");
        Self::upgrade(TcpStream::connect(addr).await.expect("the node listens"), addr).await
    }

    /// Upgrades a new connection to a pipe.
    async fn upgrade(mut stream: TcpStream, addr: &str) -> Self {
        let upgrade = format!(
            "GET /v1/pipe HTTP/1.1\r\nhost: {addr}\r\nconnection: Upgrade\r\nupgrade: {PROTOCOL}\r\n\r\n"
        );
        stream.write_all(upgrade.as_bytes()).await.expect("the write succeeds");

        // Read byte by byte, so that nothing after the HTTP headers is consumed.
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.expect("the node responds"));
        }
        assert!(head.starts_with(b"HTTP/1.1 101 "), "{}", String::from_utf8_lossy(&head));

        let (reader, writer) = stream.into_split();
        let reader = FrameReader::new(reader);
        Self { reader, writer }
    }

    async fn send_bytes(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.writer.write_all(bytes).await
    }

    /// Sends a call with the request id `id`, without waiting for its response.
    pub(crate) async fn call(&mut self, id: u64, call: Call) {
        let mut frame = BytesMut::new();
        put(&mut frame, &Request { id, call }, usize::MAX).expect("the request is encoded");
        self.send_bytes(&frame).await.expect("the write succeeds");
    }

    /// Returns the next response, or `None` once the pipe is closed.
    pub(crate) async fn next(&mut self) -> Option<Response> {
        let frame = timeout(BEFORE_EXPIRY, self.reader.next(usize::MAX)).await.expect("a frame or EOF");
        frame.ok().flatten().map(|frame| decode(&frame).expect("a response"))
    }

    /// Sends a call, and waits for its result. No other response may arrive first.
    async fn round_trip(&mut self, call: Call) -> CallResult {
        self.call(1, call).await;
        let Response { id, result } = self.next().await.expect("a response");
        assert_eq!(id, 1);
        result
    }
}

fn id_of(session: &Session) -> SessionId {
    SessionId::new(session.id)
}

fn acquire(session_id: SessionId, acquire_id: u64, names: &[&str], wait_ms: u64) -> Call {
    let names = LockNames::parse(names).expect("names");
    let wait_ms = WaitMs::new(wait_ms).expect("a wait");
    Call::Acquire(
        session_id,
        Acquire { acquire_id: AcquireId::new(acquire_id), names, wait_ms, traceparent: None },
    )
}

/// A response without its session-specific fields, for comparing the two protocols.
#[derive(Debug, PartialEq, Eq)]
struct Normalized {
    status: u16,
    slug: String,
    detail: String,
    leader: Value,
    names: Value,
    ttl_ms: Value,
}

/// Sends the call through the JSON API.
async fn over_http(cluster: &Cluster, url: &str, call: &Call) -> Normalized {
    let (method, path, body) = match call {
        Call::Open(session_id, open) => (Method::PUT, format!("/v1/sessions/{session_id}"), json!(open)),
        Call::KeepAlive(session_id, keep_alive) => {
            (Method::POST, format!("/v1/sessions/{session_id}/keep-alive"), json!(keep_alive))
        }
        Call::Close(session_id) => (Method::DELETE, format!("/v1/sessions/{session_id}"), Value::Null),
        Call::Acquire(session_id, acquire) => {
            (Method::POST, format!("/v1/sessions/{session_id}/acquisitions"), json!(acquire))
        }
        Call::Release(session_id, acquire_id) => {
            (Method::DELETE, format!("/v1/sessions/{session_id}/acquisitions/{acquire_id}"), Value::Null)
        }
    };
    let body = (!body.is_null()).then_some(&body);
    let reply = cluster.api.send_once(method, &format!("{url}{path}"), body).await;
    let reply = reply.expect("the node responds");
    Normalized {
        status: reply.status.as_u16(),
        slug: reply.slug().to_owned(),
        detail: reply.body["detail"].as_str().unwrap_or_default().to_owned(),
        leader: reply.body["leader"].clone(),
        names: reply.body["names"].clone(),
        ttl_ms: reply.body["ttl_ms"].clone(),
    }
}

/// Sends the call through the pipe, and maps its result to the equivalent HTTP status.
async fn over_pipe(pipe: &mut RawPipe, call: Call) -> Normalized {
    let (status, body) = match pipe.round_trip(call).await {
        Ok(CallResponse::Opened(opened)) => (if opened.created { 201 } else { 200 }, json!(opened)),
        Ok(CallResponse::KeptAlive(alive)) => (200, json!(alive)),
        Ok(CallResponse::Granted(granted)) => (201, json!(granted)),
        Ok(CallResponse::Closed | CallResponse::Released) => (204, Value::Null),
        Err(problem) => (problem.reason.status(), json!(problem)),
    };
    Normalized {
        status,
        slug: body["reason"].as_str().unwrap_or_default().to_owned(),
        detail: body["detail"].as_str().unwrap_or_default().to_owned(),
        leader: body["leader"].clone(),
        names: body["names"].clone(),
        ttl_ms: body["ttl_ms"].clone(),
    }
}

/// Returns the calls of a whole session, each with its expected HTTP status. Another session must hold the
/// lock `taken`.
fn script(session_id: SessionId) -> Vec<(Call, u16)> {
    let ttl_ms = TtlMs::new(60_000).expect("a TTL");
    let open = Call::Open(session_id, OpenSession { ttl_ms, label: Label::default(), token_floor: None });
    let release = |acquire_id| Call::Release(session_id, AcquireId::new(acquire_id));
    let keep_alive = |acknowledged: Option<u64>| {
        Call::KeepAlive(session_id, KeepAlive { acknowledged: acknowledged.map(AcquireId::new) })
    };

    vec![
        // The session does not exist until it is opened.
        (keep_alive(None), 410),
        (open.clone(), 201),
        (open, 200),
        // An acquire can be retried, but only with the same names.
        (acquire(session_id, 1, &["own", "both"], 0), 201),
        (acquire(session_id, 1, &["own", "both"], 0), 201),
        (acquire(session_id, 1, &["another"], 0), 409),
        // A held lock is refused at once, or after the wait.
        (acquire(session_id, 2, &["taken"], 0), 409),
        (acquire(session_id, 3, &["taken"], 50), 503),
        // A release uses up its acquire id, whether or not that was granted.
        (release(4), 404),
        (acquire(session_id, 4, &["own"], 0), 409),
        (release(1), 204),
        (release(1), 204),
        (acquire(session_id, 1, &["own", "both"], 0), 409),
        // An acknowledged id can still be released, but not acquired.
        (keep_alive(Some(4)), 200),
        (release(2), 204),
        (acquire(session_id, 2, &["taken"], 0), 409),
        // Closing is idempotent, and later acquires and releases fail.
        (Call::Close(session_id), 204),
        (Call::Close(session_id), 204),
        (acquire(session_id, 9, &["own"], 0), 410),
        (release(9), 410),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pipe_and_http_respond_to_the_same_calls_alike() {
    let cluster = Cluster::start_steady(3).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["taken"], 0).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let mut pipe = RawPipe::open(&cluster.url(leader)).await;

    // The protocols take turns, each with its own session, so that both find the same locks free.
    let mut expected = Vec::new();
    for (call, status) in script(SessionId::new(Uuid::new_v4())) {
        let response = over_http(&cluster, &cluster.url(leader), &call).await;
        assert_eq!(response.status, status, "{call:?}: {response:?}");
        expected.push(response);
    }
    for ((call, _), expected) in script(SessionId::new(Uuid::new_v4())).into_iter().zip(expected) {
        let description = format!("{call:?}");
        assert_eq!(over_pipe(&mut pipe, call).await, expected, "{description}");
    }

    // A follower's `not-leader` errors must match too.
    let keep_alive = Call::KeepAlive(id_of(&holder), KeepAlive::default());
    let expected = over_http(&cluster, &cluster.url(follower), &keep_alive).await;
    assert_eq!(expected.status, 421);
    assert_eq!(expected.leader["id"], leader + 1);
    let mut pipe = RawPipe::open(&cluster.url(follower)).await;
    assert_eq!(over_pipe(&mut pipe, keep_alive).await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_can_arrive_out_of_order_and_closing_a_pipe_abandons_its_waits() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    session.expect_grant(1, &["gate"], 0).await;
    let mut pipe = RawPipe::open(&cluster.url(0)).await;
    for id in 2..=3 {
        pipe.call(id, acquire(id_of(&session), id, &["gate"], 60_000)).await;
    }
    until_waiters(&cluster.api, "gate", 2).await;

    // An acquire of a free lock overtakes the two that wait.
    pipe.call(4, acquire(id_of(&session), 4, &["free"], 0)).await;
    let response = pipe.next().await.expect("a response");
    assert_eq!(response.id, 4, "{response:?}");
    assert!(response.result.is_ok(), "{response:?}");

    session.release(1).await.expect(204);
    let response = pipe.next().await.expect("a response");
    let Ok(CallResponse::Granted(granted)) = response.result else { panic!("{response:?}") };
    assert_eq!(response.id, 2);

    // The client disconnects with one grant received, and one acquire still waiting.
    drop(pipe);
    until_waiters(&cluster.api, "gate", 0).await;
    let lock = cluster.api.get("/v1/locks/gate").await.expect(200);
    assert_eq!(lock["holder"]["fencing_token"], granted.fencing_token.get(), "a delivered grant is kept");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_frame_closes_only_its_own_pipe() {
    // This limit is part of the protocol, so the test states it instead of importing it.
    const REQUEST_BYTES_MAX: u32 = 8_192;
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let mut healthy_pipe = RawPipe::open(&cluster.url(0)).await;

    // A frame starts with its length as a little-endian `u32`. This one declares four bytes, and has two.
    let half_frame = vec![4, 0, 0, 0, 1, 5];
    let cases: [(&str, Vec<u8>); 5] = [
        ("a length beyond the limit", (REQUEST_BYTES_MAX + 1).to_le_bytes().to_vec()),
        ("the longest length", vec![0xff; 4]),
        ("HTTP", b"GET / HTTP/1.1\r\n\r\n".to_vec()),
        ("a frame without a request", vec![3, 0, 0, 0, 9, 9, 9]),
        ("half a frame, then EOF", half_frame.clone()),
    ];
    for (description, bytes) in cases {
        let mut pipe = RawPipe::open(&cluster.url(0)).await;
        pipe.send_bytes(&bytes).await.expect("the write succeeds");
        if bytes == half_frame {
            pipe.writer.shutdown().await.expect("the write half is closed");
        }
        assert!(pipe.next().await.is_none(), "{description} must close the pipe");
    }

    let result = healthy_pipe.round_trip(acquire(id_of(&session), 9, &["another"], 0)).await;
    assert!(result.is_ok(), "{result:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_right_upgrade_there_is_no_pipe() {
    let cluster = Cluster::start(1).await;
    let (status, response) = cluster.api.send_raw(&cluster.url(0), "GET", "/v1/pipe").await;
    assert_eq!(status, 426, "{response}");
    assert!(response.contains("upgrade-required"), "{response}");
    assert!(response.contains("upgrade: lock-pipe/5"), "{response}");

    // Ask for an older version. `send_raw` takes no headers, so pass them in the path. The final `x:` absorbs
    // the " HTTP/1.1" that it appends.
    let path_and_headers = "/v1/pipe HTTP/1.1\r\nconnection: upgrade\r\nupgrade: lock-pipe/4\r\nx: y\r\nx:";
    let (status, response) = cluster.api.send_raw(&cluster.url(0), "GET", path_and_headers).await;
    assert_eq!(status, 426, "{response}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pipe_at_its_acquire_limit_rejects_acquires_but_serves_keep_alives() {
    const ACQUIRES_MAX: u64 = 4_096;
    const ACQUIRES_PER_SESSION: u64 = 1_024;
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    holder.expect_grant(1, &["gate"], 0).await;
    let mut pipe = RawPipe::open(&cluster.url(0)).await;

    // Fill the pipe with waiting acquires. That takes several sessions, because each has its own limit.
    let mut first_session = None;
    for session in 0..ACQUIRES_MAX / ACQUIRES_PER_SESSION {
        let session_id = id_of(&cluster.session().await);
        first_session.get_or_insert(session_id);
        for acquire_id in 0..ACQUIRES_PER_SESSION {
            let call = acquire(session_id, acquire_id, &["gate"], 60_000);
            let request_id = 1 + session * ACQUIRES_PER_SESSION + acquire_id;
            pipe.call(request_id, call).await;
        }
    }

    let excess_acquire = acquire(id_of(&holder), 2, &["another"], 0);
    pipe.call(0, excess_acquire.clone()).await;
    let response = pipe.next().await.expect("a response");
    let problem = response.result.expect_err("a refusal");
    assert_eq!(response.id, 0);
    assert_eq!(problem.reason, Reason::Overloaded);

    // Calls that do not wait have a separate limit. Otherwise, a client with many waiting calls would lose
    // its sessions.
    let keep_alive = Call::KeepAlive(id_of(&holder), KeepAlive::default());
    pipe.call(0, keep_alive).await;
    let response = pipe.next().await.expect("a response");
    assert!(response.result.is_ok(), "{response:?}");
    let all_are_waiting =
        || async { (cluster.counts().await.waiters == ACQUIRES_MAX as usize).then_some(()) };
    testkit::eventually(DEADLINE, "all acquires to be queued", all_are_waiting).await;

    // Expect two responses: one to the release, and one to the acquire that it cancels.
    pipe.call(0, Call::Release(first_session.expect("a session"), AcquireId::new(0))).await;
    for _ in 0..2 {
        pipe.next().await.expect("a response");
    }

    // Now there is room for one more acquire.
    pipe.call(0, excess_acquire).await;
    let response = pipe.next().await.expect("a response");
    assert!(response.result.is_ok(), "{response:?}");
}

/// Waits for a real deadline. `WriteDeadline` and `http::pipe::connection` test the rules with a paused
/// clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_client_that_does_not_read_gets_backpressure_and_is_disconnected() {
    const KIB: usize = 1 << 10;
    const MIB: usize = 1 << 20;
    let cluster = Cluster::start(1).await;
    let url = cluster.url(0);
    let addr = url.strip_prefix("http://").expect("a plain URL");
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_recv_buffer_size(8 * KIB as u32).expect("the receive buffer size is set");
    let stream = socket.connect(addr.parse().expect("an address")).await;
    let mut pipe = RawPipe::upgrade(stream.expect("the node listens"), addr).await;

    // Every four zero bytes are an empty frame, which is a ping.
    let pings = vec![0; 64 * KIB];
    let mut sent_bytes = 0_usize;

    // Limit each write to 25 s. After 30 s the kernel would close the connection, and the test would pass
    // even without the node's deadline.
    let write_timeout = Duration::from_secs(25);
    while timeout(write_timeout, pipe.send_bytes(&pings)).await.expect("the node disconnects").is_ok() {
        sent_bytes += pings.len();
        assert!(sent_bytes < 256 * MIB, "the node applies no backpressure");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_tells_its_pipes_and_does_not_wait_for_them() {
    let mut cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    session.expect_grant(1, &["gate"], 0).await;
    let mut waiting_pipe = RawPipe::open(&cluster.url(0)).await;
    let mut idle_pipe = RawPipe::open(&cluster.url(0)).await;
    waiting_pipe.call(1, acquire(id_of(&session), 2, &["gate"], 60_000)).await;
    until_waiters(&cluster.api, "gate", 1).await;
    let (code, metrics) = cluster.api.send_raw(&cluster.url(0), "GET", "/metrics").await;
    assert_eq!(code, 200, "{metrics}");
    assert!(metrics.contains("lock_pipes{"), "{metrics}");

    timeout(BEFORE_EXPIRY, cluster.stop(0)).await.expect("the node stops in time");
    let response = waiting_pipe.next().await.expect("a response");
    assert_eq!(response.result.expect_err("no grant").reason, Reason::ShuttingDown);
    assert!(waiting_pipe.next().await.is_none());
    assert!(idle_pipe.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_over_pipes_are_counted() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let mut pipe = RawPipe::open(&cluster.url(0)).await;
    assert!(pipe.round_trip(acquire(id_of(&session), 1, &["gate"], 0)).await.is_ok());
    assert!(pipe.round_trip(acquire(id_of(&session), 2, &["gate"], 0)).await.is_err());

    let (_, metrics) = cluster.api.send_raw(&cluster.url(0), "GET", "/metrics").await;
    let counts_both_acquires = metrics.lines().any(|line| {
        line.starts_with("lock_pipe_call_duration_seconds_count{")
            && line.contains("call=\"acquire\"")
            && line.ends_with(" 2")
    });
    assert!(counts_both_acquires, "{metrics}");
}
