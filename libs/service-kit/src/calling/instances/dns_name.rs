//! [`DnsName`]: resolves a service's DNS name, and identifies the instance at each address.
//!
//! These are the network calls of DNS service discovery. `discovery.rs` decides when to make them.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::bail;
use http::{StatusCode, header};
use reqwest::Url;

use crate::calling::identity;
use crate::calling::identity::Identity;
use crate::connecting::client::{causes, http_client_builder};
use crate::connecting::response_body;
use crate::connecting::response_body::BodyError;

/// Marks a URL for discovery, as in `dns+http://inventory:8201`.
const SCHEME_PREFIX: &str = "dns+";
/// Needed because a deleted pod's address drops packets instead of refusing the connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Longest response to `GET /instance`, in bytes.
const RESPONSE_LEN_MAX: usize = 4096;

/// Whether this URL selects DNS service discovery.
pub fn is_dns_url(url: &str) -> bool {
    url.trim().to_ascii_lowercase().starts_with(SCHEME_PREFIX)
}

/// Why no instance was found at an address.
#[derive(Debug, thiserror::Error)]
pub(super) enum NotFound {
    /// The request failed or got a 5xx, so an instance may still be there.
    #[error("{0} is not responding: {1}")]
    NoResponse(SocketAddr, String),
    /// Another program, another service or another shop responded.
    #[error("{0} {1}")]
    Foreign(SocketAddr, String),
}

/// The DNS name and port of a service.
pub(super) struct DnsName {
    pub(super) service: &'static str,
    host: String,
    port: u16,
    /// Keeps no connection open, because a load balancer chooses an instance for each new one.
    pub(super) http: reqwest::Client,
}

impl DnsName {
    /// Parses `dns+http://NAME:PORT`.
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
            .timeout(RESPONSE_TIMEOUT)
            .build()?;
        Ok(Self { service, host, port, http })
    }

    /// Resolves the name with the system resolver.
    pub(super) async fn look_up(&self) -> Result<Vec<SocketAddr>, String> {
        let addresses = tokio::net::lookup_host(format!("{}:{}", self.host, self.port)).await;
        addresses.map(Iterator::collect).map_err(|error| format!("cannot resolve {}: {error}", self.host))
    }

    /// Asks which instance of the service is at this address.
    pub(super) async fn identify(&self, address: SocketAddr) -> Result<Identity, NotFound> {
        let no_response = |error: reqwest::Error| NotFound::NoResponse(address, causes(&error.without_url()));
        let foreign = |reason: String| NotFound::Foreign(address, reason);
        let unrecognized = || foreign(format!("is not {}", self.service));

        // A stale DNS record can lead to another shop's instance, which rejects this host name.
        let request = self.http.get(format!("http://{address}{}", identity::PATH));
        let response = request.header(header::HOST, &self.host).send().await.map_err(no_response)?;

        let status = response.status();
        if status == StatusCode::MISDIRECTED_REQUEST {
            return Err(foreign(format!("does not have {} in its --allowed-hosts", self.host)));
        }
        // An instance at its connection limit returns 503.
        if status.is_server_error() {
            return Err(NotFound::NoResponse(address, status.to_string()));
        }

        let body = response_body::read(response, RESPONSE_LEN_MAX).await.map_err(|error| match error {
            BodyError::Transport(error) => no_response(error),
            BodyError::TooLarge(_) => unrecognized(),
        })?;
        let identity: Identity = serde_json::from_slice(&body).map_err(|_| unrecognized())?;
        if identity.service != self.service {
            return Err(foreign(format!("is {:?}, not {}", identity.service, self.service)));
        }
        Ok(identity)
    }

    /// Verifies that this instance responds at the address that it advertises.
    pub(super) async fn confirm(&self, expected: &Identity) -> Result<Identity, NotFound> {
        let identity = self.identify(expected.address).await?;
        if !identity.is_same_instance(expected) {
            return Err(NotFound::Foreign(expected.address, "belongs to another instance".to_owned()));
        }
        Ok(identity)
    }
}

/// Splits a discovery URL. Returns `None` unless it is plain HTTP, without credentials, path or query.
fn host_and_port(url: &str) -> Option<(String, u16)> {
    let without_prefix = url.trim().get(SCHEME_PREFIX.len()..)?;
    let url = Url::parse(without_prefix).ok()?;
    let has_only_origin = url.as_str().trim_end_matches('/') == url.origin().ascii_serialization();
    if url.scheme() != "http" || !has_only_origin {
        return None;
    }

    let host = url.host_str()?.to_owned();
    let port = url.port_or_known_default()?;
    Some((host, port))
}
