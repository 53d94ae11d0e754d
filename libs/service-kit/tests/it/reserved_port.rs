//! Tests `ReservedPort`, which holds a port before its server starts, and the errors for an unusable port.

use std::assert_matches;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};

use axum::Router;
use axum::http::Method;
use kit_host::reserved_port::ReservedPort;
use service_kit::client::http_client;
use service_kit::hosts::Hosts;
use service_kit::outgoing::{NoResponse, Outgoing};
use service_kit::server::cannot_listen;
use service_kit::server::{bind, serve};
use testkit::DEADLINE;
use tokio_util::sync::CancellationToken;

#[test]
fn the_error_for_a_port_says_what_to_change() {
    let addr = SocketAddr::from(([127, 0, 0, 1], 80));
    let text = |kind: ErrorKind| cannot_listen(addr, "--port", kind.into()).to_string();
    assert!(text(ErrorKind::AddrInUse).ends_with("choose another port with --port"));
    assert!(text(ErrorKind::PermissionDenied).ends_with("root privileges. Choose a higher port with --port"));
}

#[tokio::test]
async fn a_request_to_a_reserved_port_never_reaches_another_program() {
    let addr = SocketAddr::from(([127, 0, 0, 1], testkit::free_ports(1)[0]));
    let url = format!("http://{addr}");
    let request = Outgoing::new(Method::GET, "/");
    let _reserved = ReservedPort::new(addr).unwrap();
    TcpListener::bind(addr).expect_err("the port is reserved");

    // Our own server gets the port. It has no routes, so a 404 shows that the request arrived.
    let shutdown = CancellationToken::new();
    let running = serve(bind(addr).unwrap(), Router::new(), Hosts::default(), shutdown.clone());
    assert_eq!(request.send(&http_client(), &url, DEADLINE).await.unwrap().status(), 404);
    shutdown.cancel();
    running.join().await.unwrap();

    // After the server has stopped, another program takes the port.
    let _other_program = TcpListener::bind(addr).unwrap();
    let result = request.send(&http_client(), &url, DEADLINE).await;
    assert_matches!(result, Err(NoResponse::NotSent(_)));
}
