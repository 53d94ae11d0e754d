//! A TCP relay that adds latency between members.
//!
//! Bytes arrive half a round trip after they were sent, in both directions. The relay continues to read while
//! earlier bytes wait, so the delay does not limit the throughput. It loses and reorders nothing.
//!
//! The relay uses threads, because tokio's timers would add about a millisecond in each direction, and busy
//! clients would delay its tasks.

use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

const CHUNK_BYTES: usize = 64 * 1024;
/// Far more than a member sends in half a round trip. The queue fills only if the receiver stops reading.
const CHUNKS_MAX: usize = 16 * 1024;

/// Starts a relay to a port of this machine, and returns the relay's port. It runs until the program ends.
pub(crate) fn start(member_port: u16, round_trip: Duration) -> io::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = listener.local_addr()?.port();
    thread::spawn(move || {
        for caller in listener.incoming().flatten() {
            // An error is normal while the member is down. The caller then sees a closed connection.
            thread::spawn(move || relay_connection(&caller, member_port, round_trip));
        }
    });
    Ok(port)
}

/// Connects to the member, and forwards both directions until they have ended.
fn relay_connection(caller: &TcpStream, member_port: u16, round_trip: Duration) -> io::Result<()> {
    // Simulate the TCP handshake, which takes one round trip.
    thread::sleep(round_trip);
    let member = TcpStream::connect((Ipv4Addr::LOCALHOST, member_port))?;
    caller.set_nodelay(true)?;
    member.set_nodelay(true)?;

    thread::scope(|scope| {
        scope.spawn(|| forward(caller, &member, round_trip / 2));
        forward(&member, caller, round_trip / 2);
    });
    Ok(())
}

/// Copies one direction. An empty chunk stands for the end of the stream, which is delayed, too.
fn forward(mut from: &TcpStream, mut to: &TcpStream, delay: Duration) {
    let (chunk_tx, chunk_rx) = mpsc::sync_channel(CHUNKS_MAX);
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            loop {
                // A read error counts as the end of the stream.
                let len = from.read(&mut buffer).unwrap_or(0);
                let due = Instant::now() + delay;
                let writer_has_stopped = chunk_tx.send((due, buffer[..len].to_vec())).is_err();
                if writer_has_stopped || len == 0 {
                    break;
                }
            }
        });

        for (due, chunk) in chunk_rx {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_takes_one_round_trip_and_a_new_connection_one_more() {
        let round_trip = Duration::from_millis(20);
        let echo = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = start(echo.local_addr().unwrap().port(), round_trip).unwrap();
        thread::spawn(move || {
            let (stream, _) = echo.accept().unwrap();
            io::copy(&mut &stream, &mut &stream)
        });

        let mut started_at = Instant::now();
        let mut caller = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        caller.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        let mut response = [0; 4];
        // The first exchange also pays for the handshake.
        for latency_min in [2 * round_trip, round_trip] {
            caller.write_all(b"vote").unwrap();
            caller.read_exact(&mut response).unwrap();
            assert_eq!(&response, b"vote");
            assert!(started_at.elapsed() >= latency_min);
            started_at = Instant::now();
        }

        caller.shutdown(Shutdown::Write).unwrap();
        assert_eq!(caller.read(&mut response).unwrap(), 0, "the end of the stream is forwarded");
    }
}
