//! [`Login`]: exchanges a user and a password for a token, which all members of etcd accept.
//!
//! etcd checks the password with a slow hash, so a login can take longer than a call waits for one member.
//! It therefore runs in its own task. Each call takes the first token that arrives from any member.

use std::sync::Arc;
use std::time::Duration;

use reqwest::RequestBuilder;
use service_kit::Secret;
use tokio::sync::{Mutex, watch};

use super::response::{Failure, read};

const LOGIN_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    Issued(Secret),
    /// There is no user, or etcd does not check users.
    NotNeeded,
}

#[derive(Debug)]
pub(super) struct Login {
    /// The user and the password, as JSON.
    body: Secret,
    token: watch::Sender<Option<Token>>,
    /// One for each member, locked while it checks the password.
    turns: Vec<Arc<Mutex<()>>>,
}

impl Login {
    pub(super) fn new(body: Secret, members: usize) -> Self {
        Self { body, token: watch::Sender::new(None), turns: (0..members).map(|_| Arc::default()).collect() }
    }

    /// Returns the token. If there is none, logs in at this member with this request.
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

    /// Makes the next call log in again, unless another one has done so already.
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
        let turn = self.turns[member % self.turns.len()].clone().lock_owned().await;
        let request = request().body(self.body.expose().to_owned()).timeout(LOGIN_MAX);
        let shared = self.token.clone();
        let task = tokio::spawn(async move {
            let token = ask_for_token(request).await?;
            shared.send_replace(Some(token.clone()));
            drop(turn);
            Ok(token)
        });
        task.await.map_err(|error| Failure::Member(error.to_string()))?
    }
}

async fn ask_for_token(request: RequestBuilder) -> Result<Token, Failure> {
    match read(request.send().await?).await {
        Ok(answer) => {
            Ok(answer["token"].as_str().and_then(Secret::new).map_or(Token::NotNeeded, Token::Issued))
        }
        Err(Failure::Refused(why)) if why.contains("authentication is not enabled") => Ok(Token::NotNeeded),
        Err(failure) => Err(failure),
    }
}
