//! Features that k6 added after the recorded version, and its summary and dashboard settings.

use serde_json::{Value, json};

use super::differential::{folder, ours, same};
use super::{echo_server, script};
use crate::for_each_at_once;

#[tokio::test]
async fn vus_alone_run_that_many_iterations_but_do_not_replace_scenarios() {
    let scenarios = "scenarios: { own: { executor: 'per-vu-iterations', vus: 2 } }";
    let cases = [
        ("", "s.js --vus 5", 5),
        ("vus: 4", "s.js", 4),
        ("", "K6_VUS=3 s.js", 3),
        ("", "s.js", 1),
        (scenarios, "s.js -u 5", 2),
    ];
    for_each_at_once(cases, async |(options, line, count)| {
        let folder = script(&format!(
            "export const options = {{ {options} }}; export default () => console.log('of', \
             exec.instance.vusInitialized);"
        ));
        let (status, printed) = ours(folder.path(), line).await;
        assert_eq!(status, Some(0), "{line}");
        assert_eq!(printed.matches(&format!("] of {count}\n")).count(), count, "{line}");
        assert_eq!(printed.contains("the flag for `vus`: `vus` has no effect beside"), options == scenarios);
    })
    .await;
}

#[tokio::test]
async fn text_is_encoded_and_decoded_as_the_standard_says() {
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
            "[() => decode([0xe2, 0x82], 'utf-8', { fatal: true }), () => decode([], 'latin1')].map(thrown)",
            json!(["TypeError", "RangeError"]),
        ),
        (
            "byteByByte([0xef, 0xbb, 0xbf, 240, 159, 152, 128, 0xef, 0xbb, 0xbf], 'utf-8')",
            json!("😀\u{feff}"),
        ),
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
    let folder = script(&format!(
        "const decode = (bytes, ...settings) => new TextDecoder(...settings).decode(new Uint8Array(bytes));
         const thrown = (call) => {{ try {{ call(); }} catch (error) {{ return error.name; }} }};
         function byteByByte(bytes, encoding) {{
           const decoder = new TextDecoder(encoding);
           return bytes.map((byte) => decoder.decode(Uint8Array.of(byte), {{ stream: true }})).join('') + decoder.decode();
         }}
         export const handleSummary = () => ({{ stdout: JSON.stringify([{}]) }});",
        cases.each_ref().map(|case| case.0).join(", ")
    ));
    let results: Vec<Value> = serde_json::from_str(&ours(folder.path(), "s.js").await.1).unwrap();
    assert_eq!(results.len(), cases.len());
    cases.iter().zip(results).for_each(|((code, expected), result)| assert_eq!(&result, expected, "{code}"));
}

#[tokio::test]
async fn texts_are_sorted_as_in_k6() {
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
    assert!(same(folder(&[("s.js", code)]).path(), "s.js", 0).await.ends_with(" 0 -1"));
}

#[tokio::test]
async fn a_space_in_a_query_is_encoded_with_a_warning_and_query_is_a_method() {
    let folder = script(
        "export default () => { console.log(http.query(`${__ENV.URL}/?q=a b`, 'x').body); \
         http.get(`${__ENV.URL}/a b?c`); };",
    );
    let (_, printed) = ours(folder.path(), &format!("s.js -e URL={}", echo_server().await)).await;
    assert!(printed.contains(r#""method":"QUERY""#), "{printed}");
    assert!(printed.contains("/?q=a%20b"), "{printed}");
    assert_eq!(printed.matches("a space in the query of a URL is sent as %20").count(), 1);
}

#[tokio::test]
async fn each_mode_of_the_summary_is_accepted() {
    // Whether the summary has its sections, and the less important metrics.
    let cases = [
        ("K6_SUMMARY_MODE= s.js", Some((true, false))),
        ("s.js --summary-mode=compact", Some((true, false))),
        ("K6_SUMMARY_MODE=full s.js", Some((true, true))),
        ("s.js --summary-mode legacy", Some((false, true))),
        ("s.js --summary-mode disabled", None),
        ("s.js --no-summary", None),
    ];
    let url = echo_server().await;
    for_each_at_once(cases, async |(line, expected)| {
        let folder = script(&format!("export default () => http.get('{url}');"));
        let (status, printed) = ours(folder.path(), &format!("{line} --summary-export e.json")).await;
        let shown = printed
            .contains("http_reqs")
            .then(|| (printed.contains("TOTAL"), printed.contains("http_req_sending")));
        assert_eq!(status, Some(0), "{line}");
        assert_eq!(shown, expected, "{line}");
        assert_eq!(folder.path().join("e.json").exists(), expected.is_some(), "{line}");
    })
    .await;
}

#[tokio::test]
async fn the_summary_does_not_show_an_infinite_value_as_0() {
    let folder = script(
        "import { Trend } from 'k6/metrics'; const own = new Trend('own'); export default () => own.add(1 / \
         0);",
    );
    assert!(ours(folder.path(), "s.js").await.1.contains("max=infinite"));
}

#[tokio::test]
async fn as_in_k6_an_export_that_is_switched_off_or_cannot_be_written_keeps_the_status_0() {
    let folder = script("");
    let (status, _) = ours(folder.path(), "K6_WEB_DASHBOARD=false K6_WEB_DASHBOARD_EXPORT=r.html s.js").await;
    assert_eq!(status, Some(0));
    assert!(!folder.path().join("r.html").exists());
    let (status, printed) = ours(folder.path(), "K6_WEB_DASHBOARD_EXPORT=missing/r.html s.js").await;
    assert_eq!(status, Some(0));
    assert!(printed.contains("cannot write the summary to missing/r.html"));
}

#[tokio::test]
async fn the_result_says_if_handle_summary_has_not_written_its_files() {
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
    for_each_at_once(cases, async |(variable, code, why)| {
        let folder = script(&format!(
            "export const options = {{ thresholds: {{ iterations: ['count==1'] }} }};
             export default () => http.get('{url}'); export const handleSummary = (data) => {code};"
        ));
        let (status, printed) =
            ours(folder.path(), &format!("{variable}s.js --report-file report.json")).await;
        let result = &crate::report(folder.path())["result"];
        assert_eq!(status, Some(0), "{code}");
        assert_eq!(result["verdict"], why.map_or("pass", |_| "unknown"), "{code}");
        assert_eq!(folder.path().join("a").exists(), why.is_none());
        let line = printed.lines().find(|line| line.starts_with("Result: UNKNOWN")).unwrap_or_default();
        assert!(
            why.is_none_or(|why| line.contains(why) && result["reason"].as_str().unwrap().contains(why)),
            "{printed}"
        );
    })
    .await;
}

#[tokio::test]
async fn the_web_dashboard_of_k6_exports_our_page_and_opens_or_says_why_it_cannot() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (taken, free) = (taken.local_addr().unwrap().port(), testkit::free_ports(1)[0]);
    let with_port = |port: &str| {
        format!("K6_WEB_DASHBOARD=true K6_WEB_DASHBOARD_EXPORT=r+1 K6_WEB_DASHBOARD_PORT={port} s.js")
    };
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
    for_each_at_once(cases, async |(line, message)| {
        let folder = script(&format!("export default () => http.get('{url}');"));
        let (status, printed) = ours(folder.path(), &line).await;
        let lines: Vec<_> =
            printed.lines().filter(|line| line.to_lowercase().contains("dashboard")).collect();
        assert_eq!(status, Some(0), "{line}");
        assert_eq!(lines.len(), message.iter().count(), "{line}");
        assert!(message.is_none_or(|message| lines[0].contains(&message)), "{line}");
        let page = std::fs::read_to_string(folder.path().join("r+1")).unwrap();
        assert!(page.contains("Result: UNTESTED"), "{line}");
        assert!(page.contains("data-head=\"requests\">1<"), "{line}");
    })
    .await;
}
