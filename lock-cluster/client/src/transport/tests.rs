//! Tests the transport against distant, slow and frozen members. The members are fakes, and tokio's clock is
//! paused.

use std::assert_matches;
use std::future::pending;

use lock_api::frame::{FrameReader, decode, put};
use lock_api::{Granted, Opened, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Request};
use lock_core::{FencingToken, SessionId, TtlMs};
use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex, split};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::{LockClient, rules, session};

const SECOND: Duration = Duration::from_secs(1);
const LONG_TIMEOUT: Duration = Duration::from_secs(300);
const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));
const NODES: [&str; 2] = ["http://127.0.0.1:1", "http://127.0.0.1:2"];

/// The calls that a fake leader has received, in order.
type CallLog = Arc<Mutex<Vec<ReceivedCall>>>;

struct ReceivedCall {
    call: Call,
    /// The arrival time, by `clock::now`.
    arrived_at: Duration,
}

/// How long a fake leader takes to accept the connection, and to respond to each call.
struct Delays {
    connect: Duration,
    response: Duration,
}

/// Returns a transport to a fake leader, over an in-memory connection.
fn fake_leader(delays: Delays) -> (Transport, CallLog) {
    let transport = Transport::new(&ClientConfig::new([NODES[0]])).unwrap();
    let (client_io, leader_io) = duplex(1 << 10);
    let received = CallLog::default();
    tokio::spawn(serve_calls(leader_io, delays.response, received.clone()));

    let liveness = LivenessCheck { interval: SECOND, unresponsive: Arc::default() };
    let opening = async move {
        sleep(delays.connect).await;
        Ok(Ok(Pipe::new(client_io, liveness, async || None)))
    };
    transport.pipes.lock().unwrap().insert(NODES[0].into(), Arc::new(LazyPipe::open(opening, None)));
    (transport, received)
}

/// Acts as a leader: records each call, and responds with success after `delay`.
async fn serve_calls(connection: DuplexStream, delay: Duration, received: CallLog) {
    let (reader, mut writer) = split(connection);
    let mut reader = FrameReader::new(reader);
    while let Ok(Some(frame)) = reader.next(REQUEST_BYTES_MAX).await {
        // Skip pings, which are empty frames.
        let Ok(Request { id, call }) = decode(&frame) else { continue };
        received.lock().unwrap().push(ReceivedCall { call: call.clone(), arrived_at: clock::now() });
        sleep(delay).await;

        let result = Ok(match call {
            Call::Open(_, open) => CallResponse::Opened(Opened { ttl_ms: open.ttl_ms, created: true }),
            Call::Acquire(_, lock_api::Acquire { acquire_id, names, .. }) => {
                CallResponse::Granted(Granted { acquire_id, names, fencing_token: FencingToken::new(1) })
            }
            Call::Release(..) => CallResponse::Released,
            // The client accepts any successful response to a keep-alive.
            Call::Close(_) | Call::KeepAlive(..) => CallResponse::Closed,
        });
        let mut buffer = bytes::BytesMut::new();
        put(&mut buffer, &lock_api::Response { id, result }, RESPONSE_BYTES_MAX).unwrap();
        writer.write_all(&buffer).await.unwrap();
    }
}

fn client(transport: Transport) -> LockClient {
    LockClient::with_transport(transport, &ClientConfig { ttl: LONG_TIMEOUT, ..ClientConfig::default() })
        .unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_late_response_reports_when_its_request_was_sent() {
    let (transport, received) = fake_leader(Delays { connect: Duration::ZERO, response: 4 * SECOND });
    let outcome = transport.call(Instant::now() + 9 * SECOND, || (CALL, SECOND)).await.unwrap();

    let received = received.lock().unwrap();
    assert_eq!(received.len(), 1, "a slow leader gets the call once");
    assert!(outcome.sent_at <= received[0].arrived_at);
}

/// The cluster counts from the arrival of a keep-alive, so the client must not count from any later moment.
#[tokio::test(start_paused = true)]
async fn the_ttl_counts_from_sending_the_keep_alive_not_from_its_response() {
    let (transport, received) = fake_leader(Delays { connect: Duration::ZERO, response: SECOND / 10 });
    // Backdate the session by a third of its TTL, so that its first keep-alive is due now.
    let opened_at = clock::now().saturating_sub(20 * SECOND);
    let id = SessionId::new(uuid::Uuid::nil());
    let opened = rules::Session::new(id, TtlMs::new(60_000).unwrap(), opened_at);
    let initial_deadline = opened.lost_at();

    // Run the keep-alive task until it has moved the deadline.
    let shared_session = Arc::new(session::SharedSession::new(opened));
    tokio::spawn(session::run(
        shared_session.clone(),
        Default::default(),
        Arc::new(transport),
        CancellationToken::new(),
    ));
    while shared_session.read(rules::Session::lost_at) == initial_deadline {
        sleep(SECOND).await;
    }

    assert!(!shared_session.is_lost());
    let arrived_at = received.lock().unwrap()[0].arrived_at;
    let safe_ttl = initial_deadline - opened_at;
    assert!(shared_session.read(rules::Session::lost_at) <= arrived_at + safe_ttl);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_leader_costs_the_hedging_delay_only_once() {
    let transport = Transport::new(&ClientConfig::new(NODES)).unwrap();
    transport.nodes.send_if_modified(|nodes| nodes.learn(&NODES[0].into(), &Ok(())));

    // The known leader never replies. The other member is elected after 2.5 seconds.
    let elected_at = Instant::now() + 5 * SECOND / 2;
    let reply = async |node: NodeUrl| {
        if *node == *NODES[0] {
            pending::<()>().await;
        }
        Ok(if Instant::now() < elected_at { Err(Reason::NoLeader.into()) } else { Ok(()) })
    };

    // The deadline is 3 seconds away, so the call fails if it waits out the hedging delay twice.
    let hedge_after = 2 * SECOND;
    let deadline = elected_at + SECOND / 2;
    let FinalReply { response, in_doubt } =
        transport.call_with_failover(deadline, |node| (reply(node), hedge_after)).await.unwrap();
    assert_eq!(response, Ok(()));
    assert!(in_doubt, "the frozen leader may have received the request");
}

#[tokio::test(start_paused = true)]
async fn a_slow_connection_delays_calls_only_briefly_and_is_used_when_it_is_open() {
    let (transport, _) = fake_leader(Delays { connect: 4 * SECOND, response: Duration::ZERO });
    let started_at = Instant::now();
    for _ in 0..3 {
        assert!(transport.send(NODES[0].into(), CALL).await.is_err());
    }
    assert!(started_at.elapsed() < SECOND);

    transport.call(started_at + 5 * SECOND, || (CALL, SECOND)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_late_rejection_is_reported_to_the_next_request() {
    let rejecting = async || {
        sleep(2 * SECOND).await;
        Ok(Err(Reason::Unauthorized.into()))
    };
    let first = LazyPipe::open(rejecting(), None);
    sleep(3 * SECOND).await;
    assert!(first.has_failed());

    let second = LazyPipe::open(rejecting(), Some(&first));
    assert_eq!(second.pipe().await.unwrap().unwrap_err().reason, Reason::Unauthorized);
}

#[tokio::test(start_paused = true)]
async fn a_session_that_opens_too_late_for_its_callers_serves_the_next_one() {
    let (transport, received) = fake_leader(Delays { connect: Duration::ZERO, response: 5 * SECOND });
    let client = client(transport);

    // Two checks time out while the session is opening. The third uses that same session.
    for _ in 0..2 {
        client.check(SECOND).await.unwrap_err();
    }
    client.check(LONG_TIMEOUT).await.unwrap();

    let calls: Vec<_> = received.lock().unwrap().iter().map(|entry| entry.call.clone()).collect();
    assert_matches!(calls[..], [Call::Open(..), Call::Release(..)], "{calls:?}");
    // Compare whole seconds: a response that arrives during a backoff is read only afterwards.
    assert_eq!(client.response_time().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn only_a_response_that_takes_half_the_ttl_leads_to_advice() {
    let (transport, _) = fake_leader(Delays { connect: Duration::ZERO, response: SECOND });
    assert_eq!(transport.slowness_advice(SECOND), None, "nothing was measured yet");

    let open = lock_api::OpenSession {
        ttl_ms: TtlMs::new(2_000).unwrap(),
        label: Default::default(),
        token_floor: None,
    };
    transport
        .send(NODES[0].into(), Call::Open(SessionId::new(uuid::Uuid::nil()), open))
        .await
        .unwrap()
        .unwrap();
    assert!(transport.slowness_advice(2 * SECOND).is_some());
    assert_eq!(transport.slowness_advice(3 * SECOND), None);
}

#[tokio::test(start_paused = true)]
async fn an_acquire_with_zero_wait_succeeds_on_a_distant_cluster() {
    let (transport, _) = fake_leader(Delays { connect: 3 * SECOND / 2, response: 3 * SECOND / 2 });
    drop(client(transport).acquire(&["gate".to_owned()], Duration::ZERO).await.unwrap());
}
