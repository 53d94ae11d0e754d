//! [`Connections`]: the connections of one virtual user (VU). As in k6, no other VU uses them.
//!
//! Each connection is an HTTP client that sends one request at a time to one server. So a connection that was
//! opened for a request cannot be taken by another one. Automatic redirects and retries are disabled, because
//! the metrics would not show them.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock};

use reqwest::{Client, Url};
use rustls::client::Resumption;
use rustls::{ClientConfig, RootCertStore};
use rustls_platform_verifier::BuilderVerifierExt as _;
use tower::util::MapResponseLayer;

use super::reply::record_connection;

/// All clients share the CA certificates, which take milliseconds to load and much memory.
static TLS_CONFIG: LazyLock<ClientConfig> = LazyLock::new(|| {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the default provider has the default versions");
    // Plain HTTP must work on a machine without CA certificates.
    let builder = builder
        .clone()
        .with_platform_verifier()
        .unwrap_or_else(|_| builder.with_root_certificates(RootCertStore::empty()));

    let mut config = builder.with_no_client_auth();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    // Otherwise a VU would resume the TLS session of another one.
    config.resumption = Resumption::disabled();
    config
});

pub(crate) struct Connection {
    /// The first requested URL, which identifies the server.
    url: Url,
    pub(crate) client: Client,
}

/// The idle connections, the oldest first.
#[derive(Default)]
pub(crate) struct Connections {
    idle: VecDeque<Connection>,
}

impl Connections {
    /// Takes the most recently used idle connection to this server, or creates one that connects lazily.
    pub(crate) fn take(&mut self, url: &Url, accepts_any_certificate: bool) -> reqwest::Result<Connection> {
        let newest = self.idle.iter().rposition(|idle| idle.has_same_origin(url));
        match newest.and_then(|index| self.idle.remove(index)) {
            Some(connection) => Ok(connection),
            None => Ok(Connection { url: url.clone(), client: build_client(accepts_any_certificate)? }),
        }
    }

    /// Returns a connection to the pool, subject to the per-server and total limits.
    pub(crate) fn keep(&mut self, connection: Connection, per_server_max: usize, total_max: usize) {
        let idle_to_server = self.idle.iter().filter(|idle| idle.has_same_origin(&connection.url)).count();
        if idle_to_server < per_server_max {
            self.idle.push_back(connection);
        }
        if self.idle.len() > total_max {
            self.idle.pop_front();
        }
    }
}

impl Connection {
    fn has_same_origin(&self, url: &Url) -> bool {
        self.url.scheme() == url.scheme() && self.url.authority() == url.authority()
    }
}

/// Builds an HTTP/1.1 client that keeps one connection open indefinitely.
fn build_client(accepts_any_certificate: bool) -> reqwest::Result<Client> {
    let builder = Client::builder()
        .no_proxy()
        .no_gzip()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .http1_only()
        .http1_title_case_headers()
        .pool_idle_timeout(None)
        .pool_max_idle_per_host(1)
        .connector_layer(MapResponseLayer::new(record_connection));
    if accepts_any_certificate {
        builder.tls_danger_accept_invalid_certs(true).build()
    } else {
        builder.tls_backend_preconfigured(TLS_CONFIG.clone()).build()
    }
}
