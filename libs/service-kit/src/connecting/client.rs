//! The HTTP client for calls between our services.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use rustls_platform_verifier::BuilderVerifierExt as _;

use crate::connecting::dns_lookups::SharedLookups;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const IDLE_CONNECTIONS_PER_HOST_MAX: usize = 1024;
/// How long the pool keeps an idle connection. It is shorter than the server's idle timeout, because a call
/// on a connection that the server has just closed has an unknown outcome.
const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// TLS settings shared by all clients, because reading the system's CA certificates is slow. `None` on a
/// machine without any: reqwest would fail to build a client there, although plain HTTP needs none.
static TLS_CONFIG: LazyLock<Option<rustls::ClientConfig>> = LazyLock::new(|| {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .ok()?
        .with_platform_verifier()
        .ok()?
        .with_no_client_auth();
    Some(config)
});

/// Creates the HTTP client of a process. Share it: each client has its own connection pool.
pub fn http_client() -> reqwest::Client {
    shared_tls_client_builder()
        .redirect(reqwest::redirect::Policy::none())
        .tcp_nodelay(true)
        .dns_resolver(SharedLookups::default())
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_max_idle_per_host(IDLE_CONNECTIONS_PER_HOST_MAX)
        .pool_idle_timeout(IDLE_TIMEOUT)
        .build()
        .expect("the TLS settings were checked before")
}

/// Returns a client builder that ignores proxy environment variables, and works without CA certificates.
pub fn http_client_builder() -> reqwest::ClientBuilder {
    let builder = reqwest::Client::builder().no_proxy();
    if TLS_CONFIG.is_some() { builder } else { builder.tls_certs_only([]) }
}

/// Like [`http_client_builder`], but reuses the CA store that the process has already read. The builder's own
/// TLS options have no effect.
pub fn shared_tls_client_builder() -> reqwest::ClientBuilder {
    match TLS_CONFIG.clone() {
        Some(tls) => http_client_builder().tls_backend_preconfigured(tls),
        None => http_client_builder(),
    }
}

/// Formats an error with its chain of sources. reqwest's own messages omit the root cause.
pub fn causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
