//! Where `loadtest run` gets k6's options: the configuration file, the script, `K6_…` variables and flags.

use super::differential::{run_both, run_loadtest, write_files};
use crate::{exit, for_each_concurrent};

/// A script that takes its own options from the JSON in the variable `OWN`, and logs the effective ones.
const SCRIPT: &str = "import exec from 'k6/execution';
export const options = JSON.parse(__ENV.OWN || '{}');
export default function () {
  const { scenarios, userAgent } = exec.test.options;
  const tags = Object.entries(options.tags || {}).sort().join(' ');
  console.log(`>> ${Object.values(scenarios)[0].iterations || 1} iterations, tags [${tags}], agent ${userAgent || '-'}`);
}";

/// A configuration file. Its threshold is missed if the iterations have the tag `from:file`.
const CONFIG: &str = r#"{
  "iterations": 2, "tags": { "from": "file" }, "userAgent": "file",
  "thresholds": { "iterations{from:file}": ["count<1"] }
}"#;

#[tokio::test]
async fn the_script_replaces_the_configuration_and_variables_and_flags_replace_both() {
    let files = write_files(&[("s.js", SCRIPT), ("c.json", CONFIG)]);
    let from_file = "2 iterations, tags [from,file], agent file";
    // (command line, exit status, options in effect)
    let cases = [
        ("K6_CONFIG=c.json s.js", exit::K6_THRESHOLDS, from_file),
        ("K6_CONFIG=missing.json s.js -c c.json", exit::K6_THRESHOLDS, from_file),
        ("s.js -e K6_CONFIG=c.json", exit::OK, "1 iterations, tags [], agent -"),
        (r#"OWN={"tags":{},"thresholds":null} s.js --config c.json"#, exit::K6_THRESHOLDS, from_file),
        (r#"OWN={"thresholds":{}} s.js -c c.json"#, exit::OK, from_file),
        (
            r#"OWN={"iterations":3,"tags":{"a":"1"}} s.js -c c.json"#,
            exit::OK,
            "3 iterations, tags [a,1], agent file",
        ),
        (
            r#"OWN={"scenarios":{"a":{"executor":"per-vu-iterations"}}} s.js -c c.json"#,
            exit::K6_THRESHOLDS,
            "1 iterations, tags [from,file], agent file",
        ),
        (
            r#"OWN={"tags":{"a":"1"}} K6_TAGS=from:file,b: K6_USER_AGENT=1.50 K6_ITERATIONS=4 s.js -c c.json"#,
            exit::K6_THRESHOLDS,
            "4 iterations, tags [b, from,file], agent 1.50",
        ),
        (
            "K6_TAGS=from:file K6_ITERATIONS=4 s.js -c c.json --tag a=1 -i 5",
            exit::OK,
            "5 iterations, tags [a,1], agent file",
        ),
        ("K6_TAGS= s.js -c c.json", exit::K6_THRESHOLDS, from_file),
        ("s.js -e K6_TAGS=a:1", exit::OK, "1 iterations, tags [a,1], agent -"),
        (
            r#"K6_INCLUDE_SYSTEM_ENV_VARS=false OWN={"iterations":3} K6_TAGS=a:1 s.js -e K6_USER_AGENT=flag"#,
            exit::OK,
            "1 iterations, tags [a,1], agent -",
        ),
    ];

    for_each_concurrent(cases, async |(line, status, in_effect)| {
        assert_eq!(run_both(files.path(), line, status).await, in_effect, "{line}");
    })
    .await;
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn the_default_configuration_applies_unless_another_is_named() {
    // What `k6 cloud login` writes, shortened.
    let login = r#"{ "vus": null, "dns": { "ttl": null }, "out": [], "collectors": { "cloud": { "token": "hunter2" } } }"#;
    let cases = [".config/k6/config.json", ".config/loadimpact/k6/config.json"];
    for_each_concurrent(cases, async |config_path| {
        let files = write_files(&[("s.js", SCRIPT), (config_path, CONFIG), ("login.json", login)]);
        let path = files.path();
        let named = "s.js -c login.json";
        let (_, _, (_, with_default), (_, with_named)) = tokio::join!(
            run_both(path, "s.js", exit::K6_THRESHOLDS),
            run_both(path, named, exit::OK),
            run_loadtest(path, "s.js"),
            run_loadtest(path, named)
        );

        assert!(with_default.contains(&format!("{config_path}, the default configuration")));
        assert!(!with_named.contains("WARN"));
    })
    .await;
}

#[tokio::test]
async fn a_wrong_setting_ends_the_test_and_is_named() {
    let files = write_files(&[
        ("s.js", SCRIPT),
        ("empty.json", ""),
        ("comma.json", "{\n\"vus\": 1,\n}"),
        ("list.json", "[]"),
        ("value.json", "{\n\"duration\": \"soon\" }"),
    ]);
    let cases = [
        ("K6_CONFIG=missing.json s.js", "cannot read missing.json"),
        ("K6_CONFIG= s.js", "K6_CONFIG is empty"),
        ("s.js -c empty.json", "empty.json:1: "),
        ("s.js -c comma.json", "comma.json:3: trailing comma"),
        ("s.js -c list.json", "list.json:1: expected an object"),
        ("s.js -c value.json", "value.json:2: duration: `soon` is not a duration"),
        ("K6_TAGS=a=1 s.js", "K6_TAGS: write tags as name:value"),
        ("K6_TAGS=a:b:c s.js", "K6_TAGS: write tags as name:value"),
        ("K6_VUS=many s.js", "K6_VUS: expected a whole number"),
        ("K6_THROW=yes s.js", "K6_THROW: expected true or false"),
    ];

    for_each_concurrent(cases, async |(line, message)| {
        run_both(files.path(), line, exit::K6_OPTIONS).await;
        assert!(run_loadtest(files.path(), line).await.1.contains(message), "{line}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn no_variable_is_ignored_silently_and_no_warning_shows_its_value() {
    let files = write_files(&[("s.js", "export default function () {}")]);

    // Unsupported variables end the run.
    let unsupported = "BLACKLIST_IPS BLOCK_HOSTNAMES CONSOLE_OUTPUT DNS HOSTS HTTP_DEBUG LINGER LOCAL_IPS \
        PAUSED THRESHOLDS TLSAUTH TLS_CIPHER_SUITES";
    for_each_concurrent(unsupported.split(' '), async |name| {
        let (status, output) = run_loadtest(files.path(), &format!("K6_{name}=hunter2 s.js")).await;
        assert_eq!(status, Some(exit::K6_OPTIONS));
        assert!(output.contains(&format!("K6_{name}: this")));
        assert!(!output.contains("hunter2"));
    })
    .await;

    // Variables without an effect get a warning.
    let without_effect =
        ["K6_CLOUD_TOKEN", "K6_FEATURES", "K6_NEW_MACHINE_READABLE_SUMMARY", "K6_TLS_VERSION", "K6_VSU"];
    let variables = without_effect.map(|name| format!("{name}=hunter2")).join(" ");
    let line = format!("{variables} s.js -e K6_NO_THRESHOLDS=hunter2");
    let (status, output) = run_loadtest(files.path(), &line).await;
    assert_eq!(status, Some(exit::OK));
    assert!(output.contains("-e K6_NO_THRESHOLDS only"));
    assert!(!output.contains("hunter2"));
    assert!(
        without_effect.iter().all(|name| output.contains(&format!("{name}: this variable has no effect")))
    );

    // The error for a misspelled variable names the right one.
    let (status, output) = run_loadtest(files.path(), "K6_MAXREDIRECTS=many s.js").await;
    assert_eq!(status, Some(exit::K6_OPTIONS));
    assert!(output.contains("but k6 reads only K6_MAX_REDIRECTS"));

    // Supported variables get no warning.
    let applied =
        "K6_INSECURE_SKIP_TLS_VERIFY=true K6_BATCH_PER_HOST=2 K6_NO_COLOR=true K6_PAUSED=false s.js";
    let (status, output) = run_loadtest(files.path(), applied).await;
    assert_eq!(status, Some(exit::OK));
    assert!(!output.contains("WARN"));
}

#[tokio::test]
async fn each_supported_option_has_the_flag_of_k6_and_a_switch_may_have_a_value() {
    let code = "import exec from 'k6/execution';
        export const options = { throw: true, insecureSkipTLSVerify: true, thresholds: { iterations: ['count<1'] } };
        export default () => __ENV.NAMES.split(',').forEach((it) => console.log(`>> ${it} ${exec.test.options[it]}`));";
    let files = write_files(&[("s.js", code)]);
    // (flags, resulting options as comma-separated `name value` pairs, exit status)
    let cases = [
        (
            "--summary-time-unit ms --rps 5 --batch 2 --batch-per-host 1 --max-redirects 0 --user-agent 1.0",
            "batch 2,batchPerHost 1,maxRedirects 0,rps 5,summaryTimeUnit ms,userAgent 1.0",
            exit::K6_THRESHOLDS,
        ),
        (
            "--no-setup --no-teardown=true --discard-response-bodies --no-connection-reuse \
             --no-vu-connection-reuse",
            "discardResponseBodies true,noConnectionReuse true,noSetup true,\
             noTeardown true,noVUConnectionReuse true",
            exit::K6_THRESHOLDS,
        ),
        (
            "--min-iteration-duration 1ms --system-tags url --quiet=true --no-thresholds=true",
            "minIterationDuration 1ms,systemTags url",
            exit::OK,
        ),
        (
            "--throw=false --insecure-skip-tls-verify=false --no-thresholds=false",
            "insecureSkipTLSVerify false,throw false",
            exit::K6_THRESHOLDS,
        ),
    ];

    for_each_concurrent(cases, async |(flags, options, status)| {
        let names: Vec<_> = options.split(',').map(|option| option.split(' ').next().unwrap()).collect();
        let line = format!("NAMES={} s.js {flags}", names.join(","));
        assert_eq!(run_both(files.path(), &line, status).await, options.replace(',', "\n"));
    })
    .await;

    let (status, output) = run_loadtest(files.path(), "s.js --no-thresholds=flase").await;
    assert_eq!(status, Some(exit::K6_OTHER), "{output}");
    assert!(output.contains("invalid value 'flase'"), "{output}");
}

#[tokio::test]
async fn the_line_of_a_metric_begins_with_its_name_also_if_it_has_a_threshold() {
    let code = "export const options = { thresholds: { iteration_duration: ['avg<60000'] } };
        export default function () {}";
    let files = write_files(&[("s.js", code)]);
    let cases = [("compact", "    "), ("full", "    "), ("legacy", "   ✓ ")];
    for_each_concurrent(cases, async |(mode, prefix)| {
        let (_, output) =
            run_loadtest(files.path(), &format!("s.js --summary-mode {mode} --summary-time-unit s")).await;
        let line = output
            .lines()
            .find(|line| line.starts_with(&format!("{prefix}iteration_duration...")))
            .expect(mode);
        let average = line.split_once(": avg=").expect(line).1;
        let seconds = average.split_once('s').expect(line).0;

        assert!(seconds.parse::<f64>().is_ok(), "{line}");
        assert!(!line.contains("ms"), "{line}");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow"]
async fn without_a_summary_the_thresholds_still_count() {
    let code = "export const options = { thresholds: { iterations: ['count<1'] } };
        export default function () {}
        export const handleSummary = () => ({ stdout: '>> summary\\n' });";
    let files = write_files(&[("s.js", code)]);
    assert_eq!(run_both(files.path(), "K6_NO_SUMMARY=false s.js", exit::K6_THRESHOLDS).await, "summary");
    assert_eq!(
        run_both(files.path(), "K6_NO_SUMMARY=true s.js --summary-export out.json", exit::K6_THRESHOLDS)
            .await,
        ""
    );
    assert!(!files.path().join("out.json").exists());
}
