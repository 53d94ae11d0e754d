//! The part of etcd's gRPC client that the benchmark needs: a lease, etcd's own lock service, and the term.
//!
//! The messages are written by hand, because generating them needs `protoc`. Protobuf skips unknown fields,
//! so unused ones are omitted. The tags come from `rpc.proto` and `v3lock.proto` of etcd 3.5.

use http::uri::PathAndQuery;
use prost::Message;
use tonic::Request;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic_prost::ProstCodec;

/// Longer than any measurement, so that no lease has to be kept alive.
const LEASE_TTL_S: i64 = 3_600;
const NO_LEASE: i64 = 0;

#[derive(Clone, PartialEq, Message)]
struct LeaseGrantRequest {
    #[prost(int64, tag = "1")]
    ttl_s: i64,
}

#[derive(Clone, PartialEq, Message)]
struct LeaseGrantResponse {
    #[prost(int64, tag = "2")]
    id: i64,
}

#[derive(Clone, PartialEq, Message)]
struct LockRequest {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(int64, tag = "2")]
    lease: i64,
}

#[derive(Clone, PartialEq, Message)]
struct LockResponse {
    #[prost(bytes = "vec", tag = "2")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct UnlockRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct UnlockResponse {}

#[derive(Clone, PartialEq, Message)]
struct StatusRequest {}

#[derive(Clone, PartialEq, Message)]
struct StatusResponse {
    #[prost(uint64, tag = "6")]
    raft_term: u64,
}

/// A connection with a lease. Clones share both.
#[derive(Clone, Debug)]
pub(crate) struct EtcdClient {
    channel: Channel,
    lease: i64,
}

impl EtcdClient {
    /// Connects to these members and obtains a lease. A request goes to any member that is reachable.
    pub(crate) async fn connect(urls: &[String]) -> anyhow::Result<Self> {
        let mut endpoints = Vec::new();
        for url in urls {
            endpoints.push(Channel::from_shared(url.clone())?.tcp_nodelay(true));
        }
        let mut client = Self { channel: Channel::balance_list(endpoints.into_iter()), lease: NO_LEASE };

        let request = LeaseGrantRequest { ttl_s: LEASE_TTL_S };
        let response: LeaseGrantResponse = client.call("/etcdserverpb.Lease/LeaseGrant", request).await?;
        client.lease = response.id;
        Ok(client)
    }

    /// Returns the Raft term of one member. etcd's metrics do not have it.
    pub(crate) async fn term_of(url: String) -> anyhow::Result<u64> {
        let client = Self { channel: Channel::from_shared(url)?.connect().await?, lease: NO_LEASE };
        let status: StatusResponse =
            client.call("/etcdserverpb.Maintenance/Status", StatusRequest {}).await?;
        Ok(status.raft_term)
    }

    /// Acquires a lock, and returns the key that releases it.
    pub(crate) async fn acquire(&self, name: &str) -> anyhow::Result<Vec<u8>> {
        let request = LockRequest { name: name.into(), lease: self.lease };
        let LockResponse { key } = self.call("/v3lockpb.Lock/Lock", request).await?;
        Ok(key)
    }

    /// Acquires a lock and releases it.
    pub(crate) async fn cycle(&self, name: &str) -> anyhow::Result<()> {
        let key = self.acquire(name).await?;
        let UnlockResponse {} = self.call("/v3lockpb.Lock/Unlock", UnlockRequest { key }).await?;
        Ok(())
    }

    /// Calls the unary gRPC method at `path`.
    async fn call<Req, Resp>(&self, path: &'static str, request: Req) -> anyhow::Result<Resp>
    where
        Req: Message + 'static,
        Resp: Message + Default + 'static,
    {
        let mut grpc = Grpc::new(self.channel.clone());
        grpc.ready().await?;
        let codec = ProstCodec::<Req, Resp>::default();
        let response = grpc.unary(Request::new(request), PathAndQuery::from_static(path), codec).await?;
        Ok(response.into_inner())
    }
}
