//! Features that are newer than k6 1.2, the version that [`super::recorded`] compares with. Also tests string
//! sorting, and k6's summary and dashboard settings.

use serde_json::{Value, json};

use super::differential::{run_both, run_loadtest, write_files};
use super::{echo_server, write_script};
use crate::{exit, for_each_concurrent};

#[tokio::test]
async fn vus_alone_run_that_many_iterations_but_do_not_replace_scenarios() {
    let scenarios = "scenarios: { own: { executor: 'per-vu-iterations', vus: 2 } }";
    // (script options, command line, expected number of VUs and of iterations)
    let cases = [
        ("", "s.js --vus 5", 5),
        ("vus: 4", "s.js", 4),
        ("", "K6_VUS=3 s.js", 3),
        ("", "s.js", 1),
        (scenarios, "s.js -u 5", 2),
    ];

    for_each_concurrent(cases, async |(options, line, count)| {
        let folder = write_script(&format!(
            "export const options = {{ {options} }}; export default () => console.log('of', \
             exec.instance.vusInitialized);"
        ));
        let (status, output) = run_loadtest(folder.path(), line).await;
        assert_eq!(status, Some(exit::OK), "{line}");
        assert_eq!(output.matches(&format!("] of {count}\n")).count(), count, "{line}");
        assert_eq!(output.contains("the flag for `vus`: `vus` has no effect beside"), options == scenarios);
    })
    .await;
}

#[tokio::test]
async fn text_is_encoded_and_decoded_as_the_standard_says() {
    // (JavaScript expression, its value)
    let cases = [
        ("[...new TextEncoder().encode('aé€😀')]", json!([97, 195, 169, 226, 130, 172, 240, 159, 152, 128])),
        (
            "[[...new TextEncoder().encode('\\ud800')], new TextEncoder().encode().length]",
            json!([[239, 191, 189], 0]),
        ),
        ("new TextEncoder().encodeInto('a😀b', new Uint8Array(4))", json!({ "read": 1, "written": 1 })),
        ("decode([0xef, 0xbb, 0xbf, 104, 0, 0xff, 0xe2, 0x82])", json!("h\0\u{fffd}\u{fffd}")),
        ("decode([0xef, 0xbb, 0xbf, 104], 'UTF8', { ignoreBOM: true })", json!("\u{feff}h")),
        (
            "[decode([0xff, 0xfe, 104, 0], 'utf-16'), decode([0xd8, 0x3d, 0xde, 0, 0xd8, 0], 'utf-16be')]",
            json!(["h", "😀\u{fffd}"]),
        ),
        (
            "new TextDecoder().decode(new DataView(new Uint8Array([1, 104, 105, 2]).buffer, 1, 2))",
            json!("hi"),
        ),
        (
            "[() => decode([0xe2, 0x82], 'utf-8', { fatal: true }), () => decode([], 'utf-7')].map(thrown)",
            json!(["TypeError", "RangeError"]),
        ),
        (
            "byteByByte([0xef, 0xbb, 0xbf, 240, 159, 152, 128, 0xef, 0xbb, 0xbf], 'utf-8')",
            json!("😀\u{feff}"),
        ),
        ("[decode([90, 111, 0xeb], 'latin1'), new TextDecoder(' UTF8').encoding]", json!(["Zoë", "utf-8"])),
        ("oneAfterAnother([0xe2], [0xef, 0xbb, 0xbf, 104])", json!(["\u{fffd}", "h"])),
        ("byteByByte([0x3d, 0xd8, 0, 0xde, 104], 'utf-16le')", json!("😀\u{fffd}")),
        (
            "[new TextDecoder() instanceof TextDecoder, (globalThis.TextEncoder = 7, TextEncoder)]",
            json!([true, 7]),
        ),
        (
            "[new Set([1]).union(new Set([2])).size, Uint8Array.fromHex('ff').toBase64(), Error.isError(1)]",
            json!([2, "/w==", false]),
        ),
    ];
    let folder = write_script(&format!(
        "const decode = (bytes, ...settings) => new TextDecoder(...settings).decode(new Uint8Array(bytes));
         const thrown = (call) => {{ try {{ call(); }} catch (error) {{ return error.name; }} }};
         function byteByByte(bytes, encoding) {{
           const decoder = new TextDecoder(encoding);
           return bytes.map((byte) => decoder.decode(Uint8Array.of(byte), {{ stream: true }})).join('') + decoder.decode();
         }}
         function oneAfterAnother(...inputs) {{
           const decoder = new TextDecoder();
           return inputs.map((bytes) => decoder.decode(new Uint8Array(bytes)));
         }}
         export const handleSummary = () => ({{ stdout: JSON.stringify([{}]) }});",
        cases.each_ref().map(|(code, _)| *code).join(", ")
    ));

    let (_, output) = run_loadtest(folder.path(), "s.js").await;
    let results: Vec<Value> = serde_json::from_str(&output).unwrap();
    assert_eq!(results.len(), cases.len());
    for ((code, expected), result) in cases.iter().zip(results) {
        assert_eq!(&result, expected, "{code}");
    }
}

#[tokio::test]
async fn texts_are_sorted_as_in_k6() {
    // The script sorts words from a seeded generator. It then compares two encodings of `é`, which are equal
    // (0), and `a` with `B` (-1).
    let code = "
        let seed = 1;
        const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
        const signs = [...Array.from({ length: 95 }, (_, n) => String.fromCharCode(32 + n)), ...'aAbBeEáàâäÄãåéèêëñÑöüç\\t'];
        const word = (from) => Array.from({ length: 1 + below(3) }, () => from[below(from.length)]).join('');
        const words = [...signs, 'amount', 'Buyer', '', ...Array.from({ length: 120 }, (_, n) => word(n % 2 ? signs : [...'aAäÄeéb-_1']))];
        export default () => {
          const sorted = words.sort((a, b) => a.localeCompare(b));
          console.log('>> ' + encodeURIComponent(sorted.join('/')), 'é'.localeCompare('e\\u0301'), 'a'.localeCompare('B'));
        };";
    assert!(run_both(write_files(&[("s.js", code)]).path(), "s.js", exit::OK).await.ends_with(" 0 -1"));
}

#[tokio::test]
async fn a_space_in_a_query_is_encoded_with_a_warning_and_query_is_a_method() {
    let folder = write_script(
        "export default () => { console.log(http.query(`${__ENV.URL}/?q=a b`, 'x').body); \
         http.get(`${__ENV.URL}/a b?c`); };",
    );
    let (_, output) = run_loadtest(folder.path(), &format!("s.js -e URL={}", echo_server().await)).await;
    assert!(output.contains(r#""method":"QUERY""#), "{output}");
    assert!(output.contains("/?q=a%20b"), "{output}");
    assert_eq!(output.matches("a space in the query of a URL is sent as %20").count(), 1);
}

#[tokio::test]
async fn each_mode_of_the_summary_is_accepted() {
    #[derive(Debug, Clone, Copy, PartialEq)]
    struct Summary {
        has_sections: bool,
        has_minor_metrics: bool,
    }
    let compact = Summary { has_sections: true, has_minor_metrics: false };
    let full = Summary { has_sections: true, has_minor_metrics: true };
    let legacy = Summary { has_sections: false, has_minor_metrics: true };
    let cases = [
        ("K6_SUMMARY_MODE= s.js", Some(compact)),
        ("s.js --summary-mode=compact", Some(compact)),
        ("K6_SUMMARY_MODE=full s.js", Some(full)),
        ("s.js --summary-mode legacy", Some(legacy)),
        ("s.js --summary-mode disabled", None),
        ("s.js --no-summary", None),
    ];
    let url = echo_server().await;
    for_each_concurrent(cases, async |(line, expected)| {
        let folder = write_script(&format!("export default () => http.get('{url}');"));
        let (status, output) = run_loadtest(folder.path(), &format!("{line} --summary-export e.json")).await;
        let summary = output.contains("http_reqs").then(|| Summary {
            has_sections: output.contains("TOTAL"),
            has_minor_metrics: output.contains("http_req_sending"),
        });
        assert_eq!(status, Some(exit::OK), "{line}");
        assert_eq!(summary, expected, "{line}");
        assert_eq!(folder.path().join("e.json").exists(), expected.is_some(), "{line}");
    })
    .await;
}

#[tokio::test]
async fn the_summary_does_not_show_an_infinite_value_as_0() {
    let folder = write_script(
        "import { Trend } from 'k6/metrics'; const own = new Trend('own'); \
         export default () => own.add(1 / 0);",
    );
    assert!(run_loadtest(folder.path(), "s.js").await.1.contains("max=infinite"));
}

#[tokio::test]
async fn as_in_k6_an_export_that_is_switched_off_or_cannot_be_written_keeps_the_status_0() {
    let folder = write_script("");
    let (status, _) =
        run_loadtest(folder.path(), "K6_WEB_DASHBOARD=false K6_WEB_DASHBOARD_EXPORT=r.html s.js").await;
    assert_eq!(status, Some(exit::OK));
    assert!(!folder.path().join("r.html").exists());

    let (status, output) = run_loadtest(folder.path(), "K6_WEB_DASHBOARD_EXPORT=missing/r.html s.js").await;
    assert_eq!(status, Some(exit::OK));
    assert!(output.contains("cannot write the summary to missing/r.html"));
}

#[tokio::test]
async fn the_result_says_if_handle_summary_has_not_written_its_files() {
    // (environment variable, body of `handleSummary`, expected error)
    let cases = [
        (
            "",
            "({ a: `${data.metrics.http_req_sending.values.avg + \
             data.metrics.http_req_tls_handshaking.values.max}` })",
            None,
        ),
        (
            "",
            "({ a: data.metrics.missing.values })",
            Some("handleSummary failed, so its files were not written"),
        ),
        ("K6_HANDLE_SUMMARY_TIMEOUT=50ms ", "sleep(600)", Some("its files were not written")),
        ("", "({ 'missing/a': '' })", Some("cannot write the summary to missing/a")),
    ];
    let url = echo_server().await;
    for_each_concurrent(cases, async |(variable, code, error)| {
        let folder = write_script(&format!(
            "export const options = {{ thresholds: {{ iterations: ['count==1'] }} }};
             export default () => http.get('{url}'); export const handleSummary = (data) => {code};"
        ));
        let (status, output) =
            run_loadtest(folder.path(), &format!("{variable}s.js --report-file report.json")).await;
        let result = &crate::read_report(folder.path())["result"];
        assert_eq!(status, Some(exit::OK), "{code}");
        assert_eq!(result["verdict"], if error.is_some() { "unknown" } else { "pass" }, "{code}");
        assert_eq!(folder.path().join("a").exists(), error.is_none());
        if let Some(error) = error {
            let line = output.lines().find(|line| line.starts_with("Result: UNKNOWN")).unwrap_or_default();
            assert!(line.contains(error), "{output}");
            assert!(result["reason"].as_str().unwrap().contains(error), "{output}");
        }
    })
    .await;
}

#[tokio::test]
async fn the_web_dashboard_of_k6_exports_our_page_and_opens_or_says_why_it_cannot() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap().port();
    let free = testkit::free_ports(1)[0];
    // The `+` in the file name must be percent-encoded in `K6_OUT`, and nowhere else.
    let with_port = |port: &str| {
        format!("K6_WEB_DASHBOARD=true K6_WEB_DASHBOARD_EXPORT=r+1 K6_WEB_DASHBOARD_PORT={port} s.js")
    };
    // (command line, the only message about the dashboard)
    let cases = [
        (with_port(&free.to_string()), Some(format!("the dashboard is at http://127.0.0.1:{free}"))),
        (
            with_port(&taken.to_string()),
            Some(format!("the dashboard was not started: cannot listen on port {taken}")),
        ),
        (with_port("http"), Some("the dashboard was not started: `http` is not a port".to_owned())),
        (with_port("-1"), None),
        ("K6_WEB_DASHBOARD_EXPORT=r+1 s.js".to_owned(), None),
        (
            "K6_OUT=web-dashboard=port=-1&export=r%2B1&period=1s,json=o s.js".to_owned(),
            Some("`period` of web-dashboard has no".into()),
        ),
    ];
    let url = echo_server().await;
    for_each_concurrent(cases, async |(line, message)| {
        let folder = write_script(&format!("export default () => http.get('{url}');"));
        let (status, output) = run_loadtest(folder.path(), &line).await;
        let lines: Vec<_> = output.lines().filter(|line| line.to_lowercase().contains("dashboard")).collect();
        assert_eq!(status, Some(exit::OK), "{line}");
        assert_eq!(lines.len(), usize::from(message.is_some()), "{line}");
        assert!(message.is_none_or(|message| lines[0].contains(&message)), "{line}");

        let page = std::fs::read_to_string(folder.path().join("r+1")).unwrap();
        assert!(page.contains("Result: UNTESTED"), "{line}");
        assert!(page.contains("data-head=\"requests\">1<"), "{line}");
    })
    .await;
}
