//! The binary protocol at the frame level: parity with HTTP, malformed frames, limits and shutdown.
//!
//! The tests are in one file because they share [`RawPipe`].

use std::time::Duration;

use bytes::BytesMut;
use lock_api::frame::{FrameReader, decode, put};
use lock_api::{Acquire, Answer, Call, Done, KeepAlive, OpenSession, PROTOCOL, Reason, Request, Response};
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
        Self::on(TcpStream::connect(addr).await.expect("the node listens"), addr).await
    }

    async fn on(mut stream: TcpStream, addr: &str) -> Self {
        let upgrade = format!(
            "GET /v1/pipe HTTP/1.1\r\nhost: {addr}\r\nconnection: Upgrade\r\nupgrade: {PROTOCOL}\r\n\r\n"
        );
        stream.write_all(upgrade.as_bytes()).await.expect("it is sent");
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.expect("it is answered"));
        }
        assert!(head.starts_with(b"HTTP/1.1 101 "), "{}", String::from_utf8_lossy(&head));
        let (reader, writer) = stream.into_split();
        let reader = FrameReader::new(reader);
        Self { reader, writer }
    }

    pub(crate) async fn send(&mut self, request: &Request) {
        let mut out = BytesMut::new();
        put(&mut out, request, usize::MAX).expect("a request is a frame");
        self.raw(&out).await.expect("it is sent");
    }

    async fn raw(&mut self, bytes: &[u8]) -> std::io::Result<()> {
        self.writer.write_all(bytes).await
    }

    pub(crate) async fn call(&mut self, id: u64, call: Call) {
        self.send(&Request { id, call }).await;
    }

    /// Returns the next response, or `None` once the pipe is closed.
    pub(crate) async fn next(&mut self) -> Option<Response> {
        let frame = timeout(BEFORE_EXPIRY, self.reader.next(usize::MAX)).await.expect("it says something");
        frame.ok().flatten().map(|frame| decode(&frame).expect("a response"))
    }

    async fn ask(&mut self, call: Call) -> Answer {
        self.call(1, call).await;
        let Response { id, answer } = self.next().await.expect("an answer");
        assert_eq!(id, 1);
        answer
    }
}

fn id(session: &Session) -> SessionId {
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
    let reply = cluster.api.once(method, &format!("{url}{path}"), body).await;
    let reply = reply.expect("it answers");
    Normalized {
        status: reply.status.as_u16(),
        slug: reply.slug().to_owned(),
        detail: reply.body["detail"].as_str().unwrap_or_default().to_owned(),
        leader: reply.body["leader"].clone(),
        names: reply.body["names"].clone(),
        ttl_ms: reply.body["ttl_ms"].clone(),
    }
}

async fn over_pipe(pipe: &mut RawPipe, call: Call) -> Normalized {
    let (status, body) = match pipe.ask(call).await {
        Ok(Done::Opened(opened)) => (if opened.created { 201 } else { 200 }, json!(opened)),
        Ok(Done::KeptAlive(alive)) => (200, json!(alive)),
        Ok(Done::Granted(granted)) => (201, json!(granted)),
        Ok(Done::Closed | Done::Released) => (204, Value::Null),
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pipe_and_http_answer_the_same_calls_alike() {
    let cluster = Cluster::start_steady(3).await;
    let holder = cluster.session().await;
    holder.granted(1, &["taken"], 0).await;
    let (leader, follower) = (cluster.leader().await, cluster.follower().await);
    let mut pipe = RawPipe::open(&cluster.url(leader)).await;
    let script = |session_id: SessionId| {
        let ttl_ms = TtlMs::new(60_000).expect("a TTL");
        let open = Call::Open(session_id, OpenSession { ttl_ms, label: Label::default(), token_floor: None });
        let release = |acquire_id| Call::Release(session_id, AcquireId::new(acquire_id));
        let keep_alive = |acknowledged: Option<u64>| {
            Call::KeepAlive(session_id, KeepAlive { acknowledged: acknowledged.map(AcquireId::new) })
        };
        vec![
            (keep_alive(None), 410),
            (open.clone(), 201),
            (open, 200),
            (acquire(session_id, 1, &["own", "both"], 0), 201),
            (acquire(session_id, 1, &["own", "both"], 0), 201),
            (acquire(session_id, 1, &["another"], 0), 409),
            (acquire(session_id, 2, &["taken"], 0), 409),
            (acquire(session_id, 3, &["taken"], 50), 503),
            (release(4), 404),
            (acquire(session_id, 4, &["own"], 0), 409),
            (release(1), 204),
            (release(1), 204),
            (acquire(session_id, 1, &["own", "both"], 0), 409),
            (keep_alive(Some(4)), 200),
            (release(2), 204),
            (acquire(session_id, 2, &["taken"], 0), 409),
            (Call::Close(session_id), 204),
            (Call::Close(session_id), 204),
            (acquire(session_id, 9, &["own"], 0), 410),
            (release(9), 410),
        ]
    };
    // One after the other, each in its own session, so that both find the same names free.
    let mut expected = Vec::new();
    for (call, status) in script(SessionId::new(Uuid::new_v4())) {
        let response = over_http(&cluster, &cluster.url(leader), &call).await;
        assert_eq!(response.status, status, "{call:?}: {response:?}");
        expected.push(response);
    }
    for ((call, _), expected) in script(SessionId::new(Uuid::new_v4())).into_iter().zip(expected) {
        let asked = format!("{call:?}");
        assert_eq!(over_pipe(&mut pipe, call).await, expected, "{asked}");
    }
    // A follower's `not-leader` errors must match too.
    let keep_alive = Call::KeepAlive(id(&holder), KeepAlive::default());
    let expected = over_http(&cluster, &cluster.url(follower), &keep_alive).await;
    assert_eq!((expected.status, &expected.leader["id"]), (421, &json!(leader + 1)));
    let mut pipe = RawPipe::open(&cluster.url(follower)).await;
    assert_eq!(over_pipe(&mut pipe, keep_alive).await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_can_arrive_out_of_order_and_closing_a_pipe_abandons_its_waits() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    session.granted(1, &["gate"], 0).await;
    let mut pipe = RawPipe::open(&cluster.url(0)).await;
    for waiting in 2..=3 {
        pipe.call(waiting, acquire(id(&session), waiting, &["gate"], 60_000)).await;
    }
    until_waiters(&cluster.api, "gate", 2).await;
    pipe.call(4, acquire(id(&session), 4, &["free"], 0)).await;
    let overtakes = pipe.next().await.expect("an answer");
    assert_eq!(overtakes.id, 4, "{overtakes:?}");
    assert!(overtakes.answer.is_ok(), "{overtakes:?}");
    session.release(1).await.expect(204);
    let next = pipe.next().await.expect("an answer");
    let Ok(Done::Granted(granted)) = next.answer else { panic!("{next:?}") };
    assert_eq!(next.id, 2);
    // The client disconnects with one grant received, and one acquire still waiting.
    drop(pipe);
    until_waiters(&cluster.api, "gate", 0).await;
    let lock = cluster.api.get("/v1/locks/gate").await.expect(200);
    assert_eq!(lock["holder"]["fencing_token"], granted.fencing_token.get(), "what was answered stays");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_frame_closes_only_its_own_pipe() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let mut good = RawPipe::open(&cluster.url(0)).await;
    let half = vec![4, 0, 0, 0, 1, 5];
    let broken: [(&str, Vec<u8>); 5] = [
        ("a length beyond the limit", (8_193_u32).to_le_bytes().to_vec()),
        ("the longest length", vec![0xff; 4]),
        ("HTTP", b"GET / HTTP/1.1\r\n\r\n".to_vec()),
        ("a frame without a request", vec![3, 0, 0, 0, 9, 9, 9]),
        ("half a frame and the end", half.clone()),
    ];
    for (what, bytes) in broken {
        let mut pipe = RawPipe::open(&cluster.url(0)).await;
        pipe.raw(&bytes).await.expect("it is sent");
        if bytes == half {
            pipe.writer.shutdown().await.expect("it is said");
        }
        assert!(pipe.next().await.is_none(), "{what} is not answered");
    }
    let still = good.ask(acquire(id(&session), 9, &["another"], 0)).await;
    assert!(still.is_ok(), "{still:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_right_upgrade_there_is_no_pipe() {
    let cluster = Cluster::start(1).await;
    let (status, answer) = cluster.api.raw(&cluster.url(0), "GET", "/v1/pipe").await;
    assert_eq!(status, 426, "{answer}");
    assert!(answer.contains("upgrade-required"), "{answer}");
    assert!(answer.contains("upgrade: lock-pipe/5"), "{answer}");
    let upgrade = "/v1/pipe HTTP/1.1\r\nconnection: upgrade\r\nupgrade: lock-pipe/4\r\nx: y\r\nx:";
    let (status, answer) = cluster.api.raw(&cluster.url(0), "GET", upgrade).await;
    assert_eq!(status, 426, "{answer}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pipe_at_its_acquire_limit_rejects_acquires_but_serves_keep_alives() {
    const CALLS_MAX: u64 = 4_096;
    let cluster = Cluster::start(1).await;
    let holder = cluster.session().await;
    holder.granted(1, &["gate"], 0).await;
    let mut pipe = RawPipe::open(&cluster.url(0)).await;
    let mut first = None;
    for session in 0..CALLS_MAX / 1_024 {
        let session_id = id(&cluster.session().await);
        first.get_or_insert(session_id);
        for acquire_id in 0..1_024 {
            let call = acquire(session_id, acquire_id, &["gate"], 60_000);
            pipe.call(1 + session * 1_024 + acquire_id, call).await;
        }
    }
    let too_many = acquire(id(&holder), 2, &["another"], 0);
    pipe.call(0, too_many.clone()).await;
    let refused = pipe.next().await.expect("an answer");
    let problem = refused.answer.expect_err("a refusal");
    assert_eq!(refused.id, 0);
    assert_eq!(problem.reason, Reason::Overloaded);
    // Calls that do not wait have a separate limit. Otherwise, a client with many waiting calls would lose
    // its sessions.
    let keep_alive = Call::KeepAlive(id(&holder), KeepAlive::default());
    pipe.call(0, keep_alive).await;
    let answered = pipe.next().await.expect("an answer");
    assert!(answered.answer.is_ok(), "{answered:?}");
    let counts = || async { (cluster.counts().await.2 == 4_096).then_some(()) };
    testkit::eventually(DEADLINE, "all of them wait", counts).await;
    // Expect two responses: one to the release, and one to the acquire that it cancels.
    pipe.call(0, Call::Release(first.expect("a session"), AcquireId::new(0))).await;
    for _ in 0..2 {
        pipe.next().await.expect("an answer");
    }
    pipe.call(0, too_many).await;
    let answered = pipe.next().await.expect("an answer");
    assert!(answered.answer.is_ok(), "{answered:?}");
}

/// Waits for a real deadline. `WriteDeadline` and `http::pipe::connection` test the rules with a paused
/// clock.
#[thorough::only]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_does_not_read_gets_backpressure_and_is_disconnected() {
    let cluster = Cluster::start(1).await;
    let url = cluster.url(0);
    let addr = url.strip_prefix("http://").expect("a plain URL");
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_recv_buffer_size(8 << 10).expect("a small window");
    let stream = socket.connect(addr.parse().expect("an address")).await;
    let mut pipe = RawPipe::on(stream.expect("the node listens"), addr).await;
    let pings = vec![0; 64 << 10];
    let mut bytes = 0_usize;
    // Only the time without progress counts. Without the node's deadline, the kernel closes the connection
    // after 30 s.
    while timeout(Duration::from_secs(25), pipe.raw(&pings)).await.expect("it hangs up").is_ok() {
        bytes += pings.len();
        assert!(bytes < 256 << 20, "a node takes in without end what it cannot answer");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_stops_tells_its_pipes_and_does_not_wait_for_them() {
    let mut cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    session.granted(1, &["gate"], 0).await;
    let mut waiting = RawPipe::open(&cluster.url(0)).await;
    let mut idle = RawPipe::open(&cluster.url(0)).await;
    waiting.call(1, acquire(id(&session), 2, &["gate"], 60_000)).await;
    until_waiters(&cluster.api, "gate", 1).await;
    let (code, metrics) = cluster.api.raw(&cluster.url(0), "GET", "/metrics").await;
    assert_eq!(code, 200, "{metrics}");
    assert!(metrics.contains("lock_pipes{"), "{metrics}");
    timeout(BEFORE_EXPIRY, cluster.stop(0)).await.expect("it stops");
    let told = waiting.next().await.expect("an answer");
    assert_eq!(told.answer.expect_err("no grant").reason, Reason::ShuttingDown);
    assert!(waiting.next().await.is_none());
    assert!(idle.next().await.is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_over_pipes_are_counted() {
    let cluster = Cluster::start(1).await;
    let session = cluster.session().await;
    let mut pipe = RawPipe::open(&cluster.url(0)).await;
    assert!(pipe.ask(acquire(id(&session), 1, &["gate"], 0)).await.is_ok());
    assert!(pipe.ask(acquire(id(&session), 2, &["gate"], 0)).await.is_err());
    let (_, metrics) = cluster.api.raw(&cluster.url(0), "GET", "/metrics").await;
    let counted = metrics.lines().any(|line| {
        line.starts_with("lock_pipe_call_duration_seconds_count{")
            && line.contains("call=\"acquire\"")
            && line.ends_with(" 2")
    });
    assert!(counted, "{metrics}");
}
