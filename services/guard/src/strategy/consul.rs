//! `consul`: a key that belongs to a session.
//!
//! **How it works.** The client opens a session and renews it. A transaction acquires the keys of all names for the session, or none.
//! If a key belongs to another session, the client waits until the key changes, and tries again. When a session is not renewed,
//! Consul ends it and releases its keys.
//!
//! **What it promises.** No seat is sold twice, if the write is checked. The lock index of a key grows with each holder: it is the
//! fencing token. A cart has several keys with an index each, so this client takes the index of the transaction, which grows in
//! the same way and is one number for all keys.
//!
//! **What breaks it.** A holder that is paused for longer than its session, if the write is *not* checked. This shop compares the
//! version of the row, as for `etcd`. A crash costs more time than elsewhere: a session lives for at least 10 seconds, and Consul may
//! take twice as long to end it. After that, Consul refuses the key for a **lock delay**, 15 seconds by default, so that a holder
//! that is only slow can finish. The delay does not guarantee that, and a checked write does not need it: this client sets it
//! to 0.
//!
//! **Source.** [Consul: Sessions](https://developer.hashicorp.com/consul/docs/automate/session) and Google's [Chubby
//! paper](https://research.google/pubs/the-chubby-lock-service-for-loosely-coupled-distributed-systems/), where the lock delay comes
//! from

use std::time::Duration;

use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use ticketing_types::Strategy;

use super::session::{Answer, LockServer};

#[derive(Debug)]
pub(crate) struct Consul {
    http: reqwest::Client,
    url: String,
    ttl: Duration,
}

impl Consul {
    pub(crate) fn new(url: &str, ttl: Duration) -> Self {
        let ttl = ttl.max(Duration::from_secs(10)); // Consul accepts no less
        Self { http: service_kit::http_client(), url: format!("{}/v1", url.trim_end_matches('/')), ttl }
    }

    /// Returns the status, the index of the data and the answer.
    async fn call(&self, method: Method, path: &str, body: Value) -> Answer<(StatusCode, u64, Value)> {
        let request = self.http.request(method, format!("{}/{path}", self.url)).json(&body);
        let response = request.send().await.map_err(|error| error.to_string())?;
        let (status, index) = (response.status(), response.headers().get("x-consul-index"));
        let index = index.and_then(|index| index.to_str().ok()?.parse().ok()).unwrap_or_default();
        let text = response.text().await.map_err(|error| error.to_string())?;
        match serde_json::from_str(&text) {
            Ok(answer) => Ok((status, index, answer)),
            Err(_) if status == StatusCode::NOT_FOUND => Ok((status, index, Value::Null)),
            Err(_) => Err(format!("{} answered {status} {text:.200}", self.url)),
        }
    }

    /// Changes all keys or none. An error of Consul is returned as an answer.
    async fn transaction(&self, verb: &str, session: &str, names: &[String]) -> Answer<Value> {
        let change =
            |name: &String| json!({ "KV": { "Verb": verb, "Key": name, "Value": "", "Session": session } });
        let changes = names.iter().map(change).collect();
        Ok(self.call(Method::PUT, "txn", changes).await?.2)
    }
}

impl LockServer for Consul {
    const STRATEGY: Strategy = Strategy::Consul;
    const HAS_QUEUE: bool = false;

    fn ttl(&self) -> Duration {
        self.ttl
    }

    async fn open(&self) -> Answer<String> {
        let session =
            json!({ "TTL": format!("{}s", self.ttl.as_secs()), "LockDelay": "0s", "Name": "last-ticket" });
        let (_, _, session) = self.call(Method::PUT, "session/create", session).await?;
        session["ID"].as_str().map(str::to_owned).ok_or_else(|| format!("expected a session, not {session}"))
    }

    async fn keep_alive(&self, session: &str, _: &[String]) -> Answer<bool> {
        let renewed = self.call(Method::PUT, &format!("session/renew/{session}"), Value::Null).await?;
        Ok(renewed.0 != StatusCode::NOT_FOUND)
    }

    async fn lock(&self, session: &str, names: &[String]) -> Answer<Option<u64>> {
        let mut index = 0;
        loop {
            let answer = self.transaction("lock", session, names).await?;
            if let Some(locked) = answer["Results"].as_array() {
                return Ok(locked.iter().filter_map(|result| result["KV"]["ModifyIndex"].as_u64()).max());
            }
            let refused = &answer["Errors"][0];
            let held = refused["OpIndex"].as_u64().and_then(|at| names.get(at as usize));
            let Some(held) = held.filter(|_| refused["What"].to_string().contains("already held")) else {
                return Err(format!("Consul refused the lock: {answer}"));
            };
            // Answers at once the first time, and then when the key has changed since.
            let path = format!("kv/{held}?index={index}&wait=10s");
            index = self.call(Method::GET, &path, Value::Null).await?.1;
        }
    }

    async fn unlock(&self, session: &str, names: &[String]) -> Answer<()> {
        let answer = self.transaction("unlock", session, names).await?;
        if answer["Results"].is_array() {
            Ok(())
        } else {
            Err(format!("Consul refused the release: {answer}"))
        }
    }

    async fn end(&self, session: &str, _: &[String]) -> Answer<()> {
        self.call(Method::PUT, &format!("session/destroy/{session}"), Value::Null).await.map(|_| ())
    }
}
