//! Authenticates with etcd: exchanges a username and password for a token that all members accept.
//!
//! etcd checks the password with a slow hash, so a login can outlast a call's per-member timeout. It
//! therefore runs in its own task. Each call takes the first token that arrives from any member.

use std::sync::Arc;
use std::time::Duration;

use reqwest::RequestBuilder;
use service_kit::Secret;
use tokio::sync::{Mutex, watch};

use super::response::{Failure, read};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    Issued(Secret),
    /// No credentials are configured, or etcd has authentication disabled.
    NotNeeded,
}

#[derive(Debug)]
pub(super) struct Login {
    /// The user and the password, as JSON.
    body: Secret,
    token: watch::Sender<Option<Token>>,
    /// One mutex per member, which allows one login there at a time.
    login_locks: Vec<Arc<Mutex<()>>>,
}

impl Login {
    pub(super) fn new(body: Secret, members: usize) -> Self {
        Self {
            body,
            token: watch::Sender::new(None),
            login_locks: (0..members).map(|_| Arc::default()).collect(),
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
            Some(token) = self.first_token() => Ok(token),
            own = self.log_in(member, request) => own,
        }
    }

    /// Discards a rejected token so that the next call logs in again. A newer token is kept.
    pub(super) fn forget(&self, rejected: &Token) {
        self.token.send_if_modified(|token| token.take_if(|token| token == rejected).is_some());
    }

    async fn first_token(&self) -> Option<Token> {
        self.token.subscribe().wait_for(Option::is_some).await.ok()?.clone()
    }

    async fn log_in(
        &self,
        member: usize,
        request: impl FnOnce() -> RequestBuilder,
    ) -> Result<Token, Failure> {
        let login_lock = self.login_locks[member % self.login_locks.len()].clone().lock_owned().await;
        let request = request().body(self.body.expose().to_owned()).timeout(LOGIN_TIMEOUT);
        let shared = self.token.clone();
        let task = tokio::spawn(async move {
            let token = ask_for_token(request).await?;
            shared.send_replace(Some(token.clone()));
            drop(login_lock);
            Ok(token)
        });
        task.await.map_err(|error| Failure::Transient(error.to_string()))?
    }
}

async fn ask_for_token(request: RequestBuilder) -> Result<Token, Failure> {
    match read(request.send().await?).await {
        Ok(answer) => {
            Ok(answer["token"].as_str().and_then(Secret::new).map_or(Token::NotNeeded, Token::Issued))
        }
        Err(Failure::Permanent(why)) if why.contains("authentication is not enabled") => Ok(Token::NotNeeded),
        Err(failure) => Err(failure),
    }
}
