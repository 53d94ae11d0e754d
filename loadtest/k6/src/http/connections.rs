//! [`Connections`]: the connections of one VU. As in k6, no other VU uses them.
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

use super::reply::note_connection;

/// All clients share the CA certificates, which take milliseconds to load and much memory.
static TLS: LazyLock<ClientConfig> = LazyLock::new(|| {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the default provider has the default versions");
    // Plain HTTP must work on a machine without CA certificates.
    let builder = (builder.clone().with_platform_verifier())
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
pub(crate) struct Connections(VecDeque<Connection>);

impl Connections {
    /// Takes the most recently used idle connection to this server, or creates one that connects lazily.
    pub(crate) fn take(&mut self, url: &Url, accepts_any_certificate: bool) -> reqwest::Result<Connection> {
        let idle = self.0.iter().rposition(|idle| idle.leads_to(url));
        match idle.and_then(|at| self.0.remove(at)) {
            Some(connection) => Ok(connection),
            None => Ok(Connection { url: url.clone(), client: client(accepts_any_certificate)? }),
        }
    }

    /// Returns a connection to the pool, subject to the per-server and total limits.
    pub(crate) fn keep(&mut self, connection: Connection, per_server: usize, in_all: usize) {
        if self.0.iter().filter(|idle| idle.leads_to(&connection.url)).count() < per_server {
            self.0.push_back(connection);
        }
        if self.0.len() > in_all {
            self.0.pop_front();
        }
    }
}

impl Connection {
    fn leads_to(&self, url: &Url) -> bool {
        self.url.scheme() == url.scheme() && self.url.authority() == url.authority()
    }
}

fn client(accepts_any_certificate: bool) -> reqwest::Result<Client> {
    let builder = Client::builder()
        .no_proxy()
        .no_gzip()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .http1_only()
        .http1_title_case_headers()
        .pool_idle_timeout(None)
        .pool_max_idle_per_host(1)
        .connector_layer(MapResponseLayer::new(note_connection));
    if accepts_any_certificate {
        builder.tls_danger_accept_invalid_certs(true).build()
    } else {
        builder.tls_backend_preconfigured(TLS.clone()).build()
    }
}
