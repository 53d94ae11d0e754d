//! Connection pooling: when a connection is reused, replaced or closed.
//!
//! A *spare* is an idle connection in the pool.

use std::sync::Arc;
use std::time::Duration;

use openraft::network::{RPCOption, RaftNetworkFactory as _, RaftNetworkV2 as _};
use openraft::raft::{AppendEntriesRequest, StreamAppendResult, VoteRequest, VoteResponse};
use tempfile::TempDir;
use testkit::{DEADLINE, eventually};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::{accept, identity, network, with_commit_of_term};
use crate::raft::integrity::stale_copy::{ObservedProgress, Progress};
use crate::raft::transport::channel::Channel;
use crate::raft::transport::connection_pool::Peer;
use crate::raft::transport::handshake::{HandshakeRequest, Purpose};
use crate::raft::transport::messages::{PeerRequest, PeerResponse};
use crate::raft::transport::peers::HandshakeExtension;
use crate::raft::transport::{Key, PeerNetwork, Peers, probe_peers};
use crate::raft::types::{C, PeerNode, Vote};
use crate::raft::{ClusterId, DiskId, Identity, nodes};
use crate::{Member, Node, NodeConfig};

fn members() -> Vec<Member> {
    let ports = testkit::free_ports(4);
    let member = |id: u64, peer_port: u16, client_port: u16| {
        format!("{id}=127.0.0.1:{peer_port},127.0.0.1:{client_port}").parse().unwrap()
    };
    vec![member(1, ports[0], ports[2]), member(2, ports[1], ports[3])]
}

/// Starts member 2 with an empty log. The test plays member 1.
async fn start_second_member(dirs: &[TempDir; 2]) -> (Node, Peer) {
    let members = members();
    let node = Node::start(NodeConfig::member(2, &members, dirs[1].path()).unwrap()).await.unwrap();
    let network = network(dirs[0].path());
    network.identity.join(ClusterId::new()).unwrap();
    (node, network.peer(2, &nodes(&members)[&2]))
}

fn data_dirs() -> [TempDir; 2] {
    [1, 2].map(|_| tempfile::tempdir().unwrap())
}

fn granted_vote(vote: Vote) -> (PeerResponse, Option<Progress>) {
    let is_granted = true;
    (PeerResponse::Vote(VoteResponse::new(vote, None, is_granted)), None)
}

/// How many connections a fake member accepts, and how many calls it serves on each.
struct FakeMember {
    connections: usize,
    calls_each: usize,
}

/// Requests three votes from a fake member, and asserts that each gets its response.
async fn request_three_votes(FakeMember { connections, calls_each }: FakeMember) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dirs = data_dirs();
    let node = PeerNode { peer_addr: listener.local_addr().unwrap().to_string(), ..PeerNode::default() };
    let mut network = network(dirs[0].path());
    let second = identity(dirs[1].path(), 2);

    let server = async {
        for _ in 0..connections {
            let mut channel = accept(&listener, &second, Duration::ZERO).await.unwrap();
            for _ in 0..calls_each {
                let Ok(PeerRequest::Vote(request)) = channel.receiver.receive().await else {
                    panic!("expected a vote request")
                };
                channel.sender.send(&granted_vote(request.vote)).await.unwrap();
            }
            // Close only when the next call arrives, so the caller cannot notice in advance.
            let _ = channel.receiver.next().await;
        }
    };

    let client = async {
        for term in 1..=3 {
            let request = VoteRequest::new(Vote::new(term, 1), None);
            let response = network.new_client(2, &node).await.vote(request, RPCOption::new(DEADLINE)).await;
            assert_eq!(response.unwrap().vote, Vote::new(term, 1));
        }
        network.close_spares(|_| true);
    };
    timeout(DEADLINE, async { tokio::join!(server, client) }).await.unwrap();
}

#[tokio::test]
async fn votes_share_one_connection() {
    request_three_votes(FakeMember { connections: 1, calls_each: 3 }).await;
}

#[tokio::test]
async fn a_call_whose_connection_was_closed_is_repeated_over_a_new_one() {
    request_three_votes(FakeMember { connections: 3, calls_each: 1 }).await;
}

#[tokio::test]
async fn a_call_whose_connection_is_silent_is_repeated_over_a_new_one() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let dirs = data_dirs();
    let node = PeerNode { peer_addr: listener.local_addr().unwrap().to_string(), ..PeerNode::default() };
    let mut network = network(dirs[0].path());
    let second = identity(dirs[1].path(), 2);

    let vote = Vote::new(1, 1);
    let server = async {
        let _silent = accept(&listener, &second, Duration::ZERO).await.unwrap();
        let mut replacement = accept(&listener, &second, Duration::ZERO).await.unwrap();
        assert!(matches!(replacement.receiver.receive().await, Ok(PeerRequest::Vote(_))));
        replacement.sender.send(&granted_vote(vote)).await.unwrap();
        std::future::pending().await
    };
    let mut link = network.new_client(2, &node).await;

    let vote_call = link.vote(VoteRequest::new(vote, None), RPCOption::new(DEADLINE));
    tokio::select! {
        response = vote_call => assert_eq!(response.unwrap().vote, vote),
        () = server => {}
    }
}

#[tokio::test]
async fn a_caller_that_has_seen_newer_data_ends_its_own_connection_and_nothing_else() {
    let dirs = data_dirs();
    let (node, peer) = start_second_member(&dirs).await;
    let disk = peer.status(None).await.unwrap().disk;

    // Connect by hand, and claim to have seen term 9 on the empty disk of member 2.
    let stream = TcpStream::connect(&peer.node.peer_addr).await.unwrap();
    let mut channel = Channel::open(stream, &Key::new(None), &peer.network.faults).await.unwrap();
    let handshake = HandshakeRequest {
        from: peer.network.identity.peer_id(),
        to: 2,
        purpose: Purpose::Rpc,
        membership: None,
    };
    let seen = Some(ObservedProgress { disk, progress: Progress { term: 9, last: None } });
    let extension = HandshakeExtension { peer_addr: "p:1".into(), client_url: "c:1".into(), seen };
    channel.sender.send(&(handshake, Some(extension), true, &peer.node.peer_addr)).await.unwrap();

    assert!(channel.receiver.expect_frame().await.is_err(), "the handshake gets no response");
    peer.open(Purpose::Rpc).await.expect("the member has not stopped");
    node.shutdown().await;
}

#[tokio::test]
async fn a_spare_is_not_used_for_a_member_that_was_replaced() {
    let dirs = data_dirs();
    let (node, peer) = start_second_member(&dirs).await;
    let other_disk = PeerNode { disk: Some(DiskId::new()), ..peer.node.clone() };
    let other_addr = PeerNode { peer_addr: "127.0.0.1:1".into(), ..peer.node.clone() };

    for replaced in [other_disk, other_addr] {
        peer.status(None).await.unwrap();
        assert_eq!(peer.count_spares(Purpose::Rpc), 1);
        assert_eq!(peer.network.peer(2, &replaced).count_spares(Purpose::Rpc), 0);
    }
    node.shutdown().await;
}

#[tokio::test]
async fn a_member_keeps_spares_for_votes_and_entries_and_replaces_them() {
    let members = members();
    let dirs = data_dirs();
    let start =
        |id: usize| Node::start(NodeConfig::member(id as u64, &members, dirs[id - 1].path()).unwrap());
    let first = start(1).await.unwrap();
    let second = start(2).await.unwrap();
    eventually(DEADLINE, "a leader", async || second.service().status().applied_index).await;

    // Create a second `PeerNetwork` for member 2, because the node's own pool is not accessible.
    let identity = Arc::new(Identity::load_or_create(dirs[1].path(), 2).unwrap());
    let peers = Arc::new(Peers::new(None));
    let faults = second.faults().clone();
    let network = PeerNetwork::new(Key::new(None), identity, peers, faults, nodes(&members));
    let peer = network.peer(1, &nodes(&members)[&1]);
    let _prober = AbortOnDropHandle::new(tokio::spawn(probe_peers(network, second.consensus.clone())));

    // The second round shows that closed spares are replaced.
    for _ in 0..2 {
        let spares = || [Purpose::Rpc, Purpose::Append].map(|purpose| peer.count_spares(purpose));
        eventually(DEADLINE, "two spare connections for each purpose", async || {
            spares().iter().all(|count| *count >= 2).then_some(())
        })
        .await;
        peer.close_spares();
    }
    tokio::join!(first.shutdown(), second.shutdown());
}

#[tokio::test]
async fn a_connection_survives_a_conflict_but_not_the_commit_of_a_later_term() {
    let dirs = data_dirs();
    let (node, peer) = start_second_member(&dirs).await;
    let mut channel = peer.open(Purpose::Append).await.unwrap().channel;
    let mut send = async |request: AppendEntriesRequest<C>| {
        channel.sender.send(&AppendEntriesRequest { entries: Vec::new(), ..request }).await.unwrap();
        timeout(DEADLINE, channel.receiver.receive::<StreamAppendResult<C>>()).await.unwrap()
    };
    let heartbeat = with_commit_of_term(1);
    let after_a_gap = AppendEntriesRequest { prev_log_id: heartbeat.leader_commit, ..heartbeat.clone() };

    // The outer result is the connection's, and the inner one is the follower's response.
    assert!(send(after_a_gap).await.unwrap().is_err());
    assert!(send(heartbeat).await.unwrap().is_ok());
    assert!(send(with_commit_of_term(2)).await.is_err(), "the connection is closed");
    node.shutdown().await;
}
