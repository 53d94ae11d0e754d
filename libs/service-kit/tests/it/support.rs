//! Starts a test service on a free port.

use axum::Router;
use service_core::faults::Faults;
use service_kit::hosts::Hosts;
use service_kit::server::{Running, bind, serve};
use service_kit::service::HttpService;
use tokio_util::sync::CancellationToken;
use utoipa::OpenApi;

#[derive(OpenApi)]
#[openapi(info(title = "demo", version = "1"))]
struct ApiDoc;

/// A running service, which stops when dropped.
pub(crate) struct TestService {
    pub(crate) url: String,
    pub(crate) shutdown: CancellationToken,
    /// A test takes this to wait until the service has stopped.
    pub(crate) running: Option<Running>,
}

impl Drop for TestService {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

/// Serves `routes` as the default [`service`], with fault injection enabled.
pub(crate) fn start(routes: Router) -> TestService {
    start_with(routes, service().faults(Faults::new(true, &["demo.after-work"])))
}

/// Returns the builder of the instance `demo-1` of the service `demo`.
pub(crate) fn service() -> HttpService {
    HttpService::new("demo", "demo-1")
}

/// Serves `routes` with the settings of `service`.
pub(crate) fn start_with(routes: Router, service: HttpService) -> TestService {
    let shutdown = CancellationToken::new();
    let listener = bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let router = service.router((routes, ApiDoc::openapi()));
    let running = serve(listener, router, Hosts::default(), shutdown.clone());
    TestService { url: format!("http://{}", running.addr), shutdown, running: Some(running) }
}

/// Returns a client without a timeout. The production client has a one-second connect timeout, which
/// resolving `localhost` can exceed on a busy machine.
pub(crate) fn client_without_timeout() -> reqwest::Client {
    service_kit::client::http_client_builder().tls_certs_only([]).build().unwrap()
}

/// An address that refuses connections.
pub(crate) fn unreachable_url() -> String {
    format!("http://127.0.0.1:{}", testkit::free_ports(1)[0])
}

/// Returns two URLs of a service. `Outgoing` recognizes the first, and calls the router in-process. It does
/// not recognize the `localhost` spelling, so requests to the second use a socket.
pub(crate) fn local_and_network_urls(demo: &TestService) -> [String; 2] {
    [demo.url.clone(), demo.url.replace("127.0.0.1", "localhost")]
}
