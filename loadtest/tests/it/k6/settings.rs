//! The configuration file, the `K6_…` variables, and the flags that set options.

use super::differential::{folder, ours, same};
use crate::for_each_at_once;

/// Exports the options of the variable `OWN`, and logs the ones in effect.
const SCRIPT: &str = "import exec from 'k6/execution';
export const options = JSON.parse(__ENV.OWN || '{}');
export default function () {
  const { scenarios, userAgent } = exec.test.options;
  const tags = Object.entries(options.tags || {}).sort().join(' ');
  console.log(`>> ${Object.values(scenarios)[0].iterations || 1} iterations, tags [${tags}], agent ${userAgent || '-'}`);
}";
/// Its threshold is missed if the iterations have its tag.
const CONFIG: &str = r#"{
  "iterations": 2, "tags": { "from": "file" }, "userAgent": "file",
  "thresholds": { "iterations{from:file}": ["count<1"] }
}"#;

#[tokio::test]
async fn the_script_replaces_the_configuration_and_variables_and_flags_replace_both() {
    let files = folder(&[("s.js", SCRIPT), ("c.json", CONFIG)]);
    let of_file = "2 iterations, tags [from,file], agent file";
    let cases = [
        ("K6_CONFIG=c.json s.js", 99, of_file),
        ("K6_CONFIG=missing.json s.js -c c.json", 99, of_file),
        ("s.js -e K6_CONFIG=c.json", 0, "1 iterations, tags [], agent -"),
        (r#"OWN={"tags":{},"thresholds":null} s.js --config c.json"#, 99, of_file),
        (r#"OWN={"thresholds":{}} s.js -c c.json"#, 0, of_file),
        (
            r#"OWN={"iterations":3,"tags":{"a":"1"}} s.js -c c.json"#,
            0,
            "3 iterations, tags [a,1], agent file",
        ),
        (
            r#"OWN={"scenarios":{"a":{"executor":"per-vu-iterations"}}} s.js -c c.json"#,
            99,
            "1 iterations, tags [from,file], agent file",
        ),
        (
            r#"OWN={"tags":{"a":"1"}} K6_TAGS=from:file,b: K6_USER_AGENT=1.50 K6_ITERATIONS=4 s.js -c c.json"#,
            99,
            "4 iterations, tags [b, from,file], agent 1.50",
        ),
        (
            "K6_TAGS=from:file K6_ITERATIONS=4 s.js -c c.json --tag a=1 -i 5",
            0,
            "5 iterations, tags [a,1], agent file",
        ),
        ("K6_TAGS= s.js -c c.json", 99, of_file),
        ("s.js -e K6_TAGS=a:1", 0, "1 iterations, tags [a,1], agent -"),
        (
            r#"K6_INCLUDE_SYSTEM_ENV_VARS=false OWN={"iterations":3} K6_TAGS=a:1 s.js -e K6_USER_AGENT=flag"#,
            0,
            "1 iterations, tags [a,1], agent -",
        ),
    ];
    for_each_at_once(cases, async |(line, status, in_effect)| {
        assert_eq!(same(files.path(), line, status).await, in_effect, "{line}");
    })
    .await;
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn the_default_configuration_applies_unless_another_is_named() {
    // What `k6 cloud login` writes, shortened.
    let login = r#"{ "vus": null, "dns": { "ttl": null }, "out": [], "collectors": { "cloud": { "token": "hunter2" } } }"#;
    let cases = [".config/k6/config.json", ".config/loadimpact/k6/config.json"];
    for_each_at_once(cases, async |place| {
        let files = folder(&[("s.js", SCRIPT), (place, CONFIG), ("login.json", login)]);
        let (path, named) = (files.path(), "s.js -c login.json");
        let (_, _, (_, with_default), (_, with_named)) =
            tokio::join!(same(path, "s.js", 99), same(path, named, 0), ours(path, "s.js"), ours(path, named));
        assert!(with_default.contains(&format!("{place}, the default configuration")));
        assert!(!with_named.contains("WARN"));
    })
    .await;
}

#[tokio::test]
async fn a_wrong_setting_ends_the_test_and_is_named() {
    let files = folder(&[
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
    for_each_at_once(cases, async |(line, message)| {
        same(files.path(), line, 104).await;
        assert!(ours(files.path(), line).await.1.contains(message), "{line}");
    })
    .await;
}

#[thorough::only]
#[tokio::test]
async fn no_variable_is_ignored_silently_and_no_warning_shows_its_value() {
    let files = folder(&[("s.js", "export default function () {}")]);
    let refused = "BLACKLIST_IPS BLOCK_HOSTNAMES CONSOLE_OUTPUT DNS HOSTS HTTP_DEBUG LINGER LOCAL_IPS PAUSED \
        THRESHOLDS TLSAUTH TLS_CIPHER_SUITES";
    for_each_at_once(refused.split(' '), async |name| {
        let (status, text) = ours(files.path(), &format!("K6_{name}=hunter2 s.js")).await;
        assert_eq!(status, Some(104));
        assert!(text.contains(&format!("K6_{name}: this")));
        assert!(!text.contains("hunter2"));
    })
    .await;

    let without_effect =
        ["K6_CLOUD_TOKEN", "K6_FEATURES", "K6_NEW_MACHINE_READABLE_SUMMARY", "K6_TLS_VERSION", "K6_VSU"];
    let line = format!("{}=hunter2 s.js -e K6_NO_THRESHOLDS=hunter2", without_effect.join("=hunter2 "));
    let (status, text) = ours(files.path(), &line).await;
    assert_eq!(status, Some(0));
    assert!(text.contains("-e K6_NO_THRESHOLDS only"));
    assert!(!text.contains("hunter2"));
    assert!(without_effect.iter().all(|name| text.contains(&format!("{name}: this variable has no effect"))));

    let (status, text) = ours(files.path(), "K6_MAXREDIRECTS=many s.js").await;
    assert_eq!(status, Some(104));
    assert!(text.contains("but k6 reads only K6_MAX_REDIRECTS"));

    let applied =
        "K6_INSECURE_SKIP_TLS_VERIFY=true K6_BATCH_PER_HOST=2 K6_NO_COLOR=true K6_PAUSED=false s.js";
    let (status, text) = ours(files.path(), applied).await;
    assert_eq!(status, Some(0));
    assert!(!text.contains("WARN"));
}

#[tokio::test]
async fn each_supported_option_has_the_flag_of_k6_and_a_switch_may_have_a_value() {
    let code = "import exec from 'k6/execution';
        export const options = { throw: true, insecureSkipTLSVerify: true, thresholds: { iterations: ['count<1'] } };
        export default () => __ENV.NAMES.split(',').forEach((it) => console.log(`>> ${it} ${exec.test.options[it]}`));";
    let files = folder(&[("s.js", code)]);
    let cases = [
        (
            "--summary-time-unit ms --rps 5 --batch 2 --batch-per-host 1 --max-redirects 0 --user-agent 1.0",
            "batch 2,batchPerHost 1,maxRedirects 0,rps 5,summaryTimeUnit ms,userAgent 1.0",
            99,
        ),
        (
            "--no-setup --no-teardown=true --discard-response-bodies --no-connection-reuse \
             --no-vu-connection-reuse",
            "discardResponseBodies true,noConnectionReuse true,noSetup true,noTeardown \
             true,noVUConnectionReuse true",
            99,
        ),
        (
            "--min-iteration-duration 1ms --system-tags url --quiet=true --no-thresholds=true",
            "minIterationDuration 1ms,systemTags url",
            0,
        ),
        (
            "--throw=false --insecure-skip-tls-verify=false --no-thresholds=false",
            "insecureSkipTLSVerify false,throw false",
            99,
        ),
    ];
    for_each_at_once(cases, async |(flags, options, status)| {
        let names: Vec<_> = options.split(',').map(|option| option.split(' ').next().unwrap()).collect();
        let line = format!("NAMES={} s.js {flags}", names.join(","));
        assert_eq!(same(files.path(), &line, status).await, options.replace(',', "\n"));
    })
    .await;
    let (status, text) = ours(files.path(), "s.js --no-thresholds=flase").await;
    assert_eq!(status, Some(255), "{text}");
    assert!(text.contains("invalid value 'flase'"), "{text}");
}

#[tokio::test]
async fn the_line_of_a_metric_begins_with_its_name_also_if_it_has_a_threshold() {
    let code = "export const options = { thresholds: { iteration_duration: ['avg<60000'] } };
        export default function () {}";
    let files = folder(&[("s.js", code)]);
    for_each_at_once(
        [("compact", "    "), ("full", "    "), ("legacy", "   ✓ ")],
        async |(mode, start)| {
            let (_, text) =
                ours(files.path(), &format!("s.js --summary-mode {mode} --summary-time-unit s")).await;
            let line = text
                .lines()
                .find(|line| line.starts_with(&format!("{start}iteration_duration...")))
                .expect(mode);
            let average = line.split_once(": avg=").expect(line).1;
            let seconds = average.split_once('s').expect(line).0;
            assert!(seconds.parse::<f64>().is_ok(), "{line}");
            assert!(!line.contains("ms"), "{line}");
        },
    )
    .await;
}

#[thorough::only]
#[tokio::test]
async fn without_a_summary_the_thresholds_still_count() {
    let code = "export const options = { thresholds: { iterations: ['count<1'] } };
        export default function () {}
        export const handleSummary = () => ({ stdout: '>> summary\\n' });";
    let files = folder(&[("s.js", code)]);
    assert_eq!(same(files.path(), "K6_NO_SUMMARY=false s.js", 99).await, "summary");
    assert_eq!(same(files.path(), "K6_NO_SUMMARY=true s.js --summary-export out.json", 99).await, "");
    assert!(!files.path().join("out.json").exists());
}
