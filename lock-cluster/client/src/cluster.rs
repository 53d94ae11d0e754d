//! The client for inspecting and administering the cluster. It needs no session.

use std::time::Duration;

use lock_api::{AddMember, Backup, Break, Broken, ClusterStatus, Lock, LockList, NodeStatus, Restored};
use reqwest::{Method, RequestBuilder};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use crate::config::ClientConfig;
use crate::error::LockError;
use crate::lazy_pipe::Reply;
use crate::rules::NodeUrl;
use crate::transport::Transport;
use crate::transport::http::{read_body, read_problem, root_cause};

/// Timeout for one member's status. Covers a new connection and a request on the slowest network.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUTS: Timeouts =
    Timeouts { hedge_after: Duration::from_secs(2), total: Duration::from_secs(8) };
/// A membership change takes longer, because a new voter must first catch up.
const MEMBERSHIP_TIMEOUTS: Timeouts =
    Timeouts { hedge_after: Duration::from_secs(50), total: Duration::from_secs(60) };

const NO_BODY: Option<()> = None;

/// The time limits of a call to the leader.
struct Timeouts {
    /// Without a response by then, the next member is also asked.
    hedge_after: Duration,
    /// The limit for the whole call, including retries.
    total: Duration,
}

/// A client for tools and dashboards: inspects the cluster, breaks locks and changes its membership.
#[derive(Debug)]
pub struct ClusterClient {
    transport: Transport,
    urls: Vec<NodeUrl>,
}

impl ClusterClient {
    /// Creates a client of the cluster at `config.urls`. The TTL and label are ignored.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if there is no URL or a malformed one.
    pub fn new(config: ClientConfig) -> Result<Self, LockError> {
        let transport = Transport::new(&config)?;
        Ok(Self { urls: transport.nodes(), transport })
    }

    /// Returns the URLs of the configured members.
    pub fn urls(&self) -> impl Iterator<Item = &str> {
        self.urls.iter().map(|url| &**url)
    }

    /// Returns how one member sees itself and the cluster, with its host and its round trips.
    ///
    /// # Errors
    /// [`LockError::Unavailable`] if the member does not respond.
    pub async fn status_of(&self, url: &str) -> Result<NodeStatus, LockError> {
        let request =
            self.transport.request(Method::GET, &format!("{url}/v1/cluster")).timeout(STATUS_TIMEOUT);
        let unavailable = |error| LockError::unavailable(format!("{url}: {error}"));
        let response = send_request(request).await.map_err(unavailable)?;
        Ok(response?)
    }

    /// Checks that the cluster can grant locks now: it must commit a log entry that changes nothing.
    /// A status request or a read would not prove that, because neither writes to disk.
    ///
    /// # Errors
    /// [`LockError::Unavailable`] if no leader commits the entry in time.
    pub async fn check(&self) -> Result<(), LockError> {
        // Closing an unknown session is a no-op that still goes through the log.
        let path = format!("/v1/sessions/{}", uuid::Uuid::now_v7());
        self.call_leader(Method::DELETE, &path, NO_BODY, REQUEST_TIMEOUTS).await
    }

    /// Returns the locks that are held or waited for, in the order of their names.
    ///
    /// # Errors
    /// [`LockError::Unavailable`] if no leader responds in time.
    pub async fn locks(&self, prefix: &str, limit: usize) -> Result<LockList, LockError> {
        let path = format!("/v1/locks?prefix={}&limit={limit}", percent_encode(prefix));
        self.call_leader(Method::GET, &path, NO_BODY, REQUEST_TIMEOUTS).await
    }

    /// Returns a lock, or `None` if it is free.
    ///
    /// # Errors
    /// [`LockError::Unavailable`] if no leader responds in time.
    pub async fn lock(&self, name: &str) -> Result<Option<Lock>, LockError> {
        let path = format!("/v1/locks?name={}", percent_encode(name));
        let mut list: LockList = self.call_leader(Method::GET, &path, NO_BODY, REQUEST_TIMEOUTS).await?;
        Ok(list.locks.pop())
    }

    /// Takes the lock away from the holder with this fencing token.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if the lock is not held under this token, or if the caller is not an
    /// administrator.
    pub async fn break_lock(&self, name: &str, fencing_token: u64) -> Result<Broken, LockError> {
        let path = format!("/v1/locks/break?name={}", percent_encode(name));
        self.call_leader(Method::POST, &path, Some(Break { fencing_token }), REQUEST_TIMEOUTS).await
    }

    /// Adds a member to the cluster.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if the cluster rejects it.
    pub async fn add_member(&self, member: &AddMember) -> Result<ClusterStatus, LockError> {
        self.call_leader(Method::POST, "/v1/cluster/members", Some(member), MEMBERSHIP_TIMEOUTS).await
    }

    /// Makes a member a voter, after it has received the log.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if the cluster rejects it.
    pub async fn promote_member(&self, id: u64) -> Result<ClusterStatus, LockError> {
        let path = format!("/v1/cluster/members/{id}/promote");
        self.call_leader(Method::POST, &path, NO_BODY, MEMBERSHIP_TIMEOUTS).await
    }

    /// Removes a member from the cluster.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if the cluster rejects it.
    pub async fn remove_member(&self, id: u64) -> Result<ClusterStatus, LockError> {
        let path = format!("/v1/cluster/members/{id}");
        self.call_leader(Method::DELETE, &path, NO_BODY, MEMBERSHIP_TIMEOUTS).await
    }

    /// Returns a backup, which contains the latest fencing token. See [`ClusterClient::restore`].
    ///
    /// # Errors
    /// [`LockError::Unavailable`] if no leader responds in time.
    pub async fn backup(&self) -> Result<Backup, LockError> {
        self.call_leader(Method::GET, "/v1/cluster/backup", NO_BODY, REQUEST_TIMEOUTS).await
    }

    /// Raises the fencing tokens above those of the backed-up cluster: above `token_floor` if given, or else
    /// far above the backup's token.
    ///
    /// # Errors
    /// [`LockError::Invalid`] if the floor is below the backup's tokens. Nothing is changed then.
    pub async fn restore(&self, backup: &Backup, token_floor: Option<u64>) -> Result<Restored, LockError> {
        let query = token_floor.map_or_default(|floor| format!("?token_floor={floor}"));
        self.call_leader(Method::POST, &format!("/v1/cluster/restore{query}"), Some(backup), REQUEST_TIMEOUTS)
            .await
    }

    /// Sends a JSON request to the members in turn, until one gives a final response.
    async fn call_leader<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<impl Serialize>,
        timeouts: Timeouts,
    ) -> Result<T, LockError> {
        let send = |node| {
            let request = self.transport.request(method.clone(), &format!("{node}{path}"));
            let request = match &body {
                Some(body) => request.json(body),
                None => request,
            };
            (send_request(request), timeouts.hedge_after)
        };
        let deadline = Instant::now() + timeouts.total;
        let reply = self.transport.call_with_failover(deadline, send).await?;
        Ok(reply.response?)
    }
}

/// Sends one request. The outer error is a transport or decoding failure, and the inner one is the member's
/// error response.
async fn send_request<T: DeserializeOwned>(request: RequestBuilder) -> Reply<T> {
    let response = request.send().await.map_err(root_cause)?;
    if !response.status().is_success() {
        let problem = read_problem(response).await?;
        return Ok(Err(problem));
    }

    let body = read_body(response).await?;
    // Decode an empty body as `()`.
    let json = if body.is_empty() { b"null" } else { &body[..] };
    let value =
        serde_json::from_slice(json).map_err(|error| format!("cannot decode the response: {error}"))?;
    Ok(Ok(value))
}

/// Percent-encodes a lock name for a query string. Do not use it in a path, where URL libraries would resolve
/// the names `.` and `..`.
fn percent_encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_name_is_percent_encoded() {
        assert_eq!(percent_encode("event/1 ä"), "event%2F1+%C3%A4");
        assert_eq!(percent_encode("a&b=c+d"), "a%26b%3Dc%2Bd");
    }
}
