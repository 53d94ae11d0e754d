//! `etcd`: a lock that is bound to a lease.
//!
//! **How it works.** The client gets a lease and keeps it alive. To lock a name, it creates a key under the
//! name that is deleted with the lease, and waits until no older key is left. So the requests wait in a
//! queue, and the lock of a crashed holder becomes free when its lease expires. These are the keys and steps
//! of etcd's own lock, so `etcdctl lock` waits in the same queue.
//!
//! **What it guarantees.** No seat is sold twice, if the write is checked. etcd stores a lock on a majority
//! of its members before it grants the lock. The revision at which the key was created grows with each grant:
//! it is the fencing token.
//!
//! **What breaks it.** A holder that is paused for longer than its lease, if the write is *not* checked. This
//! shop compares the version of the row, which also works together with other strategies: the tokens of two
//! lock services cannot be compared (decision 0013). Two requests with the same lease both get the lock, so
//! each request needs its own.
//!
//! **Source.** [etcd: Lock service](https://etcd.io/docs/v3.5/dev-guide/api_concurrency_reference_v3/) and
//! [why a lock needs a version check](https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease)

mod login;
mod members;
mod response;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use ticketing_types::Strategy;
use tokio::time::timeout;

use super::session::{ServerResult, SessionServer};
use members::Members;

/// After this long, a waiter drops its watch and rereads the queue, because the watched member may have
/// stopped.
const WATCH_TIMEOUT: Duration = Duration::from_secs(1);

/// A client of an etcd cluster. What [`SessionServer`] calls a session is a lease here.
#[derive(Debug)]
pub(crate) struct Etcd {
    members: Members,
    ttl: Duration,
}

impl Etcd {
    pub(crate) fn new(urls: &[&str], ttl: Duration) -> anyhow::Result<Self> {
        // etcd's lease TTLs are whole seconds, with a minimum of two.
        let ttl = Duration::from_secs(ttl.as_secs_f64().ceil().max(2.0) as u64);
        Ok(Self { members: Members::new(urls)?, ttl })
    }

    /// Joins the queue of a name, and waits until no older key is left. Returns the fencing token.
    async fn lock_one(&self, lease: &str, name: &str) -> ServerResult<u64> {
        let key = queue_key(lease, name)?;
        let mut queue = self.join_queue(lease, name, &key).await?;
        loop {
            let position = queue_position(&key, &queue)?;
            if position == 0 {
                return parse_u64(&queue["kvs"][0]["create_revision"]);
            }

            let predecessor = &queue["kvs"][position - 1]["key"];
            if let Ok(Err(why)) = timeout(WATCH_TIMEOUT, self.wait_for_deletion(predecessor)).await {
                tracing::debug!(why, "etcd watch failed; rereading the lock queue");
            }
            queue = self.members.call("kv/range", &queue_request(name)).await?;
        }
    }

    /// Creates `key` and returns the queue of `name`, in one transaction.
    async fn join_queue(&self, lease: &str, name: &str, key: &str) -> ServerResult<Value> {
        let read_queue = json!({ "request_range": queue_request(name) });
        // Create the key only if it does not exist (revision 0), which makes retries idempotent.
        let transaction = json!({
            "compare": [{ "key": key, "target": "CREATE", "create_revision": 0 }],
            "success": [{ "request_put": { "key": key, "lease": lease } }, read_queue],
            "failure": [read_queue],
        });
        let response = self.members.call("kv/txn", &transaction).await?;

        // The read is the last operation of either branch.
        match response["responses"].as_array().and_then(|responses| responses.last()) {
            Some(read) => Ok(read["response_range"].clone()),
            None => Err(format!("unexpected etcd response: {response}")),
        }
    }

    /// Waits until a key is deleted.
    ///
    /// etcd's own lock call watches from a past revision, and etcd serves such a watch only every 100 ms.
    /// With two instances that would delay every change of holder. So this watches from the current revision,
    /// and then checks that the key is still there.
    async fn wait_for_deletion(&self, key: &Value) -> ServerResult<()> {
        let watch = json!({ "create_request": { "key": key, "filters": ["NOPUT"] } });
        let mut messages = self.members.stream("watch", &watch).await?;
        // The first message confirms the watch, and the second reports the deletion.
        messages.wait_for_total(1).await?;
        let key_exists = self.members.call("kv/range", &json!({ "key": key })).await?["kvs"].is_array();
        if key_exists {
            messages.wait_for_total(2).await?;
        }
        Ok(())
    }
}

/// Returns the base64 key that represents `lease` in the queue for `name`.
fn queue_key(lease: &str, name: &str) -> ServerResult<String> {
    let lease: u64 = lease.parse().map_err(|_| format!("invalid etcd lease ID: {lease}"))?;
    Ok(STANDARD.encode(format!("{name}/{lease:x}")))
}

/// Returns a range request for all keys under `name/`, oldest first.
fn queue_request(name: &str) -> Value {
    let first = STANDARD.encode(format!("{name}/"));
    // The end is exclusive, and `0` is the character after `/`.
    let end = STANDARD.encode(format!("{name}0"));
    json!({ "key": first, "range_end": end, "sort_target": "CREATE", "sort_order": "ASCEND" })
}

/// Returns how many keys are ahead of `key` in the response to a [`queue_request`].
fn queue_position(key: &str, queue: &Value) -> ServerResult<usize> {
    let position = queue["kvs"].as_array().and_then(|keys| keys.iter().position(|entry| entry["key"] == key));
    position.ok_or_else(|| "the etcd lease expired during the lock wait".to_owned())
}

/// Parses a 64-bit number, which etcd encodes as a JSON string.
fn parse_u64(value: &Value) -> ServerResult<u64> {
    value
        .as_str()
        .and_then(|text| text.parse().ok())
        .ok_or_else(|| format!("expected a number from etcd, got {value}"))
}

impl SessionServer for Etcd {
    const STRATEGY: Strategy = Strategy::Etcd;
    const HAS_QUEUE: bool = true;

    fn ttl(&self) -> Duration {
        self.ttl
    }

    fn reconnect(&self) {
        self.members.drop_connections();
    }

    fn retried_calls(&self) -> usize {
        self.members.failed_attempts()
    }

    async fn open(&self) -> ServerResult<String> {
        let lease = self.members.call("lease/grant", &json!({ "TTL": self.ttl.as_secs() })).await?;
        Ok(parse_u64(&lease["ID"])?.to_string())
    }

    async fn keep_alive(&self, lease: &str, _: &[String]) -> ServerResult<bool> {
        let response = self.members.call("lease/keepalive", &json!({ "ID": lease })).await?;
        // The response for an expired lease has no TTL.
        Ok(response["result"]["TTL"].is_string())
    }

    async fn lock(&self, lease: &str, names: &[String]) -> ServerResult<Option<u64>> {
        // Revisions only grow, so the last lock's token is the highest.
        let mut token = None;
        for name in names {
            token = Some(self.lock_one(lease, name).await?);
        }
        Ok(token)
    }

    async fn unlock(&self, lease: &str, names: &[String]) -> ServerResult<()> {
        for name in names {
            self.members.call("kv/deleterange", &json!({ "key": queue_key(lease, name)? })).await?;
        }
        Ok(())
    }

    async fn end(&self, lease: &str, _: &[String]) -> ServerResult<()> {
        self.members.call("lease/revoke", &json!({ "ID": lease })).await.map(|_| ())
    }
}
