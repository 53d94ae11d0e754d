//! `consul`: a key that belongs to a session.
//!
//! **How it works.** The client opens a session and renews it. A transaction acquires either all keys for
//! the session, or none. If a key belongs to another session, the client waits until the key is free, and
//! tries again. When a session is not renewed, Consul ends it and deletes its keys.
//!
//! **What it guarantees.** No seat is sold twice, if the write is checked. The transaction's index grows with
//! each grant: it is the fencing token.
//!
//! **What breaks it.** A holder that is paused for longer than its session, if the write is *not* checked.
//! This shop compares the version of the row, as for `etcd`. A crash costs more time than elsewhere: a
//! session lives for at least 10 seconds, and Consul may take twice as long to end it. After that, Consul
//! refuses the key for a **lock delay**, 15 seconds by default, so that a holder that is only slow can
//! finish. The delay does not guarantee that, and a checked write does not need it: this client sets it to 0.
//!
//! **Source.** [Consul: Sessions](https://developer.hashicorp.com/consul/docs/automate/session) and Google's
//! [Chubby paper](https://research.google/pubs/the-chubby-lock-service-for-loosely-coupled-distributed-systems/),
//! where the lock delay comes from

use std::path::PathBuf;
use std::time::Duration;

use kit_text::{Secret, input};
use parking_lot::Mutex;
use reqwest::{Method, Response, StatusCode, header::AUTHORIZATION};
use serde_json::{Value, json};
use service_kit::client::{causes, shared_tls_client_builder};
use service_kit::{bearer, response_body};
use ticketing_types::Strategy;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::session::{CALL_TIMEOUT, ServerResult, SessionServer};

/// The limit on concurrent calls. Each needs a connection, and Consul accepts 200 per machine, which may run
/// several instances.
const CALLS_MAX: usize = 40;
/// How many of those calls may be watches (blocking queries). Other waiters poll every [`POLL_INTERVAL`],
/// which leaves connections free for releases.
const WATCHES_MAX: usize = 16;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long one blocking query waits for a key to change.
const WATCH_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between attempts during another client's lock-delay. Its end triggers no watch, and Consul logs
/// a warning for each attempt.
const LOCK_DELAY_RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest session TTL that Consul accepts.
const TTL_MIN: Duration = Duration::from_secs(10);

/// A client of one Consul agent.
#[derive(Debug)]
pub(crate) struct Consul {
    http: Mutex<reqwest::Client>,
    url: String,
    /// The ACL token, if one is configured.
    token: Mutex<Option<Secret>>,
    ttl: Duration,
    call_permits: Semaphore,
    watch_permits: Semaphore,
}

/// A parsed response from Consul.
struct Reply {
    status: StatusCode,
    /// The header `X-Consul-Index`, from which a watch continues; 0 if it is missing.
    index: u64,
    body: Value,
}

impl Consul {
    pub(crate) fn new(url: &str, ttl: Duration) -> anyhow::Result<Self> {
        Ok(Self {
            http: Mutex::new(http_client()?),
            url: input::http_url(url).map_err(anyhow::Error::msg)? + "/v1",
            token: Mutex::new(read_token()?),
            ttl: ttl.max(TTL_MIN),
            call_permits: Semaphore::new(CALLS_MAX),
            watch_permits: Semaphore::new(WATCHES_MAX),
        })
    }

    /// Calls Consul's HTTP API. A null `body` sends none. A response without JSON is an error, except a 404.
    async fn call(&self, method: Method, path: &str, body: Value) -> ServerResult<Reply> {
        let _permit = self.call_permits.acquire().await;
        let token = self.token.lock().clone();
        let mut response = self.send(&method, path, &body, token.as_ref()).await?;

        // The token may have expired. `consul login` or an administrator writes its replacement to the token
        // file.
        if response.status() == StatusCode::FORBIDDEN
            && let Ok(reloaded_token) = read_token()
            && reloaded_token != token
        {
            self.token.lock().clone_from(&reloaded_token);
            response = self.send(&method, path, &body, reloaded_token.as_ref()).await?;
        }

        let status = response.status();
        let index = response.headers().get("x-consul-index");
        let index = index.and_then(|index| index.to_str().ok()?.parse().ok()).unwrap_or_default();
        let text = response_body::text(response).await.map_err(|error| error.to_string())?;
        match serde_json::from_str(&text) {
            Ok(body) => Ok(Reply { status, index, body }),
            Err(_) if status == StatusCode::NOT_FOUND => Ok(Reply { status, index, body: Value::Null }),
            Err(_) => Err(format!("Consul returned {status}: {text:.200}")),
        }
    }

    async fn send(
        &self,
        method: &Method,
        path: &str,
        body: &Value,
        token: Option<&Secret>,
    ) -> ServerResult<Response> {
        let mut request = self.http.lock().request(method.clone(), format!("{}/{path}", self.url));
        // Omit a null body. Consul would leave it unread, and then miss a waiting client's disconnect.
        if !body.is_null() {
            request = request.json(body);
        }
        if let Some(token) = token {
            request = request
                .header(AUTHORIZATION, bearer::authorization(token).map_err(|error| error.to_string())?);
        }
        request.send().await.map_err(|error| causes(&error))
    }

    /// Atomically applies `verbs` to all keys. If Consul rejects the transaction, the result is `Ok`, with
    /// the errors in its body.
    async fn transaction(&self, verbs: &[&str], session: &str, names: &[String]) -> ServerResult<Value> {
        let mut operations = Vec::new();
        for name in names {
            for verb in verbs {
                operations
                    .push(json!({ "KV": { "Verb": verb, "Key": name, "Value": "", "Session": session } }));
            }
        }
        let reply = self.call(Method::PUT, "txn", operations.into()).await?;
        Ok(reply.body)
    }

    /// Waits until no session holds the key. Uses reads, because each rejected transaction would be a write
    /// to Consul's log.
    async fn wait_for_release(&self, key: &str) -> ServerResult<()> {
        let mut reply = self.call(Method::GET, &format!("kv/{key}"), Value::Null).await?;
        while reply.body[0]["Session"].is_string() {
            let watch_permit = self.watch_permits.try_acquire();
            let path = if watch_permit.is_ok() {
                // A blocking query: returns once the key has changed since `index`.
                format!("kv/{key}?index={}&wait={}s", reply.index, WATCH_TIMEOUT.as_secs())
            } else {
                sleep(POLL_INTERVAL).await;
                format!("kv/{key}")
            };
            reply = self.call(Method::GET, &path, Value::Null).await?;
        }
        Ok(())
    }
}

/// Builds a client with a request timeout. Without one, a lock request on a dead connection would keep
/// waiting while the keep-alives succeed on another.
fn http_client() -> reqwest::Result<reqwest::Client> {
    let builder = shared_tls_client_builder().pool_max_idle_per_host(CALLS_MAX);
    builder.timeout(WATCH_TIMEOUT + CALL_TIMEOUT).build()
}

/// Reads the ACL token from the same environment variables as Consul's CLI.
fn read_token() -> anyhow::Result<Option<Secret>> {
    let file = std::env::var_os("CONSUL_HTTP_TOKEN_FILE").filter(|path| !path.is_empty());
    Secret::read_token(file.map(PathBuf::from).as_deref(), "CONSUL_HTTP_TOKEN")
}

impl SessionServer for Consul {
    const STRATEGY: Strategy = Strategy::Consul;
    const HAS_QUEUE: bool = false;

    fn ttl(&self) -> Duration {
        self.ttl
    }

    /// Empties the connection pool. Calls in progress continue.
    fn reconnect(&self) {
        if let Ok(client) = http_client() {
            *self.http.lock() = client;
        }
    }

    async fn open(&self) -> ServerResult<String> {
        let settings = json!({
            "TTL": format!("{}s", self.ttl.as_secs()),
            "LockDelay": "0s",
            "Behavior": "delete",
            "Name": "last-ticket"
        });
        let body = self.call(Method::PUT, "session/create", settings).await?.body;
        match body["ID"].as_str() {
            Some(id) => Ok(id.to_owned()),
            None => Err(format!("Consul returned no session ID: {body}")),
        }
    }

    async fn keep_alive(&self, session: &str, _: &[String]) -> ServerResult<bool> {
        let reply = self.call(Method::PUT, &format!("session/renew/{session}"), Value::Null).await?;
        Ok(reply.status != StatusCode::NOT_FOUND)
    }

    async fn lock(&self, session: &str, names: &[String]) -> ServerResult<Option<u64>> {
        loop {
            let body = self.transaction(&["lock"], session, names).await?;
            if let Some(results) = body["Results"].as_array() {
                let fencing_tokens = results.iter().filter_map(|result| result["KV"]["ModifyIndex"].as_u64());
                return Ok(fencing_tokens.max());
            }

            // The transaction has one operation per name, so the error's index identifies the key.
            let error = &body["Errors"][0];
            let reason = error["What"].as_str().unwrap_or_default();
            let failed_key = error["OpIndex"].as_u64().and_then(|index| names.get(index as usize));
            // Only the message tells these errors apart.
            match failed_key {
                Some(key) if reason.contains("already held") => self.wait_for_release(key).await?,
                Some(_) if reason.contains("due to lock delay") => sleep(LOCK_DELAY_RETRY_INTERVAL).await,
                _ => return Err(format!("Consul rejected the lock request: {body}")),
            }
        }
    }

    async fn unlock(&self, session: &str, names: &[String]) -> ServerResult<()> {
        // Without the session check, a stale holder would delete the next holder's key.
        let body = self.transaction(&["check-session", "delete"], session, names).await?;
        if body["Results"].is_array() {
            Ok(())
        } else {
            Err(format!("Consul rejected the lock release: {body}"))
        }
    }

    async fn end(&self, session: &str, _: &[String]) -> ServerResult<()> {
        self.call(Method::PUT, &format!("session/destroy/{session}"), Value::Null).await.map(|_| ())
    }
}
