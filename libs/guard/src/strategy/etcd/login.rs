//! Authenticates with etcd: exchanges a username and password for a token that all members accept.
//!
//! etcd checks the password with a slow hash, so a login can outlast a call's per-member timeout. It
//! therefore runs in its own task. Each call takes the first token that arrives from any member.

use std::sync::Arc;
use std::time::Duration;

use kit_text::Secret;
use reqwest::RequestBuilder;
use tokio::sync::{Mutex, watch};

use super::response::{Failure, read_json};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// What a call sends to authenticate itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    Issued(Secret),
    /// No credentials are configured, or etcd has authentication disabled.
    NotNeeded,
}

/// The credentials and the cached token, shared by all calls to one cluster.
#[derive(Debug)]
pub(super) struct Login {
    /// The user and the password, as JSON.
    credentials: Secret,
    /// `None` before the first login, and after etcd has rejected the token.
    token: watch::Sender<Option<Token>>,
    /// One mutex per member, which allows one login there at a time.
    login_locks: Vec<Arc<Mutex<()>>>,
}

impl Login {
    pub(super) fn new(credentials: Secret, member_count: usize) -> Self {
        Self {
            credentials,
            token: watch::Sender::new(None),
            login_locks: (0..member_count).map(|_| Arc::default()).collect(),
        }
    }

    /// Returns the cached token. If there is none, logs in at `member` with `request`.
    pub(super) async fn token(
        &self,
        member: usize,
        request: impl FnOnce() -> RequestBuilder,
    ) -> Result<Token, Failure> {
        tokio::select! {
            biased;
            Some(token) = self.wait_for_token() => Ok(token),
            result = self.log_in(member, request) => result,
        }
    }

    /// Discards a rejected token so that the next call logs in again. A newer token is kept.
    pub(super) fn invalidate(&self, rejected: &Token) {
        self.token.send_if_modified(|token| token.take_if(|token| token == rejected).is_some());
    }

    /// Waits until a token is cached, by a login at any member.
    async fn wait_for_token(&self) -> Option<Token> {
        self.token.subscribe().wait_for(Option::is_some).await.ok()?.clone()
    }

    /// Logs in at one member and caches the token. Once the login has started, dropping the future does not
    /// cancel it.
    async fn log_in(
        &self,
        member: usize,
        request: impl FnOnce() -> RequestBuilder,
    ) -> Result<Token, Failure> {
        // `member` grows with each failover, so it can exceed the number of members.
        let login_lock = self.login_locks[member % self.login_locks.len()].clone().lock_owned().await;
        let request = request().body(self.credentials.expose().to_owned()).timeout(LOGIN_TIMEOUT);

        let token_tx = self.token.clone();
        let task = tokio::spawn(async move {
            let token = request_token(request).await?;
            token_tx.send_replace(Some(token.clone()));
            drop(login_lock);
            Ok(token)
        });
        task.await.map_err(|error| Failure::Transient(error.to_string()))?
    }
}

async fn request_token(request: RequestBuilder) -> Result<Token, Failure> {
    match read_json(request.send().await?).await {
        Ok(body) => match body["token"].as_str().and_then(Secret::new) {
            Some(token) => Ok(Token::Issued(token)),
            None => Ok(Token::NotNeeded),
        },
        Err(Failure::Permanent(message)) if message.contains("authentication is not enabled") => {
            Ok(Token::NotNeeded)
        }
        Err(failure) => Err(failure),
    }
}
