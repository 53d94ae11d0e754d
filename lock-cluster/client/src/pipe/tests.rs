//! Tests a pipe against a slow or silent member, in virtual time.

use lock_api::{Done, Reason, WRITE_DEADLINE};
use lock_core::SessionId;
use tokio::io::{AsyncReadExt as _, DuplexStream, duplex};
use tokio::time::timeout;

use super::*;

const CALL: Call = Call::Close(SessionId::new(uuid::Uuid::nil()));

const CHECK_EVERY: Duration = Duration::from_secs(1);

fn liveness() -> LivenessCheck {
    LivenessCheck { check_every: CHECK_EVERY, unresponsive: Arc::default() }
}

fn pipe() -> (Pipe, FrameReader<DuplexStream>, Arc<Notify>) {
    let (near, far) = duplex(1 << 10);
    let liveness = liveness();
    (Pipe::new(near, liveness.clone(), async || None), FrameReader::new(far), liveness.unresponsive)
}

async fn expect_call(node: &mut FrameReader<impl AsyncRead + Unpin>) {
    let frame = node.expect(REQUEST_BYTES_MAX).await.unwrap();
    assert_eq!(decode::<Request>(&frame).unwrap(), Request { id: 1, call: CALL });
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_is_reported_soon_and_its_connection_is_closed_later() {
    let (pipe, mut node, unresponsive) = pipe();
    let begun = Instant::now();
    let listening = async {
        expect_call(&mut node).await;
        assert!(node.expect(REQUEST_BYTES_MAX).await.unwrap().is_empty());
        assert_eq!(begun.elapsed(), CHECK_EVERY);
        unresponsive.notified().await;
        assert_eq!(begun.elapsed(), 2 * CHECK_EVERY);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        answer = pipe.call(CALL) => assert_eq!(answer, None),
        () = listening => unreachable!(),
    }
    assert_eq!(begun.elapsed(), UNRESPONSIVE_TIMEOUT);
    assert!(!pipe.is_open());
    assert_eq!(pipe.call(CALL).await, None);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_reads_one_byte_per_second_hits_the_write_deadline() {
    let (near, mut far) = duplex(1);
    let pipe = Pipe::new(near, liveness(), async || None);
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
async fn idle_time_does_not_count_as_unresponsiveness() {
    let (pipe, mut node, _) = pipe();
    sleep(SILENCE_MAX / 4).await;
    let listening = async {
        expect_call(&mut node).await;
        sleep(UNRESPONSIVE_TIMEOUT - CHECK_EVERY - Duration::from_millis(1)).await;
    };
    tokio::select! {
        answer = pipe.call(CALL) => panic!("{answer:?}"),
        () = listening => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_closed_connection_leaves_the_outcome_unknown() {
    let (pipe, node, _) = pipe();
    drop(node);
    assert_eq!(pipe.call(CALL).await, None);
}

/// Returns a pipe whose reconnect takes `opening`, and the member's ends of both connections.
fn pipe_with_successor(opening: Duration) -> (Pipe, DuplexStream, DuplexStream) {
    let ((near, first), (successor, second)) = (duplex(1 << 10), duplex(1 << 10));
    let successor = Arc::new(std::sync::Mutex::new(Some(successor)));
    let reconnect = move || {
        let successor = successor.clone();
        async move {
            sleep(opening).await;
            successor.lock().unwrap().take()
        }
    };
    (Pipe::new(near, liveness(), reconnect), first, second)
}

#[tokio::test(start_paused = true)]
async fn a_silent_connection_is_replaced_but_kept_open_and_a_resent_call_only_reports_success() {
    for (answer, passed_on) in [(Ok(Done::Closed), true), (Err(Reason::Overloaded.into()), false)] {
        let (pipe, mut first, mut second) = pipe_with_successor(Duration::ZERO);
        let begun = Instant::now();
        let answering = async {
            expect_call(&mut FrameReader::new(&mut second)).await;
            let mut out = BytesMut::new();
            put(&mut out, &Response { id: 1, answer: answer.clone() }, RESPONSE_BYTES_MAX).unwrap();
            second.write_all(&out).await.unwrap();
        };
        let (answered, ()) = tokio::join!(pipe.call(CALL), answering);
        assert_eq!(answered, passed_on.then_some(answer));
        assert_eq!(begun.elapsed(), 2 * CHECK_EVERY);
        first.read_to_end(&mut Vec::new()).await.unwrap();
        assert_eq!(begun.elapsed(), 2 * CHECK_EVERY + UNRESPONSIVE_TIMEOUT);
        assert!(pipe.is_open());
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_only_far_away_gets_no_call_twice() {
    let round_trip = 2 * CHECK_EVERY;
    let (pipe, mut first, mut second) = pipe_with_successor(2 * round_trip);
    let returning_empty_frames = async {
        loop {
            sleep(CHECK_EVERY + round_trip).await;
            first.write_all(&[0; 4]).await.unwrap();
        }
    };
    tokio::select! {
        answer = pipe.call(CALL) => panic!("{answer:?}"),
        byte = second.read_u8() => panic!("the second connection was used: {byte:?}"),
        _ = timeout(3 * UNRESPONSIVE_TIMEOUT, returning_empty_frames) => {}
    }
}
