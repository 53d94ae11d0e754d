//! Compares connection handling, compressed bodies and asynchronous requests with k6, using a raw TCP server.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

use super::differential::same;
use super::parity::assert_same;
use super::{echo_server, script};
use crate::{command, for_each_at_once, loadtest, run};

/// What the connections of a server share.
#[derive(Default)]
struct Shared {
    hang_ups: AtomicU32,
    failure_was_read: Notify,
}

async fn raw_server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (url, shared) = (format!("http://{}", listener.local_addr().unwrap()), Arc::default());
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(BufReader::new(stream), Arc::clone(&shared)));
        }
    });
    url
}

/// `/nth` returns the request's number on its connection. `/close` and `/reset` respond only to a
/// connection's first request. `/after-failure` responds once the client has read the response to `/failure`.
async fn serve(mut stream: BufReader<TcpStream>, shared: Arc<Shared>) -> Option<()> {
    let Shared { hang_ups, failure_was_read } = &*shared;
    for nth in 1.. {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|&read| read > 0)?;
        }
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        let mut sent = vec![0; header("Content-Length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut sent).await.ok()?;
        let path: Vec<_> = head.split(' ').nth(1).unwrap().split('/').skip(1).collect();
        let (mut status, mut headers) = ("200", String::new());
        let body = match path[..] {
            ["always-close"] | ["close" | "reset"] if nth > 1 || path[0] == "always-close" => {
                hang_ups.fetch_add(1, SeqCst);
                return (path[0] == "reset").then(|| stream.get_ref().set_zero_linger().unwrap());
            }
            ["close-in-body"] => {
                hang_ups.fetch_add(1, SeqCst);
                return stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nsold").await.ok();
            }
            ["failure"] => {
                let answer = b"HTTP/1.1 500 Failure\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
                stream.write_all(answer).await.ok()?;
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
            ["bytes", wanted, hex] => {
                let encoding = header("Encoding").unwrap();
                status = wanted;
                headers = format!("Content-Encoding: {encoding}\r\nLocation: /landed\r\nSet-Cookie: a=b\r\n");
                (0..hex.len())
                    .step_by(2)
                    .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
                    .collect()
            }
            ["landed"] => b"landed".to_vec(),
            _ => format!("{nth} {}", header("Connection").unwrap_or_default()).into_bytes(),
        };
        let answer = format!("HTTP/1.1 {status} OK\r\n{headers}Content-Length: {}\r\n\r\n", body.len());
        let body = if head.starts_with("HEAD") { &[] } else { &body[..] };
        stream.write_all(&[answer.as_bytes(), body].concat()).await.ok()?;
    }
    None
}

async fn same_file(name: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/k6/scripts").join(name);
    assert_same(&file, &format!("-e BASE_URL={}", raw_server().await), 0, |_| true).await;
}

async fn same_code(code: &str, server: &str, status: i32) {
    assert_same(&script(code).path().join("s.js"), &format!("-e BASE_URL={server}"), status, |_| true).await;
}

#[thorough::only]
#[tokio::test]
async fn the_same_requests_are_repeated_when_the_server_closes_a_kept_alive_connection() {
    same_file("stale.js").await;
}

#[thorough::only]
#[tokio::test]
async fn decompression_succeeds_and_fails_as_in_k6() {
    same_file("encodings.js").await;
}

#[thorough::only]
#[tokio::test]
async fn each_vu_has_its_own_connections() {
    let cases = ["", "noVUConnectionReuse: true", "noConnectionReuse: true"];
    for_each_at_once(cases, async |option| {
        // The VUs take turns, so a shared connection would be free. The right result does not depend on their
        // order.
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
        same_code(&code, &raw_server().await, 0).await;
    })
    .await;
}

#[tokio::test]
async fn an_answered_asynchronous_request_counts_however_its_iteration_ends() {
    // A second VU waits until the response has arrived. Then it ends its own iteration, which the first VU
    // can see without returning to its event loop, or it interrupts the first VU.
    let cases = [
        ("while (!exec.instance.iterationsCompleted) sleep(0.01); throw 1", "", 0),
        ("while (!exec.instance.iterationsCompleted); throw 1", "", 0),
        ("sleep(600)", "exec.test.abort()", 108),
        ("for (;;)", "exec.test.abort()", 108),
    ];
    for_each_at_once(cases, async |(ending, second_vu, status)| {
        let server = raw_server().await;
        let folder = script(&format!(
            "export const options = {{ scenarios: {{ a: {{ executor: 'per-vu-iterations', vus: 2 }} }} }};
             export default () => {{
               if (__VU === 2) {{ http.get('{server}/after-failure'); sleep(0.25); {second_vu}; return; }}
               http.asyncRequest('GET', '{server}/failure');
               http.asyncRequest('GET', '{server}/never');
               {ending};
             }};
             export const handleSummary = ({{ metrics }}) =>
               ({{ stdout: `>> ${{metrics.http_req_failed.values.passes}} of ${{metrics.http_reqs.values.count}} failed\\n` }});"
        ));
        assert_eq!(same(folder.path(), "s.js", status).await, "1 of 2 failed", "{ending}");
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
    same_code(code, &echo_server().await, 0).await;
}

#[tokio::test]
async fn a_report_counts_a_corrupt_body_as_a_failure() {
    let folder = script("export default () => http.get(__ENV.URL, { headers: { Encoding: 'gzip' } });");
    let words = format!("run s.js -e URL={}/bytes/200/ff --report-file r.json", raw_server().await);
    assert_eq!(loadtest(&words, folder.path()).await.0, Some(0));
    let report = std::fs::read_to_string(folder.path().join("r.json")).unwrap();
    let report: serde_json::Value = report.parse().unwrap();
    assert_eq!(report["raw_metrics"]["requests"]["GET /bytes/200/ff"]["fail_count"], 1, "{report}");
}

#[thorough::only]
#[tokio::test]
#[cfg_attr(target_os = "macos", ignore = "needs SSL_CERT_FILE, and macOS uses its keychain")]
async fn a_certificate_needs_a_known_issuer_unless_the_option_accepts_any() {
    let Some(program) = testkit::Tool::OPENSSL.find() else { return };
    let openssl = |words: &str, folder: &Path| {
        let mut command = testkit::command(&program);
        command.args(words.split(' ')).current_dir(folder).kill_on_drop(true);
        command
    };
    let folder = script("export default () => console.log('status', http.get(__ENV.URL).status);");
    let new = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=shop -keyout key \
        -out cert -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE";
    let made = openssl(new, folder.path()).output().await.unwrap();
    assert!(made.status.success(), "{made:?}");
    let mut server = openssl("s_server -www -accept 127.0.0.1:0 -key key -cert cert", folder.path());
    let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines();
    let url = loop {
        if let Some(address) = lines.next_line().await.unwrap().unwrap().strip_prefix("ACCEPT ") {
            break format!("https://{address}");
        }
    };
    let cases = [("cert", "", 200), ("s.js", "", 0), ("s.js", " --insecure-skip-tls-verify", 200)];
    for_each_at_once(cases, async |(issuers, flag, status)| {
        let mut command = command(&format!("run s.js -e URL={url}{flag}"), folder.path());
        let (_, text) = run(command.env("SSL_CERT_FILE", issuers)).await;
        assert!(text.contains(&format!("status {status}\n")), "{issuers}{flag}");
    })
    .await;
}
