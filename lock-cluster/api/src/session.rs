//! A session's calls and their responses. A *session* is a client's lease: it owns the client's locks, and
//! expires without keep-alives.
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
    /// The operation to perform.
    pub call: Call,
}

/// A frame from the member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The correlation id of the [`Request`].
    pub id: u64,
    /// The call's result.
    pub result: CallResult,
}

/// The result of a call.
pub type CallResult = Result<CallResponse, Problem>;

/// An operation on a session. The client chooses the session's id, a random UUID, and keeps it secret.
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
pub enum CallResponse {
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
    /// Highest fencing token that the client's storage has seen. All later tokens are higher, even if the
    /// cluster has lost its data. A floor above 2^61 gets 400, unless the cluster's tokens have reached it.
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
    use lock_core::limits::NAME_BYTES_MAX;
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
        let mut bytes: Vec<u8> = vec![0xac, 0x02]; // the id, 300
        bytes.push(3); // `Call::Acquire`
        bytes.push(16); // the length of the session id
        bytes.extend_from_slice(session_id.get().as_bytes());
        bytes.push(1); // the acquire id
        bytes.extend_from_slice(&[2, 1, b'a', 2, b'b', b'c']); // two names, each after its length
        bytes.extend_from_slice(&[0x80, 0x01]); // the wait, 128
        bytes.push(0); // no `traceparent`
        assert_eq!(postcard::to_vec(&request).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Request>(&bytes).unwrap(), request);

        let leader = Some(Leader { id: 2, client_url: "u".to_owned() });
        let problem = Problem { reason: Reason::NotLeader, detail: "x".to_owned(), leader };
        let redirect = Response { id: 1, result: Err(problem) };
        // The id, `Err`, `NotLeader`, the detail, `Some`, the leader's id and its URL.
        assert_eq!(postcard::to_vec(&redirect).unwrap(), [1, 1, 0, 1, b'x', 1, 2, 1, b'u']);
    }

    #[test]
    fn the_largest_acquire_fits_and_an_overlong_name_fails_to_decode() {
        // The most names allowed, each of the maximum length: two digits and 254 filler bytes.
        let names: Vec<String> = (0..16).map(|n| format!("{n:02}{}", "x".repeat(254))).collect();
        let acquire = Acquire {
            acquire_id: AcquireId::new(u64::MAX),
            names: LockNames::parse(&names).unwrap(),
            wait_ms: WaitMs::new(60_000).unwrap(),
            traceparent: None,
        };
        let session_id = SessionId::new(Uuid::from_u128(u128::MAX));
        let largest = Request { id: u64::MAX, call: Call::Acquire(session_id, acquire) };
        let bytes = postcard::to_vec(&largest).unwrap();
        assert!(bytes.len() < REQUEST_BYTES_MAX);

        // Make the last name one byte longer. Its length takes the two bytes before it. After it come three
        // bytes for the wait, and one for the missing `traceparent`.
        let name_end = bytes.len() - 4;
        let length_start = name_end - NAME_BYTES_MAX - 2;
        let mut overlong = bytes;
        overlong.insert(name_end, b'x');
        assert_eq!(overlong[length_start..length_start + 2], [0x80, 0x02], "256 in LEB128");
        overlong[length_start] += 1;
        assert!(postcard::from_bytes::<Request>(&overlong).is_err());
    }

    #[test]
    fn a_body_in_json_may_leave_out_what_is_optional() {
        let open: OpenSession = serde_json::from_str(r#"{ "ttl_ms": 5000 }"#).unwrap();
        assert_eq!(open.token_floor, None);
        assert!(serde_json::from_str::<OpenSession>(r#"{ "ttl_ms": 1 }"#).is_err(), "below the minimum");
    }
}
