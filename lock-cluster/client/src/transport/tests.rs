//! Tests the transport against distant, slow and frozen members. The members are fakes, and tokio's clock is
//! paused.

use std::future::pending;

use lock_api::frame::{FrameReader, decode, put};
use lock_api::{Granted, Opened, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, Request};
use lock_core::{FencingToken, SessionId, TtlMs};
use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex, split};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::{LockClient, rules, session};

const SECOND: Duration = Duration::from_secs(1);
const LONG: Duration = Duration::from_secs(300);
const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));
const NODES: [&str; 2] = ["http://127.0.0.1:1", "http://127.0.0.1:2"];

/// The calls that a member received, each with its arrival time by `clock::now`.
type Received = Arc<Mutex<Vec<(Call, Duration)>>>;

/// Returns a transport to a fake leader with the given connection and response delays.
fn far_leader(connect: Duration, answer: Duration) -> (Transport, Received) {
    let transport = Transport::new(&ClientConfig::new([NODES[0]])).unwrap();
    let ((near, far), received) = (duplex(1 << 10), Received::default());
    tokio::spawn(lead(far, answer, received.clone()));
    let liveness = LivenessCheck { check_every: SECOND, unresponsive: Arc::default() };
    let opening = async move {
        sleep(connect).await;
        Ok(Ok(Pipe::new(near, liveness, async || None)))
    };
    transport.pipes.lock().unwrap().insert(NODES[0].into(), Arc::new(LazyPipe::open(opening, None)));
    (transport, received)
}

async fn lead(connection: DuplexStream, delay: Duration, received: Received) {
    let (reader, mut writer) = split(connection);
    let mut reader = FrameReader::new(reader);
    while let Ok(Some(frame)) = reader.next(REQUEST_BYTES_MAX).await {
        let Ok(Request { id, call }) = decode(&frame) else { continue };
        received.lock().unwrap().push((call.clone(), clock::now()));
        sleep(delay).await;
        let answer = Ok(match call {
            Call::Open(_, open) => Done::Opened(Opened { ttl_ms: open.ttl_ms, created: true }),
            Call::Acquire(_, lock_api::Acquire { acquire_id, names, .. }) => {
                Done::Granted(Granted { acquire_id, names, fencing_token: FencingToken::new(1) })
            }
            Call::Release(..) => Done::Released,
            _ => Done::Closed,
        });
        let mut out = bytes::BytesMut::new();
        put(&mut out, &lock_api::Response { id, answer }, RESPONSE_BYTES_MAX).unwrap();
        writer.write_all(&out).await.unwrap();
    }
}

fn client(transport: Transport) -> LockClient {
    LockClient::with_transport(transport, &ClientConfig { ttl: LONG, ..ClientConfig::default() }).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_late_response_reports_when_its_request_was_sent() {
    let (transport, received) = far_leader(Duration::ZERO, 4 * SECOND);
    let answered = transport.call(Instant::now() + 9 * SECOND, || (CALL, SECOND)).await.unwrap();
    let received = received.lock().unwrap();
    assert_eq!(received.len(), 1, "a slow leader gets the call once");
    assert!(answered.sent_at <= received[0].1);
}

/// The cluster counts from the arrival of a keep-alive, so the client must not count from any later moment.
#[tokio::test(start_paused = true)]
async fn the_ttl_counts_from_sending_the_keep_alive_not_from_its_response() {
    let (transport, received) = far_leader(Duration::ZERO, SECOND / 10);
    // The first keep-alive is due after a third of the time to live.
    let opened_at = clock::now().saturating_sub(20 * SECOND);
    let id = SessionId::new(uuid::Uuid::nil());
    let opened = rules::Session::new(id, TtlMs::new(60_000).unwrap(), opened_at);
    let first_end = opened.lost_at();
    let kept = Arc::new(session::SharedSession::new(opened));
    tokio::spawn(session::run(
        kept.clone(),
        Default::default(),
        Arc::new(transport),
        CancellationToken::new(),
    ));
    while kept.read(rules::Session::lost_at) == first_end {
        sleep(SECOND).await;
    }

    assert!(!kept.is_lost());
    let arrived_at = received.lock().unwrap()[0].1;
    let safe_ttl = first_end - opened_at;
    assert!(kept.read(rules::Session::lost_at) <= arrived_at + safe_ttl);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_leader_costs_the_hedging_delay_only_once() {
    let transport = Transport::new(&ClientConfig::new(NODES)).unwrap();
    transport.nodes.send_if_modified(|nodes| nodes.learn(&NODES[0].into(), &Ok(())));
    let elected_at = Instant::now() + 5 * SECOND / 2;
    let reply = async |node: NodeUrl| {
        if *node == *NODES[0] {
            pending::<()>().await;
        }
        Ok(if Instant::now() < elected_at { Err(Reason::NoLeader.into()) } else { Ok(()) })
    };
    let answered = transport.ask_nodes(elected_at + SECOND / 2, |node| (reply(node), 2 * SECOND)).await;
    assert_eq!(answered, Ok((Ok(()), true)));
}

#[tokio::test(start_paused = true)]
async fn a_slow_connection_delays_calls_only_briefly_and_is_used_when_it_is_open() {
    let (transport, _) = far_leader(4 * SECOND, Duration::ZERO);
    let begun = Instant::now();
    for _ in 0..3 {
        assert!(transport.send(NODES[0].into(), CALL).await.is_err());
    }
    assert!(begun.elapsed() < SECOND);
    transport.call(begun + 5 * SECOND, || (CALL, SECOND)).await.unwrap();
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
    let (transport, received) = far_leader(Duration::ZERO, 5 * SECOND);
    let client = client(transport);
    for _ in 0..2 {
        client.check(SECOND).await.unwrap_err();
    }
    client.check(LONG).await.unwrap();
    assert!(matches!(received.lock().unwrap()[..], [(Call::Open(..), _), (Call::Release(..), _)]));
    // Compare whole seconds: a response that arrives during a backoff is read only afterwards.
    assert_eq!(client.answer_time().as_secs(), 5);
}

#[tokio::test(start_paused = true)]
async fn an_acquire_with_zero_wait_succeeds_on_a_distant_cluster() {
    let (transport, _) = far_leader(3 * SECOND / 2, 3 * SECOND / 2);
    drop(client(transport).acquire(&["gate".to_owned()], Duration::ZERO).await.unwrap());
}
