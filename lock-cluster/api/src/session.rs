//! A session's calls and their responses.
//!
//! The values are `lock-core`'s types, which check their bounds when deserialized.

use lock_core::{AcquireId, FencingToken, Label, LockNames, SessionId, TtlMs, WaitMs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Problem;

/// A frame from the client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The correlation id, chosen by the client and echoed in the response.
    pub id: u64,
    /// The call.
    pub call: Call,
}

/// A frame from the member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The id of the call.
    pub id: u64,
    /// The call's result.
    pub answer: Answer,
}

/// The result of a call.
pub type Answer = Result<Done, Problem>;

/// A call of a session. The client chooses the session's id, a random UUID, and keeps it secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    /// Opens a session, or keeps it alive if it is open.
    Open(SessionId, OpenSession),
    /// Keeps a session alive.
    KeepAlive(SessionId, KeepAlive),
    /// Closes a session, and releases all its locks.
    Close(SessionId),
    /// Acquires all of the names or none. The response comes once they are granted or the acquire fails.
    Acquire(SessionId, Acquire),
    /// Releases an acquisition, or removes it from the queue.
    Release(SessionId, AcquireId),
}

/// The response to a successful call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Done {
    /// The response to [`Call::Open`].
    Opened(Opened),
    /// The response to [`Call::KeepAlive`].
    KeptAlive(KeptAlive),
    /// The response to [`Call::Close`], even if the session was already closed.
    Closed,
    /// The response to [`Call::Acquire`].
    Granted(Granted),
    /// The response to [`Call::Release`], even if the acquisition was already released.
    Released,
}

/// A request to open a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OpenSession {
    /// Time to live (TTL) in milliseconds: the session expires this long after its last keep-alive.
    #[schema(value_type = u64, minimum = 500, maximum = 300_000, example = 5000)]
    pub ttl_ms: TtlMs,
    /// Client name shown in lock listings; at most 128 bytes.
    #[serde(default)]
    #[schema(value_type = String, example = "inventory-1")]
    pub label: Label,
    /// Highest fencing token that the client's storage has seen, up to 2^61. All later tokens are higher,
    /// even if the cluster has lost its data.
    #[serde(default)]
    #[schema(value_type = Option<u64>, example = 0)]
    pub token_floor: Option<FencingToken>,
}

/// An open session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Opened {
    /// Session TTL in milliseconds, as set when the session was first opened.
    #[schema(value_type = u64, example = 5000)]
    pub ttl_ms: TtlMs,
    /// False if the session was already open.
    pub created: bool,
}

/// A request to renew a session.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeepAlive {
    /// Acknowledges all acquire ids up to and including this one, so the cluster can discard their stored
    /// results.
    #[serde(default)]
    #[schema(value_type = Option<u64>)]
    pub acknowledged: Option<AcquireId>,
}

/// A renewed session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct KeptAlive {
    /// Milliseconds until the session expires without another keep-alive.
    #[schema(value_type = u64, example = 5000)]
    pub ttl_ms: TtlMs,
    /// Ids of acquisitions that an administrator broke and the client has not yet released.
    #[schema(value_type = Vec<u64>)]
    pub broken: Vec<AcquireId>,
}

/// A request to acquire locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Acquire {
    /// Id of the acquisition within its session. Increase it for each new acquisition, and reuse it for
    /// retries.
    #[schema(value_type = u64, example = 1)]
    pub acquire_id: AcquireId,
    /// Lock names, 1 to 256 bytes each. They are acquired all or none.
    #[schema(value_type = Vec<String>, min_items = 1, max_items = 16, example = json!(["door/7"]))]
    pub names: LockNames,
    /// Maximum wait in milliseconds; with 0, the request fails at once unless all locks are free.
    #[schema(value_type = u64, minimum = 0, maximum = 60_000, example = 30_000)]
    pub wait_ms: WaitMs,
    /// W3C Trace Context of the caller. The leader adds its span to this trace.
    #[serde(default)]
    #[schema(example = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")]
    pub traceparent: Option<String>,
}

/// A grant of one or more locks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Granted {
    /// Id of the granted acquisition.
    #[schema(value_type = u64, example = 1)]
    pub acquire_id: AcquireId,
    /// Fencing token, higher than that of every earlier grant in the cluster.
    #[schema(value_type = u64, example = 17)]
    pub fencing_token: FencingToken,
    /// Lock names, in the order of the original request.
    #[schema(value_type = Vec<String>, example = json!(["door/7"]))]
    pub names: LockNames,
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::{Leader, REQUEST_BYTES_MAX, Reason};

    /// Checks the format in `lib.rs` byte by byte, because other implementations rely on that description.
    #[test]
    fn the_encoding_is_the_documented_one() {
        let session_id = SessionId::new(Uuid::from_u128(7));
        let acquire = Acquire {
            acquire_id: AcquireId::new(1),
            names: LockNames::parse(&["a", "bc"]).unwrap(),
            wait_ms: WaitMs::new(128).unwrap(),
            traceparent: None,
        };
        let request = Request { id: 300, call: Call::Acquire(session_id, acquire) };
        let mut bytes = vec![0xac, 0x02, 3, 16];
        bytes.extend_from_slice(Uuid::from_u128(7).as_bytes());
        bytes.extend_from_slice(&[1, 2, 1, b'a', 2, b'b', b'c', 0x80, 0x01, 0]);
        assert_eq!(postcard::to_stdvec(&request).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Request>(&bytes).unwrap(), request);

        let leader = Some(Leader { id: 2, client_url: "u".to_owned() });
        let problem = Problem { reason: Reason::NotLeader, detail: "x".to_owned(), leader };
        let moved = Response { id: 1, answer: Err(problem) };
        assert_eq!(postcard::to_stdvec(&moved).unwrap(), [1, 1, 0, 1, b'x', 1, 2, 1, b'u']);
    }

    #[test]
    fn the_largest_acquire_fits_and_an_overlong_name_fails_to_decode() {
        let names: Vec<String> = (0..16).map(|n| format!("{n:02}{}", "x".repeat(254))).collect();
        let acquire = Acquire {
            acquire_id: AcquireId::new(u64::MAX),
            names: LockNames::parse(&names).unwrap(),
            wait_ms: WaitMs::new(60_000).unwrap(),
            traceparent: None,
        };
        let session_id = SessionId::new(Uuid::from_u128(u128::MAX));
        let largest = Request { id: u64::MAX, call: Call::Acquire(session_id, acquire) };
        let bytes = postcard::to_stdvec(&largest).unwrap();
        assert!(bytes.len() < REQUEST_BYTES_MAX);
        // Make the last name one byte longer.
        let wait = bytes.len() - 4;
        let mut longer = bytes[..wait].to_vec();
        longer.push(b'x');
        longer.extend_from_slice(&bytes[wait..]);
        let length = wait - 256 - 2;
        assert_eq!(longer[length..length + 2], [0x80, 0x02], "256");
        longer[length] = 0x81;
        assert!(postcard::from_bytes::<Request>(&longer).is_err());
    }

    #[test]
    fn a_body_in_json_may_leave_out_what_is_optional() {
        let open: OpenSession = serde_json::from_str(r#"{ "ttl_ms": 5000 }"#).unwrap();
        assert_eq!(open.token_floor, None);
        assert!(serde_json::from_str::<OpenSession>(r#"{ "ttl_ms": 1 }"#).is_err(), "below the minimum");
    }
}
