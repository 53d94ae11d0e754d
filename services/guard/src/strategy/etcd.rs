//! `etcd`: a lock that is bound to a lease.
//!
//! **How it works.** The client gets a lease and keeps it alive. To lock a name, etcd creates a key under the name that is deleted with
//! the lease, and waits until no older key is left. So the requests wait in a queue, and the lock of a crashed holder becomes free
//! when its lease expires. This client uses etcd's JSON gateway, which needs no gRPC.
//!
//! **What it promises.** No seat is sold twice, if the write is checked. etcd stores a lock on a majority of its members before it
//! grants the lock. The revision of the store at the grant grows with each holder: it is the fencing token.
//!
//! **What breaks it.** A holder that is paused for longer than its lease, if the write is *not* checked. This shop compares the version
//! of the row, which also works together with other strategies: the tokens of two lock services cannot be compared (decision
//! 0013). Two requests with the same lease both get the lock, so each request needs its own.
//!
//! **Source.** [etcd: Lock service](https://etcd.io/docs/v3.5/dev-guide/api_concurrency_reference_v3/) and [why a lock needs a
//! version check](https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease)

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use ticketing_types::Strategy;

use super::session::{Answer, LockServer};

#[derive(Debug)]
pub(crate) struct Etcd {
    http: reqwest::Client,
    urls: Vec<String>,
    next: AtomicUsize,
    ttl: Duration,
}

impl Etcd {
    pub(crate) fn new(urls: &[String], ttl: Duration) -> Self {
        let urls = urls.iter().map(|url| url.trim_end_matches('/').to_owned()).collect();
        // A lease has whole seconds, and at least two.
        let ttl = Duration::from_secs(ttl.as_secs_f64().ceil().max(2.0) as u64);
        Self { http: service_kit::http_client(), urls, next: AtomicUsize::new(0), ttl }
    }

    /// Calls the members in turn. One that refuses the connection is skipped.
    async fn call(&self, path: &str, body: Value) -> Answer<Value> {
        let mut refused = String::new();
        for _ in &self.urls {
            let url = &self.urls[self.next.fetch_add(1, Relaxed) % self.urls.len()];
            match self.http.post(format!("{url}/v3/{path}")).json(&body).send().await {
                Ok(response) => {
                    let is_success = response.status().is_success();
                    let answer = response.text().await.map_err(|error| error.to_string())?;
                    let parsed = serde_json::from_str(&answer).ok().filter(|_| is_success);
                    return parsed.ok_or_else(|| format!("{url} answered {answer:.200}"));
                }
                Err(error) if error.is_connect() => refused = format!("{url}: {error}"),
                Err(error) => return Err(error.to_string()),
            }
        }
        Err(refused)
    }
}

/// etcd writes 64-bit numbers as text.
fn number(value: &Value) -> Answer<u64> {
    value.as_str().and_then(|text| text.parse().ok()).ok_or_else(|| format!("expected a number, not {value}"))
}

impl LockServer for Etcd {
    const STRATEGY: Strategy = Strategy::Etcd;
    const HAS_QUEUE: bool = true;

    fn ttl(&self) -> Duration {
        self.ttl
    }

    async fn open(&self) -> Answer<String> {
        let lease = self.call("lease/grant", json!({ "TTL": self.ttl.as_secs() })).await?;
        Ok(number(&lease["ID"])?.to_string())
    }

    async fn keep_alive(&self, lease: &str, _: &[String]) -> Answer<bool> {
        let answer = self.call("lease/keepalive", json!({ "ID": lease })).await?;
        // The answer for a lease that has expired has no TTL.
        Ok(answer["result"]["TTL"].is_string())
    }

    /// Takes the locks in the order of their names: otherwise two carts could wait for each other.
    async fn lock(&self, lease: &str, names: &[String]) -> Answer<Option<u64>> {
        let (mut names, mut token) = (names.to_vec(), None);
        names.sort_unstable();
        for name in names {
            let locked =
                self.call("lock/lock", json!({ "name": STANDARD.encode(name), "lease": lease })).await?;
            token = Some(number(&locked["header"]["revision"])?);
        }
        Ok(token)
    }

    async fn unlock(&self, lease: &str, names: &[String]) -> Answer<()> {
        let lease: u64 = lease.parse().map_err(|_| "a lease is a number")?;
        for name in names {
            let key = format!("{name}/{lease:x}");
            self.call("lock/unlock", json!({ "key": STANDARD.encode(key) })).await?;
        }
        Ok(())
    }

    async fn end(&self, lease: &str, _: &[String]) -> Answer<()> {
        self.call("lease/revoke", json!({ "ID": lease })).await.map(|_| ())
    }
}
