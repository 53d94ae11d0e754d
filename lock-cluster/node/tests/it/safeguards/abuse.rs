//! Hostile connections to both ports: garbage, partial messages, silence, thousands of connections, slow
//! senders. Each is rejected or times out, their number is limited, and the cluster keeps working meanwhile.
//!
//! A [`Fleet`] is a cluster of `lock-node` processes, which the tests address by zero-based index. Members
//! talk to each other on the *peer port*. A *pipe* is a client connection that was upgraded to the binary
//! protocol.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use lock_api::{PATH, PROTOCOL};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::timeout;

use super::Fleet;
use crate::cluster::BEFORE_EXPIRY;

/// The size of the first Noise handshake message.
const HANDSHAKE_BYTES: usize = 48;
/// More connections than a port keeps open.
fn flood_size() -> usize {
    if testkit::is_thorough() { 10_000 } else { 1_000 }
}

/// An open-file limit low enough to exhaust the connection slots. A port gets a quarter of it.
const LOW_FILE_LIMIT: u64 = 1_024;
/// How many connections the client port keeps open under that limit.
const CLIENT_SLOTS: usize = LOW_FILE_LIMIT as usize / 4;
/// How many connections the peer port keeps open.
const PEER_SLOTS: usize = 512;
/// An allowance for the files that a node has open besides the flooded port's connections.
const OTHER_FILES_MAX: usize = 200;
/// More connections than [`CLIENT_SLOTS`].
const TOO_MANY_CLIENTS: usize = 400;

impl Fleet {
    fn peer_addr(&self, at: usize) -> String {
        self.members[at].peer_addr.clone()
    }

    fn client_addr(&self, at: usize) -> String {
        self.members[at].client_addr.clone()
    }

    /// Counts a node's open file descriptors, which include its sockets.
    fn open_files(&self, at: usize) -> usize {
        let files = std::fs::read_dir(format!("/proc/{}/fd", self.pid(at)));
        files.expect("the node is running").count()
    }
}

/// Waits for the node to close the connection. Returns false on a timeout.
async fn is_disconnected(mut stream: TcpStream) -> bool {
    let mut received = Vec::new();
    timeout(BEFORE_EXPIRY, stream.read_to_end(&mut received)).await.is_ok()
}

/// A flood of idle connections. All tests share this process's open-file limit, so only one exists at a time.
struct Flood {
    _connections: Vec<TcpStream>,
    _guard: MutexGuard<'static, ()>,
}

/// Opens [`flood_size`] connections, or fewer if they would take over three quarters of the files that this
/// process may open.
async fn flood(addr: &str) -> Flood {
    static FLOOD_LOCK: Mutex<()> = Mutex::const_new(());
    let guard = FLOOD_LOCK.lock().await;
    service_kit::limits::raise_nofile();
    // `connections_max` is a quarter of the open-file limit.
    let count = flood_size().min(3 * service_kit::limits::connections_max());

    let mut connections = Vec::new();
    for _ in 0..count {
        match timeout(BEFORE_EXPIRY, TcpStream::connect(addr)).await {
            Ok(Ok(stream)) => connections.push(stream),
            failure => {
                println!("{} of {count} connections to {addr}: {failure:?}", connections.len());
                break;
            }
        }
    }
    assert!(connections.len() > 900, "{} connections are too few for a flood", connections.len());
    Flood { _connections: connections, _guard: guard }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_are_disconnected_from_the_peer_port() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let leader = fleet.leader().await;

    // Send nothing, HTTP, an invalid handshake, and garbage.
    for payload in [&b""[..], b"GET / HTTP/1.1\r\n\r\n", &[0xa5; HANDSHAKE_BYTES], &[0xff; 1_000]] {
        let mut stream = TcpStream::connect(fleet.peer_addr(leader)).await.expect("the node listens");
        stream.write_all(payload).await.expect("the write succeeds");
        assert!(is_disconnected(stream).await, "the connection stayed open after {payload:?}");
    }
    fleet.until_logged(&[leader], "does not know the cluster's secret").await;
    fleet.assert_grants().await;

    // Restart a member with the wrong secret. It keeps reconnecting.
    let follower = (leader + 1) % 3;
    fleet.kill(follower).await;
    fleet.set_env("LOCK_NODE_PEER_SECRET", "a guess of a stranger");
    fleet.start(follower, &[]);
    fleet.until_logged(&[follower], "it may have another secret").await;
    fleet.assert_grants().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_connection_flood_on_the_peer_port_keeps_no_member_out() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let mut fleet = Fleet::new();
    fleet.start_all().await;
    let leader = fleet.leader().await;

    let flood = flood(&fleet.peer_addr(leader)).await;
    fleet.assert_grants().await;

    // The member needs some time to accept and close the excess connections.
    let has_few_open_files = async || (fleet.open_files(leader) < PEER_SLOTS + OTHER_FILES_MAX).then_some(());
    testkit::eventually(
        BEFORE_EXPIRY,
        "the member closes most of the silent connections",
        has_few_open_files,
    )
    .await;

    // A follower that comes back gets a connection.
    let follower = (leader + 1) % 3;
    fleet.kill(follower).await;
    fleet.start(follower, &[]);
    fleet.until_ready(follower).await;
    fleet.kill((leader + 2) % 3).await;
    fleet.assert_grants().await;
    drop(flood);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn idle_connections_are_evicted_for_new_requests() {
    if cfg!(not(target_os = "linux")) {
        return testkit::skip_on_this_system("/proc");
    }
    let mut fleet = Fleet::new();
    fleet.open_files_max = Some(LOW_FILE_LIMIT);
    fleet.start_all().await;
    let leader = fleet.leader().await;

    let flood = flood(&fleet.client_addr(leader)).await;
    for _ in 0..3 {
        fleet.assert_grants().await;
    }

    // An evicted connection closes a moment after it has lost its slot. This wait is far shorter than the
    // idle timeout.
    let closed = timeout(Duration::from_secs(20), async {
        while fleet.open_files(leader) >= CLIENT_SLOTS + OTHER_FILES_MAX {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    assert!(closed.await.is_ok(), "{} files are still open", fleet.open_files(leader));
    drop(flood);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_pipes_are_evicted_for_new_requests() {
    let mut fleet = Fleet::new();
    fleet.open_files_max = Some(LOW_FILE_LIMIT);
    fleet.start_all().await;
    let leader = fleet.leader().await;

    let upgrade = format!(
        "GET {PATH} HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: {PROTOCOL}\r\n\r\n"
    );
    let mut pipes = Vec::new();
    for _ in 0..TOO_MANY_CLIENTS {
        let mut stream = TcpStream::connect(fleet.client_addr(leader)).await.expect("the node listens");
        stream.write_all(upgrade.as_bytes()).await.expect("the write succeeds");
        let mut status = [0; "HTTP/1.1 101".len()];
        let result = timeout(BEFORE_EXPIRY, stream.read_exact(&mut status)).await;
        result.expect("the node responds").expect("a complete HTTP status");
        assert_eq!(&status, b"HTTP/1.1 101", "{}", String::from_utf8_lossy(&status));
        pipes.push(stream);
    }
    fleet.assert_grants().await;

    // The oldest pipes have lost their slots.
    for pipe in pipes.into_iter().take(TOO_MANY_CLIENTS - CLIENT_SLOTS) {
        assert!(is_disconnected(pipe).await, "an evicted pipe is still open");
    }
}

/// Sends `prefix`, and then `byte` every 200 ms, until the server responds or disconnects (slowloris).
async fn trickle(addr: String, prefix: String, byte: &'static [u8]) {
    let Ok(mut stream) = TcpStream::connect(addr).await else {
        return;
    };
    if stream.write_all(prefix.as_bytes()).await.is_err() {
        return;
    }
    let (mut reader, mut writer) = stream.split();
    let mut response = [0; 256];
    let mut ticker = tokio::time::interval(Duration::from_millis(200));
    loop {
        tokio::select! {
            _ = ticker.tick() => if writer.write_all(byte).await.is_err() { return },
            _ = reader.read(&mut response) => return,
        }
    }
}

/// Slow, because it waits for the ten-second body timeout.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn requests_that_arrive_too_slowly_are_closed() {
    let mut fleet = Fleet::new();
    fleet.open_files_max = Some(LOW_FILE_LIMIT);
    fleet.start_all().await;
    let leader = fleet.leader().await;
    let addr = fleet.client_addr(leader);

    let unfinished_headers = format!("GET /v1/locks HTTP/1.1\r\nhost: {addr}\r\nx-slow: ");
    let headers_without_body = format!(
        "PUT /v1/sessions/{} HTTP/1.1\r\n\
         host: {addr}\r\n\
         content-type: application/json\r\n\
         content-length: 60000\r\n\
         \r\n",
        uuid::Uuid::new_v4()
    );

    let mut header_tasks: Vec<_> = (0..TOO_MANY_CLIENTS)
        .map(|_| tokio::spawn(trickle(addr.clone(), unfinished_headers.clone(), b"x")))
        .collect();
    let body_tasks: Vec<_> =
        (0..100).map(|_| tokio::spawn(trickle(addr.clone(), headers_without_body.clone(), b" "))).collect();
    for _ in 0..3 {
        fleet.assert_grants().await;
    }

    // There are more unfinished headers than slots, so the oldest are evicted. The bodies time out.
    let bodies_ended = async {
        for task in body_tasks {
            task.await.expect("no panic");
        }
    };
    timeout(BEFORE_EXPIRY, bodies_ended).await.expect("slow request bodies time out");

    let mut evicted = 0;
    for task in &mut header_tasks {
        let has_ended = timeout(Duration::ZERO, task).await.is_ok();
        if has_ended {
            evicted += 1;
        }
    }
    assert!(evicted >= 100, "only {evicted} of {TOO_MANY_CLIENTS} slow connections were evicted");
    header_tasks.iter().for_each(tokio::task::JoinHandle::abort);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_accepts_connections_and_never_responds_delays_no_other() {
    let mut fleet = Fleet::new();
    fleet.start_all().await;

    // Replace the third member with a listener that never responds.
    fleet.kill(2).await;
    let addr: SocketAddr = fleet.peer_addr(2).parse().expect("an address");
    let silent_listener = TcpListener::bind((Ipv4Addr::LOCALHOST, addr.port())).await.expect("a port");
    let accept_task = tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((stream, _)) = silent_listener.accept().await {
            connections.push(stream);
        }
    });
    fleet.assert_grants().await;

    // An election needs the votes of both others.
    let leader = fleet.leader().await;
    fleet.kill(leader).await;
    fleet.start(leader, &[]);
    fleet.assert_grants().await;
    accept_task.abort();
}
