//! Values that leave the JavaScript engine are converted as in k6: the result of `setup`, options, forms,
//! console output and hashes.

use std::path::Path;

use super::differential::{run_both, run_loadtest, write_files};
use super::echo_server;
use crate::{exit, for_each_concurrent};

/// Compares a checked-in script's results with those of k6. Returns the lines that it marked with `>>`.
async fn run_both_on_file(line: &str) -> String {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/k6/scripts");
    run_both(&scripts, &format!("BASE_URL={} {line}", echo_server().await), exit::OK).await
}

#[tokio::test]
async fn the_result_of_setup_reaches_the_vus_teardown_and_the_summary_in_the_same_form() {
    let lines = run_both_on_file("TZ=UTC setup-data.js").await;
    for phase in ["iteration", "teardown", "summary"] {
        assert!(lines.contains(&format!(r#"{phase} set: [1,["a"]]"#)), "{lines}");
    }
}

#[tokio::test]
async fn a_large_member_of_the_result_of_setup_behaves_like_a_small_one() {
    let files = write_files(&[(
        "s.js",
        "export const setup = () => Object.fromEntries([...'abcdefg'].map((name) => [name, 'x'.repeat(__ENV.SIZE)]));
        export default (data) => {
          Object.create(data).a = 'child';
          data.b = 'new';
          delete data.c;
          Object.defineProperty(data, 'd', { writable: false });
          const own = Object.getOwnPropertyDescriptor(data, 'e');
          Object.freeze(data);
          const lengths = (object) => JSON.stringify(object).replace(/x+/g, (text) => text.length == __ENV.SIZE);
          console.log('>>', Reflect.set(data, 'f', 1), lengths(own.value), lengths(data));
        };",
    )]);
    for size in [1, 20_000] {
        let (_, output) = run_loadtest(files.path(), &format!("-e SIZE={size} s.js")).await;
        let expected =
            r#">> false "true" {"a":"true","b":"new","d":"true","e":"true","f":"true","g":"true"}"#;
        assert!(output.contains(expected), "{output}");
    }
}

/// k6 1.2 gives the same result, but is not run here: it calls the getter while it stops `setup`, and
/// sometimes crashes.
#[tokio::test]
async fn a_getter_in_the_result_of_setup_becomes_its_value() {
    let files = write_files(&[(
        "s.js",
        "export const setup = () => ({ get own() { return 1; } });
        export default (data) => console.log('>>', JSON.stringify(data));",
    )]);
    let (status, output) = run_loadtest(files.path(), "s.js").await;
    assert_eq!(status, Some(exit::OK), "{output}");
    assert!(output.contains(r#">> {"own":1}"#), "{output}");
}

#[tokio::test]
async fn a_date_from_setup_is_in_local_time() {
    let files = write_files(&[(
        "s.js",
        "export const setup = () => new Date(0); export default (date) => console.log('>>', date);",
    )]);
    if !Path::new("/usr/share/zoneinfo/America/St_Johns").exists() {
        return testkit::skip("the files of the time zones; install the package tzdata");
    }
    assert_eq!(
        run_both(files.path(), "TZ=America/St_Johns s.js", exit::OK).await,
        "1969-12-31T20:30:00-03:30"
    );
}

#[tokio::test]
async fn a_result_of_setup_that_is_not_data_ends_the_test_without_teardown() {
    // (what `setup` returns, how the error describes it)
    let cases = [
        ("{ seats: [1, NaN] }", "NaN at `seats.1`"),
        ("1 / 0", "Infinity"),
        ("{ toJSON: () => 1 }", "a function at `toJSON`"),
        ("(globalThis.list = []).push(list) && list", "an object that contains itself at `0`"),
        ("new Date(1e15)", "a date outside of"),
    ];

    for_each_concurrent(cases, async |(value, found)| {
        let code = format!(
            "export const setup = () => ({value});
             export default () => console.log('>> iteration');
             export const teardown = () => console.log('>> teardown');"
        );
        let files = write_files(&[("s.js", &code)]);
        assert_eq!(run_both(files.path(), "s.js", exit::K6_OTHER).await, "");

        let message = format!("s.js:1: the result of setup() must be plain data: found {found}");
        assert!(run_loadtest(files.path(), "s.js").await.1.contains(&message), "{value}");
    })
    .await;
}

#[tokio::test]
async fn options_are_converted_like_the_result_of_setup() {
    let cases = [
        (
            "{ iterations: 2n, vus: undefined, thresholds: { iterations: new Set(['count<2']) } }",
            exit::K6_THRESHOLDS,
        ),
        ("{ iterations: () => 2 }", exit::K6_OTHER),
        ("null", exit::OK),
    ];

    for_each_concurrent(cases, async |(options, status)| {
        let code = format!("export const options = {options}; export default function () {{}}");
        run_both(write_files(&[("s.js", &code)]).path(), "s.js", status).await;
    })
    .await;
}

#[tokio::test]
async fn forms_shared_arrays_and_the_console_convert_values_in_the_same_way() {
    let lines = run_both_on_file("TZ=UTC conversions.js").await;
    assert!(lines.contains(r#"set: "seat=1&seat=2""#), "{lines}");
}

#[tokio::test]
async fn each_object_of_the_api_converts_to_text_in_the_same_way() {
    let lines = run_both_on_file("objects.js").await;
    assert!(lines.contains(r#"tags in a template: "[object Object]""#), "{lines}");
}

#[tokio::test]
async fn hashes_and_hmacs_are_the_same() {
    let lines = run_both_on_file("hashes.js").await;
    // A test vector from RFC 1320.
    assert!(lines.contains(r#"md4: ["a448017aaf21d8525fc10ae87aa6729d""#), "{lines}");
}
