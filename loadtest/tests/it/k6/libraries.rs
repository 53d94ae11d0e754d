//! Imports in k6 scripts: CommonJS and UMD files, missing exports, and the advice for unloadable modules.

use std::path::Path;

use super::differential::{run_both, run_both_with, run_loadtest, write_files};
use crate::{exit, for_each_concurrent};

const DEFAULT_FUNCTION: &str = "export default function () {}";

#[tokio::test]
async fn commonjs_and_umd_files_run_by_import_and_by_require() {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/k6/scripts");
    let lines = run_both(&scripts, "libraries.js", exit::OK).await;
    assert!(lines.contains(r#"order: ["first","plain","last"]"#), "{lines}");
    assert!(!lines.contains("throws"), "{lines}");
}

#[tokio::test]
async fn the_script_itself_may_be_commonjs() {
    let code = "const { check } = require('k6');
        const { seats } = require('./module.js');
        exports.options = { iterations: 2, thresholds: { checks: ['rate==1'] } };
        exports.setup = () => seats;
        module.exports.default = (data) => { console.log('>>', data, exports.options.iterations); check(0, { ok: false }); };";
    let files = write_files(&[
        ("s.js", code),
        ("module.js", "import { count } from './count.js'; export const seats = count;"),
        ("count.js", "exports.count = 7;"),
        ("function.js", "module.exports = function () {};"),
    ]);
    // The script logs its 7 seats, and the 3 iterations from `-i`, which override its own option.
    assert_eq!(run_both(files.path(), "s.js -i 3", exit::K6_THRESHOLDS).await, "7 3");
    run_both(files.path(), "function.js", exit::K6_OTHER).await;
}

/// The VU that reads the options compiles the modules, and all later ones load their bytecode.
#[tokio::test]
async fn each_vu_gets_its_own_modules_with_their_source_text_and_line_numbers() {
    let files = write_files(&[
        (
            "s.js",
            "import * as cycle from './a.js';
            const describe = () => [cycle.count(), cycle.other(), `${cycle.other}`, cycle.line()].join(' | ');
            console.log('>>', __VU, describe(), import.meta.resolve('./a.js').endsWith('/a.js'));
            export default async () => console.log('>>', __VU, (await import('./late.js')).count());",
        ),
        (
            "a.js",
            "export * from './b.js';
            let calls = await 0;
            export const count = () => ++calls;",
        ),
        (
            "b.js",
            "import { count } from './a.js';
            export const other = () => count();
            export const line = () => new Error().stack.match(/b.js:\\d+/)[0];",
        ),
        ("late.js", "export { count } from './a.js';"),
    ]);
    let (status, output) = run_loadtest(files.path(), "s.js --vus 2 --iterations 2").await;

    assert_eq!(status, Some(exit::OK), "{output}");
    for vu in 0..=2 {
        assert!(output.contains(&format!(">> {vu} 1 | 2 | () => count() | b.js:3 true")), "{output}");
    }
    // Only an iteration imports `late.js`, so it has no bytecode. Either VU may run the first one.
    assert!(output.contains(">> 1 3\n") || output.contains(">> 2 3\n"), "{output}");
}

#[tokio::test]
async fn a_name_that_a_module_lacks_is_an_error_only_for_an_es_module() {
    // A long path must work too, although the JavaScript engine truncates it in its error message.
    let long_path = format!("{}/library.js", "long".repeat(20));
    let long_import = format!("import {{ a, nope }} from './{long_path}'; console.log('>>', a, nope);");
    // (code, exit status, what the script logs after `>>`)
    let cases = [
        ("import { nope, sleep } from 'k6'; import { none } from 'k6/http'; sleep(0);", exit::OK, ""),
        (
            "import { a } from 'k6'; import { b, TLS_1_2 } from 'k6/http'; console.log('>>', a, b, TLS_1_2);",
            exit::OK,
            "null undefined tls1.2",
        ),
        ("import { nope } from 'k6'; nope();", exit::K6_SCRIPT, ""),
        ("import { nope } from 'k6'; export function later() { nope(); }", exit::OK, ""),
        (&long_import, exit::OK, "1 undefined"),
        ("import { nope } from './module.js';", exit::K6_SCRIPT, ""),
        ("import nope from './module.js';", exit::K6_SCRIPT, ""),
    ];

    for_each_concurrent(cases, async |(code, status, lines)| {
        let code = format!("{code}\n{DEFAULT_FUNCTION}");
        let files = write_files(&[
            ("s.js", &code),
            (&long_path, "exports.a = 1;"),
            ("module.js", "export const a = 1;"),
        ]);
        // With automatic extension resolution, k6 would exit with 255 in the last two cases.
        assert_eq!(
            run_both(files.path(), "K6_AUTO_EXTENSION_RESOLUTION=false s.js", status).await,
            lines,
            "{code}"
        );
    })
    .await;
}

#[tokio::test]
async fn what_cannot_be_loaded_is_named_with_the_next_step() {
    let utils = "https://jslib.k6.io/k6-utils/1.4.0/index.js";
    let parser = "https://jslib.k6.io/papaparse/5.1.1/index.js";
    let advice = |file, url| format!("`curl -fLo {file} {url}`, and import './{file}'");
    // (code, exit status, message)
    let cases: [(&str, i32, &str); 11] = [
        (
            &format!("import {{ parseDuration, nope }} from '{utils}';"),
            exit::OK,
            "s.js:1: `nope` is not exported by",
        ),
        (
            &format!(
                "import utils from '{utils}'; console.log(utils.randomItem(['a']), \
                 require('{utils}').randomItem(['b']));"
            ),
            exit::OK,
            "a b",
        ),
        (
            &format!("import * as all from '{utils}'; try {{ all.parseDuration('1s'); }} catch {{}}"),
            exit::K6_SCRIPT,
            &advice("k6-utils.js", utils),
        ),
        (
            &format!("import {{ parseDuration }} from '{utils}'; parseDuration();"),
            exit::K6_SCRIPT,
            &advice("k6-utils.js", utils),
        ),
        (&format!("require('{utils}').parseDuration();"), exit::K6_SCRIPT, &advice("k6-utils.js", utils)),
        (&format!("import Papa from '{parser}';"), exit::K6_SCRIPT, &advice("papaparse.js", parser)),
        ("try { require('k6/ws'); } catch {}", exit::K6_SCRIPT, "the module k6/ws is not supported"),
        ("try { require('fs'); } catch (error) { console.log(error); }", exit::OK, "name a file by its path"),
        ("import './throws.js';", exit::K6_SCRIPT, "Error: broken\n    at throws.js:2:"),
        ("import './cycle.js';", exit::K6_SCRIPT, "`require('./s.js')` in a cycle of imports with cycle.js"),
        ("require('./s.js');", exit::K6_SCRIPT, "in a cycle of imports with s.js"),
    ];

    for_each_concurrent(cases, async |(code, expected_status, message)| {
        let files = write_files(&[
            ("s.js", &format!("{code}\n{DEFAULT_FUNCTION}")),
            ("throws.js", "exports.a = 1;\nthrow new Error('broken');"),
            ("cycle.js", "require('./s.js');"),
        ]);
        let (status, output) = run_loadtest(files.path(), "s.js").await;
        assert_eq!(status, Some(expected_status), "{code}: {output}");
        assert!(output.contains(message), "{code}: {output}");
    })
    .await;
}

#[tokio::test]
async fn typescript_is_refused_with_a_command() {
    let (status, output) = run_loadtest(write_files(&[("s.ts", DEFAULT_FUNCTION)]).path(), "s.ts").await;
    assert_eq!(status, Some(exit::K6_OTHER));
    assert!(output.contains("`npx esbuild "));
    assert!(output.contains("s.bundle.js"));
}

/// Needs access to the npm registry.
#[tokio::test]
#[ignore = "slow"]
async fn the_suggested_typescript_bundle_gives_the_same_verdict_as_k6() {
    let code = "import http from 'k6/http';
        import type { Options } from 'k6/options';
        import { Seat } from './lib/seat.ts';
        import { verify } from './lib/verify.js';
        const row: string = open('./row.txt');
        export const options: Options = { thresholds: { checks: ['rate==1'] } };
        export default function (): void { console.log('>>', row, Seat.Sold, typeof http.get, verify(false)); }";
    let files = write_files(&[
        ("tests/s.ts", code),
        ("tests/row.txt", "A"),
        ("tests/lib/seat.ts", "export enum Seat { Free, Sold }"),
        ("tests/lib/verify.js", "const k6 = require('k6'); exports.verify = (ok) => k6.check(ok, { ok });"),
    ]);
    let (status, output) = run_loadtest(files.path(), "tests/s.ts").await;
    assert_eq!(status, Some(exit::K6_OTHER));
    assert!(output.contains("and run tests/s.bundle.js"));

    let shell = async |command: &str| {
        let mut shell = testkit::command("sh");
        // npm needs these to find its cache, and to reach its registry.
        shell.envs(testkit::inherited(&["HOME", "HTTPS_PROXY", "NODE_EXTRA_CA_CERTS"]));
        shell.args(["-c", command]).env("npm_config_yes", "true").env("npm_config_prefer_offline", "true");
        crate::run(shell.current_dir(files.path()).kill_on_drop(true)).await.0
    };
    if shell("npx esbuild --version").await != Some(0) {
        return testkit::skip("npx, and the package esbuild from its registry");
    }
    let suggested_command = output.split('`').nth(1).unwrap();
    assert_eq!(shell(suggested_command).await, Some(0));
    assert_eq!(
        run_both_with(files.path(), ["tests/s.bundle.js", "tests/s.ts"], exit::K6_THRESHOLDS).await,
        "A 1 function false"
    );
}
