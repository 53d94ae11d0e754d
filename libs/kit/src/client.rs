//! The HTTP client with which the parts of this project call each other.

use std::sync::LazyLock;
use std::time::Duration;

use crate::lookups::SharedLookups;

/// Creates the HTTP client of a process. Share it: each client has its own pool of connections.
pub fn http_client() -> reqwest::Client {
    http_client_builder()
        .redirect(reqwest::redirect::Policy::none())
        .tcp_nodelay(true)
        .dns_resolver(SharedLookups::default())
        .connect_timeout(Duration::from_secs(1))
        .pool_max_idle_per_host(1024)
        // Shorter than the server's: a call on a connection that the server just closed has an unknown outcome.
        .pool_idle_timeout(Duration::from_secs(20))
        .build()
        .expect("the builder has checked the certificates")
}

/// Begins a client that ignores the proxy variables of the environment, and works without CA certificates.
pub fn http_client_builder() -> reqwest::ClientBuilder {
    // reqwest builds no client on a machine without CA certificates, although plain HTTP needs none.
    static HAS_CERTIFICATES: LazyLock<bool> = LazyLock::new(|| reqwest::Client::builder().build().is_ok());
    let builder = reqwest::Client::builder().no_proxy();
    if *HAS_CERTIFICATES { builder } else { builder.tls_certs_only([]) }
}

/// Returns the text of an error with its causes. The text of reqwest's errors ends before the interesting part.
pub fn causes(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(Some(error), |error| error.source());
    causes.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}
