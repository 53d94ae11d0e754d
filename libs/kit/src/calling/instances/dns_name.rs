//! [`Name`]: the DNS name of a service, and the questions that the search sends to its addresses.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::bail;
use http::{StatusCode, header};
use reqwest::Url;

use crate::calling::http_client::{causes, http_client_builder};
use crate::serving::identity::{self, Identity};

const PREFIX: &str = "dns+";
/// The address of a pod that has gone does not refuse a connection: it does not answer at all.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest answer to `GET /instance`, in bytes.
const ANSWER_LEN_MAX: u64 = 4096;

/// Whether this URL asks for a search by DNS.
pub fn is_dns_url(url: &str) -> bool {
    url.trim().to_ascii_lowercase().starts_with(PREFIX)
}

/// Why an address has not led to an instance.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotFound {
    #[error("{0} is not responding: {1}")]
    NoAnswer(SocketAddr, String),
    /// Another program, another service or another shop has answered.
    #[error("{0} {1}")]
    Foreign(SocketAddr, String),
}

/// The name behind which the instances of a service are.
pub(super) struct Name {
    pub(super) service: &'static str,
    host: String,
    port: u16,
    /// Keeps no connection open, because a load balancer chooses an instance for each new one.
    pub(super) http: reqwest::Client,
}

impl Name {
    /// Reads `dns+http://NAME:PORT`.
    pub(super) fn parse(service: &'static str, url: &str) -> anyhow::Result<Self> {
        let Some((host, port)) = host_and_port(url) else {
            bail!(
                "the URL for {service} is not valid: use dns+http://NAME:PORT, without credentials or a path"
            );
        };
        let http = http_client_builder()
            .tls_certs_only([])
            .redirect(reqwest::redirect::Policy::none())
            .pool_max_idle_per_host(0)
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(ANSWER_TIMEOUT)
            .build()?;
        Ok(Self { service, host, port, http })
    }

    /// Returns the addresses that the system's resolver has for the name.
    pub(super) async fn look_up(&self) -> Result<Vec<SocketAddr>, String> {
        let addresses = tokio::net::lookup_host(format!("{}:{}", self.host, self.port)).await;
        addresses.map(Iterator::collect).map_err(|error| format!("cannot resolve {}: {error}", self.host))
    }

    /// Asks which instance of the service is at this address.
    pub(super) async fn ask(&self, address: SocketAddr) -> Result<Identity, NotFound> {
        let no_answer = |error: reqwest::Error| NotFound::NoAnswer(address, causes(&error.without_url()));
        let foreign = |what: String| NotFound::Foreign(address, what);
        let not_ours = || foreign(format!("is not {}, or too old for a dns+http:// URL", self.service));

        // An old DNS answer can lead to an instance of another shop. That one refuses this host name.
        let request = self.http.get(format!("http://{address}{}", identity::PATH));
        let response = request.header(header::HOST, &self.host).send().await.map_err(no_answer)?;
        let status = response.status();
        if status == StatusCode::MISDIRECTED_REQUEST {
            return Err(foreign(format!("does not have {} in its --allowed-hosts", self.host)));
        }
        // An instance whose port is full answers 503.
        if status.is_server_error() {
            return Err(NotFound::NoAnswer(address, status.to_string()));
        }
        if response.content_length().is_none_or(|len| len > ANSWER_LEN_MAX) {
            return Err(not_ours());
        }
        let body = response.bytes().await.map_err(no_answer)?;
        let identity: Identity = serde_json::from_slice(&body).map_err(|_| not_ours())?;
        if identity.service != self.service {
            return Err(foreign(format!("is {:?}, not {}", identity.service, self.service)));
        }
        Ok(identity)
    }

    /// Asks whether this instance is at its own address.
    pub(super) async fn confirm(&self, expected: &Identity) -> Result<Identity, NotFound> {
        let identity = self.ask(expected.address).await?;
        if !identity.is_same_instance(expected) {
            return Err(NotFound::Foreign(expected.address, "belongs to another instance".to_owned()));
        }
        Ok(identity)
    }
}

fn host_and_port(url: &str) -> Option<(String, u16)> {
    let url = Url::parse(url.trim().get(PREFIX.len()..)?).ok()?;
    let has_only_origin = url.as_str().trim_end_matches('/') == url.origin().ascii_serialization();
    let parts = (url.host_str()?.to_owned(), url.port_or_known_default()?);
    (url.scheme() == "http" && has_only_origin).then_some(parts)
}
