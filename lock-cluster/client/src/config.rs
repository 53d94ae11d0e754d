//! The settings of a client.

use std::fmt;
use std::time::Duration;

/// How to reach the cluster, and how this process appears in it.
#[derive(Clone)]
pub struct ClientConfig {
    /// Base URLs of the members' client ports, for example `http://127.0.0.1:8501`. One is enough, but list
    /// them all so that the client can fail over.
    pub urls: Vec<String>,
    /// The session's time to live (TTL), 0.5 s to 300 s: how long it lasts without a keep-alive. Keep-alives
    /// are sent every third of the TTL.
    ///
    /// A lock survives a change of leader if the other two thirds cover the election and the search for the
    /// new leader. If the members are far away, choose at least 5 s and at least 30 round trips. For
    /// example, choose 10 s if a round trip takes 300 ms.
    pub ttl: Duration,
    /// This client's name in lock listings; at most 128 bytes.
    pub label: String,
    /// The highest fencing token that this client's storage has seen, 0 if none. A cluster that has lost its
    /// data then continues with higher tokens. [`crate::LockClient::raise_token_floor`] states the limit.
    pub token_floor: u64,
    /// Bearer token, if the cluster requires one.
    pub token: Option<String>,
}

impl ClientConfig {
    /// The default time to live of a session.
    const DEFAULT_TTL: Duration = Duration::from_secs(5);

    /// A client of the cluster at `urls`, with a time to live of five seconds and no label.
    pub fn new(urls: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { urls: urls.into_iter().map(Into::into).collect(), ..Self::default() }
    }
}

impl Default for ClientConfig {
    fn default() -> Self {
        Self { urls: Vec::new(), ttl: Self::DEFAULT_TTL, label: String::new(), token_floor: 0, token: None }
    }
}

// Written by hand, because a token must not appear in a log.
impl fmt::Debug for ClientConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { urls, ttl, label, .. } = self;
        write!(f, "ClientConfig {{ urls: {urls:?}, ttl: {ttl:?}, label: {label:?}, .. }}")
    }
}
