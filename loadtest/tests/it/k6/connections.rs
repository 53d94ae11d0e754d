//! Compares connection handling, compressed bodies and asynchronous requests with k6, using a raw TCP server.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use super::differential::run_both;
use super::parity::assert_same;
use super::{echo_server, write_script};
use crate::tls_server::TlsServer;
use crate::{command, exit, for_each_concurrent, loadtest, run, spawn_server};

/// What the connections of a server share.
#[derive(Default)]
struct Shared {
    /// The connections that the server has cut since the last request for `/hang-ups`.
    hang_ups: AtomicU32,
    /// Notified once the client has read the response to `/failure`.
    failure_was_read: Notify,
}

/// Starts a server that runs [`serve`] for each connection. Returns its URL.
async fn raw_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let shared = Arc::default();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(BufReader::new(stream), Arc::clone(&shared)));
        }
    });
    url
}

/// Serves one connection until either side closes it. The path selects the behaviour:
///
/// - `/close` and `/reset` respond only to a connection's first request, and `/always-close` to none.
/// - `/close-in-body` truncates its response, and `/never` sends none.
/// - `/after-failure` responds once the client has read the response to `/failure`.
/// - `/bytes/STATUS/HEX` returns these bytes, labelled with the encoding in the `Encoding` request header.
/// - An unknown path, such as `/nth`, returns the request's number on its connection.
async fn serve(mut stream: BufReader<TcpStream>, shared: Arc<Shared>) -> Option<()> {
    let Shared { hang_ups, failure_was_read } = &*shared;
    for nth in 1.. {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|&read| read > 0)?;
        }
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        let mut request_body = vec![0; header("Content-Length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut request_body).await.ok()?;

        let path: Vec<_> = head.split(' ').nth(1).unwrap().split('/').skip(1).collect();
        let mut status = "200";
        let mut headers = String::new();
        let body = match path[..] {
            ["always-close"] | ["close" | "reset"] if nth > 1 || path[0] == "always-close" => {
                hang_ups.fetch_add(1, SeqCst);
                if path[0] == "reset" {
                    // Closing the socket now sends RST instead of FIN.
                    stream.get_ref().set_zero_linger().unwrap();
                }
                return None;
            }
            ["close-in-body"] => {
                hang_ups.fetch_add(1, SeqCst);
                return stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nsold").await.ok();
            }
            ["failure"] => {
                let response = b"HTTP/1.1 500 Failure\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
                stream.write_all(response).await.ok()?;
                // The client closes the connection when it has read the response.
                _ = stream.read_u8().await;
                failure_was_read.notify_one();
                return None;
            }
            ["after-failure"] => {
                failure_was_read.notified().await;
                Vec::new()
            }
            ["never"] => std::future::pending().await,
            ["hang-ups"] => hang_ups.swap(0, SeqCst).to_string().into_bytes(),
            ["bytes", requested_status, hex] => {
                let encoding = header("Encoding").unwrap();
                status = requested_status;
                headers = format!("Content-Encoding: {encoding}\r\nLocation: /landed\r\nSet-Cookie: a=b\r\n");
                decode_hex(hex)
            }
            ["landed"] => b"landed".to_vec(),
            _ => format!("{nth} {}", header("Connection").unwrap_or_default()).into_bytes(),
        };

        let response = format!("HTTP/1.1 {status} OK\r\n{headers}Content-Length: {}\r\n\r\n", body.len());
        let body = if head.starts_with("HEAD") { &[] } else { &body[..] };
        stream.write_all(&[response.as_bytes(), body].concat()).await.ok()?;
    }
    None
}

fn decode_hex(hex: &str) -> Vec<u8> {
    (0..hex.len()).step_by(2).map(|index| u8::from_str_radix(&hex[index..index + 2], 16).unwrap()).collect()
}

/// Compares a checked-in script's results with those of k6.
async fn assert_same_file(name: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/k6/scripts").join(name);
    assert_same(&file, &format!("-e BASE_URL={}", raw_server().await), exit::OK, |_| true).await;
}

async fn assert_same_code(code: &str, server: &str, status: i32) {
    assert_same(&write_script(code).path().join("s.js"), &format!("-e BASE_URL={server}"), status, |_| true)
        .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn the_same_requests_are_repeated_when_the_server_closes_a_kept_alive_connection() {
    assert_same_file("stale.js").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn decompression_succeeds_and_fails_as_in_k6() {
    assert_same_file("encodings.js").await;
}

#[tokio::test]
#[ignore = "slow"]
async fn each_vu_has_its_own_connections() {
    let cases = ["", "noVUConnectionReuse: true", "noConnectionReuse: true"];
    for_each_concurrent(cases, async |option| {
        // The VUs are staggered, so with a shared pool they would reuse each other's idle connections.
        let code = format!(
            "export const options = {{ scenarios: {{ a: {{ executor: 'per-vu-iterations', vus: 3, iterations: 2 }} }}, {option} }};
             const nth = (tags) => http.get(`${{__ENV.BASE_URL}}/nth`, {{ tags }}).body;
             export const setup = () => console.log('>> setup', nth());
             export const teardown = () => console.log('>> teardown', nth());
             export default () => {{
               sleep(__VU / 20);
               console.log('>>', __VU, __ITER, nth(), nth(), nth({{ together: 'a' }}));
             }};"
        );
        assert_same_code(&code, &raw_server().await, exit::OK).await;
    })
    .await;
}

#[tokio::test]
async fn an_asynchronous_request_with_a_response_counts_however_its_iteration_ends() {
    // The first VU sends its requests, and never returns to its event loop. The second VU waits until the 500
    // has arrived. Then it either finishes, which makes the first VU throw, or aborts the test.
    // (the end of the first VU's code, the end of the second VU's code, exit status)
    let cases = [
        ("while (!exec.instance.iterationsCompleted) sleep(0.01); throw 1", "", exit::OK),
        ("while (!exec.instance.iterationsCompleted); throw 1", "", exit::OK),
        ("sleep(600)", "exec.test.abort()", exit::K6_ABORTED),
        ("for (;;)", "exec.test.abort()", exit::K6_ABORTED),
    ];

    for_each_concurrent(cases, async |(first_vu, second_vu, status)| {
        let server = raw_server().await;
        let folder = write_script(&format!(
            "export const options = {{ scenarios: {{ a: {{ executor: 'per-vu-iterations', vus: 2 }} }} }};
             export default () => {{
               if (__VU === 2) {{ http.get('{server}/after-failure'); sleep(0.25); {second_vu}; return; }}
               http.asyncRequest('GET', '{server}/failure');
               http.asyncRequest('GET', '{server}/never');
               {first_vu};
             }};
             export const handleSummary = ({{ metrics }}) =>
               ({{ stdout: `>> ${{metrics.http_req_failed.values.passes}} of ${{metrics.http_reqs.values.count}} failed\\n` }});"
        ));
        assert_eq!(run_both(folder.path(), "s.js", status).await, "1 of 2 failed", "{first_vu}");
    })
    .await;
}

#[tokio::test]
async fn an_asynchronous_request_follows_its_redirect_and_stores_its_cookie_while_the_script_sleeps() {
    let code = "export default () => {
        const base = __ENV.BASE_URL;
        http.asyncRequest('GET', `${base}/?status=302&location=/%3Fset-cookie%3Da%3Db`);
        for (let tries = 0; tries < 1200 && !http.cookieJar().cookiesForURL(base).a; tries++) sleep(0.05);
        console.log('>>', http.cookieJar().cookiesForURL(base).a.length);
      };";
    assert_same_code(code, &echo_server().await, exit::OK).await;
}

#[tokio::test]
async fn a_report_counts_a_corrupt_body_as_a_failure() {
    let folder = write_script("export default () => http.get(__ENV.URL, { headers: { Encoding: 'gzip' } });");
    let args = format!("run s.js -e URL={}/bytes/200/ff --report-file r.json", raw_server().await);
    let (status, _) = loadtest(&args, folder.path()).await;
    assert_eq!(status, Some(exit::OK));

    let report = std::fs::read_to_string(folder.path().join("r.json")).unwrap();
    let report: serde_json::Value = report.parse().unwrap();
    assert_eq!(report["raw_metrics"]["requests"]["GET /bytes/200/ff"]["fail_count"], 1, "{report}");
}

#[tokio::test]
async fn the_error_of_a_body_that_is_too_large_names_the_limit() {
    let server = spawn_server(axum::Router::new().fallback(async || vec![0u8; 65 << 20])).await;
    let folder = write_script(&format!(
        "export default () => {{
           const {{ status, error_code, error }} = http.get('{server}');
           console.log(status, error_code, error);
         }};"
    ));
    let (_, output) = loadtest("run s.js", folder.path()).await;
    assert!(output.contains(" 0 1000 the body has more than 64 MiB"), "{output}");
}

#[tokio::test]
#[ignore = "slow"]
async fn a_certificate_needs_a_known_issuer_unless_the_option_accepts_any() {
    if cfg!(target_os = "macos") {
        return testkit::skip_on_this_system("SSL_CERT_FILE, and macOS uses its keychain");
    }
    let folder = write_script("export default () => console.log('status', http.get(__ENV.URL).status);");
    let Some(TlsServer { url, .. }) = &TlsServer::start(folder.path()).await else { return };

    // (file of trusted issuers, flag, HTTP status or 0 for an error). `s.js` contains no certificate.
    let cases = [("cert", "", 200), ("s.js", "", 0), ("s.js", " --insecure-skip-tls-verify", 200)];
    for_each_concurrent(cases, async |(issuers, flag, status)| {
        let mut command = command(&format!("run s.js -e URL={url}{flag}"), folder.path());
        let (_, output) = run(command.env("SSL_CERT_FILE", issuers)).await;
        assert!(output.contains(&format!("status {status}\n")), "{issuers}{flag}");
    })
    .await;
}
