//! `loadtest run` with bad input, at its limits, and with features that k6 does not have.

use std::process::Stdio;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::{echo_server, write_script};
use crate::{command, exit, for_each_concurrent, loadtest, run};

/// Runs a script, and checks its exit status and that its output contains `message`.
async fn assert_exits_with(code: &str, flags: &str, expected_status: i32, message: &str) {
    let (status, output) = loadtest(format!("run s.js {flags}").trim(), write_script(code).path()).await;
    assert_eq!(status, Some(expected_status), "{code}: {output}");
    assert!(output.contains(message), "{code}: {output}");
}

#[tokio::test]
async fn what_is_not_supported_is_named_with_file_and_line() {
    // (code, exit status, message). The code begins on line 2 of `s.js`.
    let cases = [
        ("// k6/ws\nimport ws from 'k6/ws';", exit::K6_SCRIPT, "s.js:3: the module k6/ws is not supported"),
        (
            "import 'https://example.invalid/a.js';",
            exit::K6_SCRIPT,
            "s.js:2: the module https://example.invalid/a.js is not",
        ),
        ("import './missing.js';", exit::K6_SCRIPT, "s.js:2: cannot read missing.js"),
        ("import {\nother } from 'k6';", exit::OK, "s.js:3: `other` is not exported by k6"),
        (
            "export default () => { try {\nhttp.get('').html(); } catch {} };",
            exit::K6_SCRIPT,
            "loadtest: s.js:3:",
        ),
        (
            "export default () => http.get('', { auth: 'ntlm' });",
            exit::K6_SCRIPT,
            "`auth: 'ntlm'` is not supported",
        ),
        ("export default () => http.get('', { header: {} });", exit::OK, "parameter `header` has no effect"),
        (
            "export const options = {\nhosts: {} };",
            exit::K6_OPTIONS,
            "s.js:3: options.hosts: this option is not supported",
        ),
        ("export const options = {\nvsu: 1 };", exit::OK, "s.js:3: options.vsu: this option has no effect"),
        (
            "export const options = { scenarios: { a: {\nexecutor: 'externally-controlled' } } };",
            exit::K6_OPTIONS,
            "s.js:3: ",
        ),
        ("export const options = { thresholds: {\nhttp_req_sending: [] } };", exit::K6_OPTIONS, "s.js:3: "),
        ("export const options = { iterations: Number('many') };", exit::K6_OPTIONS, "found \"NaN\""),
        (
            "export const options = { thresholds: { vus: [{ threshold: 'value<9',\nabort: 1 }] } };",
            exit::OK,
            "s.js:3: ",
        ),
        ("\nlet x = ;", exit::K6_SCRIPT, "at s.js:3:"),
    ];

    for_each_concurrent(cases, async |(code, status, message)| {
        assert_exits_with(code, "", status, message).await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn a_script_that_exceeds_a_limit_ends_with_a_message() {
    let busy_limit = "--busy-limit 200ms";
    // (code, flags, exit status, message)
    let cases = [
        ("for (;;);", busy_limit, exit::K6_SCRIPT, "endless loop?"),
        (
            "export default () => { for (;;) try { for (;;); } catch {} };",
            busy_limit,
            exit::K6_SCRIPT,
            "endless loop?",
        ),
        ("export default async () => { for (;;) await 1; };", busy_limit, exit::K6_SCRIPT, "endless loop?"),
        (
            "export default function f() { [f, f].map((f) => Promise.resolve().then(f)); }",
            busy_limit,
            exit::K6_SCRIPT,
            "endless",
        ),
        ("export default function again() { again(); }", "", exit::K6_SCRIPT, "endless recursion?"),
        ("export default () => new ArrayBuffer(1e9);", "", exit::K6_SCRIPT, "a VU has at most 512 MiB"),
        (
            "export default () => { const s = 'x'.repeat(1e8); sleep(60); };",
            "--memory-limit-mib 80",
            exit::K6_SCRIPT,
            "than 80 MiB",
        ),
        (
            "export default () => { for (;;) setTimeout(() => {}, 1); };",
            "",
            exit::K6_SCRIPT,
            "at most 10000 timers",
        ),
        ("", "--vus 1000000 --duration 1s", exit::K6_OPTIONS, "1000000 VUs are too many: at most 10000"),
        ("open('/dev/zero');", "", exit::K6_SCRIPT, "/dev/zero is too large: the limit is 64 MiB"),
        ("import '/dev/zero';", "", exit::K6_SCRIPT, "/dev/zero is too large: the limit is 4 MiB"),
        ("", "--config /dev/zero", exit::K6_OPTIONS, "/dev/zero is too large: the limit is 4 MiB"),
    ];

    for_each_concurrent(cases, async |(code, flags, status, message)| {
        assert_exits_with(code, flags, status, message).await;
    })
    .await;
}

#[tokio::test]
async fn a_file_from_windows_runs_and_keeps_its_line_numbers() {
    let folder = tempfile::tempdir().unwrap();
    let code = "\u{feff}// one\r\nexport default function () {\r\n  throw new Error('here');\r\n}\r\n";
    std::fs::write(folder.path().join("s.js"), code).unwrap();
    let (status, output) = loadtest("run s.js", folder.path()).await;

    assert_eq!(status, Some(exit::OK));
    assert!(output.contains("Error: here\n    at s.js:3:"));

    let (status, output) = loadtest("sale --script s.js", folder.path()).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(output.contains("use `loadtest run s.js`"));
}

#[tokio::test]
async fn files_in_utf_16_are_read_and_a_byte_order_mark_is_not_part_of_the_text() {
    let folder = tempfile::tempdir().unwrap();
    let script = "import { name } from './name.js';
        const opened = [open('utf-8.csv'), open('utf-16.csv')];
        export default () => console.log(`${[name, ...opened].join()} in iteration ${__ITER}`);";
    let files = [
        ("s.js", script),
        ("name.js", "export const name = 'Zoé';"),
        ("config.json", r#"{ "iterations": 2 }"#),
        ("utf-16.csv", "Zoë"),
    ];
    for (name, text) in files {
        let bytes: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(folder.path().join(name), bytes).unwrap();
    }
    std::fs::write(folder.path().join("utf-8.csv"), "\u{feff}Inés").unwrap();
    let (status, output) = loadtest("run s.js --config config.json", folder.path()).await;

    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(output.contains("] Zoé,Inés,Zoë in iteration 1"), "{output}");
}

#[tokio::test]
async fn a_file_in_windows_1252_opens_only_as_bytes() {
    let advice = "names.csv is not UTF-8 text: save it as UTF-8, or open it with 'b'";
    // (code, exit status, message)
    let cases = [
        ("open('names.csv');", exit::K6_SCRIPT, advice),
        ("console.log(new Uint8Array(open('names.csv', 'b')).join());", exit::OK, "90,111,235,44,90,111,233"),
        ("console.log(new TextDecoder('windows-1252').decode(open('names.csv', 'b')));", exit::OK, "Zoë,Zoé"),
    ];

    for_each_concurrent(cases, async |(code, expected_status, message)| {
        let folder = write_script(code);
        std::fs::write(folder.path().join("names.csv"), b"Zo\xeb,Zo\xe9").unwrap();
        let (status, output) = loadtest("run s.js", folder.path()).await;
        assert_eq!(status, Some(expected_status), "{code}: {output}");
        assert!(output.contains(message), "{code}: {output}");
    })
    .await;
}

#[tokio::test]
async fn a_signal_ends_open_requests_runs_teardown_and_prints_the_summary() {
    let url = echo_server().await;
    let folder = write_script(&format!(
        "export default () => {{ console.log('started'); http.get('{url}/?ms=600000'); }};
         export const teardown = () => http.get('{url}');"
    ));
    for_each_concurrent(["INT", "TERM"], async |signal| {
        let mut command = command("run s.js", folder.path());
        let mut process = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
        while !log.next_line().await.unwrap().expect("the script starts").contains("started") {}
        testkit::signal(process.id().unwrap(), signal);
        let output = process.wait_with_output().await.unwrap();
        let summary = String::from_utf8(output.stdout).unwrap();

        assert_eq!(output.status.code(), Some(exit::K6_INTERRUPTED), "{summary}");
        // `http_req_failed` counts the request from `teardown`, but not the interrupted one.
        assert!(summary.contains(" 0 out of 1\n"), "{summary}");
    })
    .await;
}

#[tokio::test]
async fn goose_counts_each_request_without_a_proxy_and_no_password_is_shown() {
    let folder = write_script(
        "const url = __ENV.URL;
         http.setResponseCallback(http.expectedStatuses(200, 409));
         export default () => {
           http.get(`${url}/?status=409`);
           http.batch([url, url, `${url}/?status=500`]);
           http.get(`${url}/?ms=60000`, { timeout: 10 });
         };",
    );
    let proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    proxy.set_nonblocking(true).unwrap();
    let mut command = command("run s.js -u 2 -i 4 --report-file report.json", folder.path());
    command.env("URL", echo_server().await.replace("//", "//me:hunter2@"));
    command.env("HTTP_PROXY", format!("http://{}", proxy.local_addr().unwrap()));
    // Plain HTTP must work without any trusted certificates.
    let (status, output) =
        run(command.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", folder.path())).await;

    assert_eq!(status, Some(exit::OK));
    // Each of the 4 iterations sends 5 requests, of which the 500 and the timeout fail.
    assert!(output.contains("8 out of 20"));

    let report = crate::read_report(folder.path());
    let counts = &report["raw_metrics"]["requests"]["GET /"];
    assert_eq!(counts["success_count"], 12);
    assert_eq!(counts["fail_count"], 8);
    assert!(proxy.accept().is_err(), "nothing may connect to the proxy");
    assert!(!format!("{output}{report}").contains("hunter2"));
}

#[tokio::test]
async fn the_libraries_need_no_download_and_the_output_is_only_that_of_the_script() {
    let folder = write_script(
        "import * as utils from 'https://jslib.k6.io/k6-utils/1.4.0/index.js';
         import { jUnit, textSummary } from 'https://jslib.k6.io/k6-summary/0.0.2/index.js';
         export const options = { thresholds: { iterations: ['count<2'] } };
         export const handleSummary = (data) => ({
           'summary.txt': textSummary(data, { indent: '>' }) + jUnit(data),
           stdout: JSON.stringify([
             [...new Set(Array.from({ length: 200 }, () => utils.randomIntBetween(1, 3)))].sort(),
             utils.uuidv4().length, utils.randomString(3, 'a'), utils.findBetween('a(b)c(d)', '(', ')', true),
           ]),
         });",
    );
    let output = command("run s.js", folder.path()).output().await.unwrap();
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(printed, serde_json::json!([[1, 2, 3], 36, "aaa", ["b", "d"]]));

    let file = std::fs::read_to_string(folder.path().join("summary.txt")).unwrap();
    assert!(file.contains("\n>  ✓ iterations..."), "{file}");
    assert!(file.contains("\"iterations - count&lt;2\""), "{file}");
}
