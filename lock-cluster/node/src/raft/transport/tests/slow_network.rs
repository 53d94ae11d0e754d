//! Slow connections: a handshake that takes longer than a heartbeat, and a slow snapshot transfer.

use std::time::Duration;

use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use super::{accept, identity, network, pair, request};
use crate::raft::leadership::HEARTBEAT;
use crate::raft::transport::channel::Channel;
use crate::raft::transport::limits::STALL_DEADLINE;
use crate::raft::transport::messages::{AppendResponse, CHUNK_BYTES, SnapshotResult};
use crate::raft::transport::snapshot_transfer::{receive_state, send_state, with_pings};
use crate::raft::types::{PeerNode, Vote};

/// The handshake delay: longer than a heartbeat interval, but below the connect timeout.
const HANDSHAKE_DELAY: Duration = HEARTBEAT.saturating_mul(3);

/// openraft may drop a stream at any time.
#[tokio::test]
async fn a_handshake_continues_when_its_heartbeat_is_dropped() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = PeerNode { peer_addr: listener.local_addr().unwrap().to_string(), ..PeerNode::default() };
    let dirs = [1, 2].map(|_| tempfile::tempdir().unwrap());
    let second = identity(dirs[1].path(), 2);
    let follower = tokio::spawn(async move {
        loop {
            // This fails if the initiator gave up and closed the connection.
            let Ok(mut channel) = accept(&listener, &second, HANDSHAKE_DELAY).await else { continue };
            while let Ok(Some(_)) = channel.receiver.next().await {
                _ = channel.sender.send(&AppendResponse::new(Ok(None))).await;
            }
        }
    });

    // Drop each heartbeat after one interval. One can succeed only if the handshake outlives its caller.
    let mut link = network(dirs[0].path()).new_client(2, &node).await;
    let mut dropped_heartbeats = 0;
    let heartbeats = async {
        loop {
            let heartbeat = link.append_entries(request(0), RPCOption::new(HEARTBEAT));
            if let Ok(Ok(_response)) = timeout(HEARTBEAT, heartbeat).await {
                return;
            }
            dropped_heartbeats += 1;
        }
    };

    let reply = timeout(testkit::DEADLINE, heartbeats).await;
    reply.expect("a heartbeat gets a response");
    assert!(dropped_heartbeats > 0, "the connection was too fast to drop a heartbeat");
    follower.abort();
}

/// The buffer size of the in-memory connection. One chunk takes many writes.
const SOCKET_BYTES: usize = 1 << 10;
/// A snapshot of three full chunks and a partial one.
const STATE: &[u8] = &[7; 3 * CHUNK_BYTES + 1];

#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_chunk_does_not_time_out_while_bytes_arrive() {
    for (pause, should_arrive) in [(STALL_DEADLINE / 2, true), (STALL_DEADLINE * 3, false)] {
        let (mut near, mut far) = pair(SOCKET_BYTES).await;
        near.sender.put_raw(&STATE[..CHUNK_BYTES]).unwrap();
        let slow_sender = async {
            loop {
                near.sender.write_some().await.unwrap();
                sleep(pause).await;
            }
        };

        tokio::select! {
            state = receive_state(&mut far.receiver, CHUNK_BYTES as u64, STALL_DEADLINE) => {
                assert_eq!(state.is_ok(), should_arrive);
            }
            () = slow_sender => {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_does_not_time_out_while_the_receiver_pings() {
    for sends_pings in [true, false] {
        let (near, Channel { mut sender, mut receiver }) = pair(SOCKET_BYTES).await;
        let install = async {
            // First the sender cannot write, and then it waits for the response.
            sleep(3 * STALL_DEADLINE).await;
            let state = receive_state(&mut receiver, STATE.len() as u64, STALL_DEADLINE).await?;
            assert!(state == STATE);
            sleep(3 * STALL_DEADLINE).await;
            Ok(SnapshotResult::Done(Vote::new_committed(1, 1)))
        };
        let follower = async {
            let response = if sends_pings { with_pings(&mut sender, install).await } else { install.await };
            sender.send(&response?).await
        };

        let (sent, _) = tokio::join!(send_state(near, STATE, STALL_DEADLINE), follower);
        assert_eq!(matches!(sent, Ok(SnapshotResult::Done(_))), sends_pings);
    }
}
