//! What the payment proxy forwards, and what it refuses, while it loses no reply.

use std::process::Stdio;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::response::Redirect;
use axum::routing::any;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::process::Child;
use tokio::sync::Notify;

use crate::tls_server::TlsServer;
use crate::{closed_port, command, spawn_server};

/// A run that waits for its first charge count, so its proxy stays open.
struct Run {
    child: Child,
    port: u16,
}

impl Run {
    /// In `flags`, `PORT` stands for a free one.
    async fn start(flags: &str) -> Self {
        let counting = Arc::new(Notify::new());
        let notifier = Arc::clone(&counting);
        let shop = spawn_server(Router::new().fallback(async move || {
            notifier.notify_one();
            std::future::pending::<()>().await;
        }))
        .await;

        let port = testkit::free_ports(1)[0];
        let args =
            format!("race {shop} --seats 10 --charges {shop} {}", flags.replace("PORT", &port.to_string()));
        let mut child = command(&args, "/".as_ref()).stderr(Stdio::piped()).spawn().unwrap();
        tokio::select! {
            () = counting.notified() => Self { child, port },
            status = child.wait() => panic!("{args}: {status:?}"),
        }
    }

    /// Sends a request's first line, more headers and a body. Returns the whole response.
    async fn send(&self, line: &str, headers: &str, body: &[u8]) -> String {
        let mut stream = TcpStream::connect(("127.0.0.1", self.port)).await.unwrap();
        let head = format!("{line} HTTP/1.1\r\n{headers}Connection: close, x-hop\r\n\r\n");
        stream.write_all(&[head.as_bytes(), body].concat()).await.unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.unwrap();
        String::from_utf8_lossy(&response).into_owned()
    }

    async fn first_warning(&mut self) -> String {
        let mut lines = BufReader::new(self.child.stderr.take().unwrap()).lines();
        lines.next_line().await.unwrap().unwrap()
    }
}

async fn echo(request: Request) -> String {
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    format!("{} {} {:?} {body:?}", head.method, head.uri, head.headers)
}

#[tokio::test]
async fn a_request_reaches_only_the_stub_and_arrives_unchanged() {
    let (_socket, other_url) = closed_port();
    let redirect = Redirect::temporary(&other_url);
    let routes = Router::new()
        .route("/api/moved", any(async move || redirect))
        .route("/api/gzip", any(async || ([("content-encoding", "gzip")], "not decoded")))
        .route("/api/large", any(async || vec![b'x'; (4 << 20) + 1]))
        .fallback(echo);
    let stub = spawn_server(routes).await;
    let run = Run::start(&format!("--payment-proxy PORT={stub}/api/")).await;

    let headers = "Host: other\r\nAuthorization: Bearer a\r\nX-Hop: 1\r\nTransfer-Encoding: chunked\r\n";
    let echoed = run.send("POST /v1/pay?a=%20b", headers, b"2\r\nab\r\n1\r\nc\r\n0\r\n\r\n").await;
    let stub_host = stub.trim_start_matches("http://");
    for part in ["POST /api/v1/pay?a=%20b ", r#""authorization": "Bearer a""#, stub_host, r#"b"abc""#] {
        assert!(echoed.contains(part), "no {part} in {echoed}");
    }
    assert!(!echoed.contains("x-hop") && !echoed.contains("accept-encoding"), "{echoed}");

    let other_host = other_url.trim_start_matches("http://");
    let cases = [
        (format!("GET {other_url}/absolute"), "GET /api/absolute "),
        (format!("GET //{other_host}/slashes"), "GET /api//127.0.0.1:"),
        (format!("CONNECT {other_host}"), "400 Bad Request"),
        ("POST /moved".to_owned(), "307 Temporary Redirect"),
        ("GET /gzip".to_owned(), "content-encoding: gzip"),
        ("GET /large".to_owned(), "exceeds the limit of 4 MiB"),
    ];
    for (line, expected) in cases {
        let response = run.send(&line, "", b"").await;
        assert!(response.contains(expected), "{line}: {response}");
    }
    let too_large = vec![b'x'; (4 << 20) + 1];
    let response = run.send("POST /", &format!("Content-Length: {}\r\n", too_large.len()), &too_large).await;
    assert!(response.contains("larger than 4 MiB"), "{response}");
}

#[tokio::test]
async fn a_stub_that_is_down_is_named_without_the_request() {
    let (_socket, stub) = closed_port();
    let mut run = Run::start(&format!("--payment-proxy PORT={stub}")).await;
    let response = run.send("POST /pay?key=hunter2", "Authorization: hunter2\r\n", b"").await;
    let warning = run.first_warning().await;
    assert!(response.contains("502 Bad Gateway"), "{response}");
    assert!(warning.contains(&format!("no reply from {stub}")) && !warning.contains("hunter2"), "{warning}");
}

// Other systems have only one loopback address.
#[cfg(target_os = "linux")]
#[tokio::test]
async fn the_proxy_listens_on_127_0_0_1_unless_the_flag_has_an_address() {
    for (address, expected) in [("", [true, false]), ("127.0.0.2:", [false, true])] {
        let run = Run::start(&format!("--payment-proxy {address}PORT=127.0.0.1:1")).await;
        let accepts = async |host| TcpStream::connect((host, run.port)).await.is_ok();
        assert_eq!([accepts("127.0.0.1").await, accepts("127.0.0.2").await], expected, "{address}");
    }
}

#[tokio::test]
async fn an_https_stub_needs_a_trusted_certificate_or_the_insecure_flag() {
    let folder = tempfile::tempdir().unwrap();
    let Some(TlsServer { url, .. }) = &TlsServer::start(folder.path()).await else { return };
    for (flag, expected) in [("", "502 Bad Gateway"), (" -k", "s_server")] {
        let run = Run::start(&format!("--payment-proxy PORT={url}{flag}")).await;
        let response = run.send("GET /", "", b"").await;
        assert!(response.contains(expected), "{response}");
    }
}
