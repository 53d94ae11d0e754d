//! Slow connections: a handshake that takes longer than a heartbeat, and a snapshot that takes long.

use std::time::Duration;

use bytes::Bytes;
use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use openraft::raft::StreamAppendResult;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

use super::super::timers::HEARTBEAT;
use super::channel::Channel;
use super::messages::{C, CHUNK_BYTES, SnapshotAnswer, SnapshotHeader};
use super::pace::STALL_DEADLINE;
use super::server::{receive_state, with_signs_of_life};
use super::test_support::{accept, identity, network, pair, request};
use crate::raft::types::{Membership, Meta, PeerNode, Snapshot, Vote};

/// How long the slow line delays a handshake. Less than connecting may take.
const DELAY: Duration = HEARTBEAT.saturating_mul(3);

/// The library may drop a stream at any time.
#[tokio::test]
async fn a_handshake_continues_when_its_heartbeat_is_dropped() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = PeerNode { peer_addr: listener.local_addr().unwrap().to_string(), ..PeerNode::default() };
    let dirs = [1, 2].map(|_| tempfile::tempdir().unwrap());
    let second = identity(dirs[1].path(), 2);
    let answering = tokio::spawn(async move {
        loop {
            // An end that has not waited for the handshake has closed its connection.
            let Ok(mut channel) = accept(&listener, &second, DELAY).await else { continue };
            while let Ok(Some(_)) = channel.receiver.next().await {
                let answer: StreamAppendResult<C> = Ok(None);
                _ = channel.sender.send(&answer).await;
            }
        }
    });
    let mut link = network(dirs[0].path()).new_client(2, &node).await;
    let mut dropped = 0;
    let heartbeats = async {
        loop {
            let heartbeat = link.append_entries(request(0), RPCOption::new(HEARTBEAT));
            if let Ok(Ok(_answered)) = timeout(HEARTBEAT, heartbeat).await {
                return;
            }
            dropped += 1;
        }
    };
    let answered = timeout(Duration::from_secs(30), heartbeats).await;
    answered.expect("a heartbeat is answered");
    assert!(dropped > 0, "the line was not slow");
    answering.abort();
}

/// More than the buffers of a socket take, so the sender cannot write while the member does not read.
static STATE: [u8; 200 * CHUNK_BYTES + 1] = [0; _];

#[tokio::test(start_paused = true)]
async fn a_part_of_a_snapshot_may_take_long_as_long_as_its_bytes_arrive() {
    for (pause, arrives) in [(STALL_DEADLINE / 2, true), (STALL_DEADLINE * 3, false)] {
        let (mut near, mut far) = pair(1 << 10).await;
        near.sender.put_raw(&STATE[..CHUNK_BYTES]).unwrap();
        let trickling = async {
            loop {
                near.sender.write_some().await.unwrap();
                sleep(pause).await;
            }
        };
        tokio::select! {
            state = receive_state(&mut far.receiver, CHUNK_BYTES as u64, STALL_DEADLINE) => {
                assert_eq!(state.is_ok(), arrives);
            }
            () = trickling => {}
        }
    }
}

#[tokio::test]
async fn a_snapshot_may_take_long_as_long_as_the_member_works() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let node = PeerNode { peer_addr: listener.local_addr().unwrap().to_string(), ..PeerNode::default() };
    let dirs = [1, 2].map(|_| tempfile::tempdir().unwrap());
    let second = identity(dirs[1].path(), 2);
    let receiving = tokio::spawn(async move {
        let Channel { mut sender, mut receiver } = accept(&listener, &second, Duration::ZERO).await.unwrap();
        let answer = with_signs_of_life(&mut sender, async {
            let header: SnapshotHeader = receiver.receive().await?;
            sleep(STALL_DEADLINE * 3 / 2).await;
            assert!(receive_state(&mut receiver, header.state_bytes, STALL_DEADLINE).await? == STATE[..]);
            sleep(STALL_DEADLINE * 3 / 2).await;
            Ok(SnapshotAnswer::Done(header.vote))
        });
        let answer = answer.await.unwrap();
        sender.send(&answer).await.unwrap();
    });
    let snapshot = Snapshot {
        meta: Meta { last_log_id: None, last_membership: Membership::default() },
        snapshot: Bytes::from_static(&STATE),
    };
    let vote = Vote::new_committed(1, 1);
    let mut link = network(dirs[0].path()).new_client(2, &node).await;
    let sent = link.full_snapshot(vote, snapshot, std::future::pending(), RPCOption::new(HEARTBEAT)).await;
    assert_eq!(sent.unwrap().vote, vote);
    receiving.await.unwrap();
}
