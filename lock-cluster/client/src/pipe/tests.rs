//! Tests a pipe (a multiplexed connection) against a slow or silent member, in virtual time.

use lock_api::{CallResponse, Reason, WRITE_DEADLINE};
use lock_core::SessionId;
use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
use tokio::time::timeout;

use super::*;

/// An arbitrary call: the pipe does not look at its content.
const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const BUFFER_BYTES: usize = 1 << 10;
/// A ping or its echo: a length prefix of zero.
const EMPTY_FRAME: [u8; 4] = [0; 4];

fn liveness() -> LivenessCheck {
    LivenessCheck { interval: CHECK_INTERVAL, unresponsive: Arc::default() }
}

/// A pipe that cannot reconnect.
struct Fixture {
    pipe: Pipe,
    /// The member's end of the connection.
    member: FrameReader<DuplexStream>,
    unresponsive: Arc<Notify>,
}

fn connect() -> Fixture {
    let (client_io, member_io) = duplex(BUFFER_BYTES);
    let liveness = liveness();
    Fixture {
        pipe: Pipe::new(client_io, liveness.clone(), async || None),
        member: FrameReader::new(member_io),
        unresponsive: liveness.unresponsive,
    }
}

/// Asserts that the next frame is [`CALL`], as the pipe's first request.
async fn expect_call(member: &mut FrameReader<impl AsyncRead + Unpin>) {
    let frame = member.expect(REQUEST_BYTES_MAX).await.unwrap();
    assert_eq!(decode::<Request>(&frame).unwrap(), Request { id: 1, call: CALL });
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_is_reported_soon_and_its_connection_is_closed_later() {
    let Fixture { pipe, mut member, unresponsive } = connect();
    let started_at = Instant::now();
    let silent_member = async {
        expect_call(&mut member).await;

        // The first check sends a ping, and the second reports the member.
        assert!(member.expect(REQUEST_BYTES_MAX).await.unwrap().is_empty());
        assert_eq!(started_at.elapsed(), CHECK_INTERVAL);
        unresponsive.notified().await;
        assert_eq!(started_at.elapsed(), 2 * CHECK_INTERVAL);
        std::future::pending::<()>().await;
    };

    tokio::select! {
        response = pipe.call(CALL) => assert_eq!(response, None),
        () = silent_member => unreachable!(),
    }

    assert_eq!(started_at.elapsed(), UNRESPONSIVE_TIMEOUT);
    assert!(!pipe.is_open());
    assert_eq!(pipe.call(CALL).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_reads_one_byte_per_second_hits_the_write_deadline() {
    let (client_io, mut member_io) = duplex(1);
    let pipe = Pipe::new(client_io, liveness(), async || None);
    let slow_member = async {
        while member_io.read_u8().await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
        std::future::pending::<()>().await;
    };

    tokio::select! {
        response = timeout(WRITE_DEADLINE + Duration::from_millis(1), pipe.call(CALL)) => {
            assert_eq!(response, Ok(None));
        }
        () = slow_member => unreachable!(),
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_client_sends_something_before_the_node_closes_the_connection() {
    let Fixture { pipe: _pipe, mut member, .. } = connect();
    let frame = timeout(SILENCE_MAX / 2, member.expect(REQUEST_BYTES_MAX)).await;
    assert!(frame.expect("in time").unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn idle_time_does_not_count_as_unresponsiveness() {
    let Fixture { pipe, mut member, .. } = connect();
    // Stay idle for longer than `UNRESPONSIVE_TIMEOUT`. The call must still get its full time afterwards.
    sleep(SILENCE_MAX / 4).await;
    let silent_member = async {
        expect_call(&mut member).await;
        sleep(UNRESPONSIVE_TIMEOUT - CHECK_INTERVAL - Duration::from_millis(1)).await;
    };

    tokio::select! {
        response = pipe.call(CALL) => panic!("the call ended early: {response:?}"),
        () = silent_member => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_leaves_the_outcome_unknown() {
    let Fixture { pipe, member, .. } = connect();
    drop(member);
    assert_eq!(pipe.call(CALL).await, None);
}

/// Returns a pipe whose reconnect takes `reconnect_time`, and the member's ends of both connections.
fn pipe_with_successor(reconnect_time: Duration) -> (Pipe, DuplexStream, DuplexStream) {
    let (client_io, old_connection) = duplex(BUFFER_BYTES);
    let (successor, new_connection) = duplex(BUFFER_BYTES);
    let successor = Arc::new(std::sync::Mutex::new(Some(successor)));
    let reconnect = move || {
        let successor = successor.clone();
        async move {
            sleep(reconnect_time).await;
            successor.lock().unwrap().take()
        }
    };
    (Pipe::new(client_io, liveness(), reconnect), old_connection, new_connection)
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_replaced_but_kept_open_and_a_resent_call_only_reports_success() {
    // (the member's response to the resent call, what the caller gets)
    let cases =
        [(Ok(CallResponse::Closed), Some(Ok(CallResponse::Closed))), (Err(Reason::Overloaded.into()), None)];
    for (response, expected) in cases {
        let (pipe, mut old_connection, mut new_connection) = pipe_with_successor(Duration::ZERO);
        let started_at = Instant::now();
        let respond = async {
            expect_call(&mut FrameReader::new(&mut new_connection)).await;
            let mut frame = BytesMut::new();
            put(&mut frame, &Response { id: 1, result: response.clone() }, RESPONSE_BYTES_MAX).unwrap();
            new_connection.write_all(&frame).await.unwrap();
        };

        let (result, ()) = tokio::join!(pipe.call(CALL), respond);
        assert_eq!(result, expected);
        assert_eq!(started_at.elapsed(), 2 * CHECK_INTERVAL);

        // This read ends when the pipe closes the silent connection.
        old_connection.read_to_end(&mut Vec::new()).await.unwrap();
        assert_eq!(started_at.elapsed(), 2 * CHECK_INTERVAL + UNRESPONSIVE_TIMEOUT);
        assert!(pipe.is_open());
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_only_far_away_gets_no_call_twice() {
    let round_trip = 2 * CHECK_INTERVAL;
    let (pipe, mut old_connection, mut new_connection) = pipe_with_successor(2 * round_trip);

    // Each echo arrives after a reconnect has started, but before it can finish.
    let echo_pings = async {
        loop {
            sleep(CHECK_INTERVAL + round_trip).await;
            old_connection.write_all(&EMPTY_FRAME).await.unwrap();
        }
    };

    tokio::select! {
        response = pipe.call(CALL) => panic!("the call ended early: {response:?}"),
        byte = new_connection.read_u8() => panic!("the second connection was used: {byte:?}"),
        _ = timeout(3 * UNRESPONSIVE_TIMEOUT, echo_pings) => {}
    }
}
