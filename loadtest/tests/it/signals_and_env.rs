//! How `loadtest` handles signals, proxy and other environment variables, and passwords in URLs.

use std::assert_matches;
use std::process::Stdio;

use testkit::DEADLINE;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use crate::toy::ToyShop;
use crate::{command, exit, loadtest, read_report, run};

const SMALL_COMPARE: &str = "compare --strategies raft --buyers 3 --no-storm --retry-ms 0";

/// Starts `loadtest`, and sends it `signal` once goose has started. When `loadtest` and its shop have ended,
/// returns the exit status and the error message.
async fn run_until_signal(signal: &str, args: &str) -> (Option<i32>, String) {
    let dir = tempfile::tempdir().unwrap();
    let script =
        "import { sleep } from 'k6'; export default () => { console.log('has begun'); sleep(600); };";
    std::fs::write(dir.path().join("sleep.js"), script).unwrap();
    let mut command = command(args, dir.path());
    command.env("TMPDIR", dir.path()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut process = command.env("RUST_LOG", "goose=info").spawn().unwrap();

    let mut log = BufReader::new(process.stderr.take().unwrap()).lines();
    // These come from a sale or a script, a comparison, and goose with `--no-autostart`.
    let has_started = |line: String| {
        ["has begun", "round 1/100", "currently idle"].iter().any(|marker| line.contains(marker))
    };
    while !has_started(log.next_line().await.unwrap().expect("goose starts")) {}
    testkit::signal(process.id().unwrap(), signal);

    // The shop writes to the same pipe, so the pipe stays open while the shop runs.
    let mut error = String::new();
    let closed = async {
        while let Some(line) = log.next_line().await.unwrap() {
            error += line.strip_prefix("loadtest: ").unwrap_or_default();
        }
    };
    tokio::time::timeout(DEADLINE, closed).await.expect("all processes end");
    (process.wait().await.unwrap().code(), error)
}

#[tokio::test]
async fn the_shop_ends_when_the_load_test_is_killed() {
    let (status, _) = run_until_signal("KILL", "sale --users 1").await;
    assert_eq!(status, None);
}

#[tokio::test]
async fn the_shop_ends_when_a_comparison_with_a_script_is_interrupted() {
    let (status, _) = run_until_signal("INT", "compare --script sleep.js").await;
    assert_eq!(status, Some(exit::ERROR));
}

#[tokio::test]
async fn a_run_that_is_cut_short_gives_status_3() {
    let check = async |args: &str, signal, expected_error: &str| {
        let toy = ToyShop::start(None).await;
        let (status, error) = run_until_signal(signal, &format!("{args} --target {}", toy.base())).await;
        assert_eq!(status, Some(exit::ERROR), "{args}, {signal}");
        assert_eq!(error, expected_error, "{args}, {signal}");
    };
    let sale = "sale --users 1 --run-time 10m";
    let compare = &format!("{SMALL_COMPARE} --rounds 100");
    let sale_before_its_first_buyer =
        format!("{sale} --no-autostart --telnet-host 127.0.0.1 --telnet-port {}", testkit::free_ports(1)[0]);

    tokio::join!(
        // A running sale still does its audit after Ctrl-C, and the comparison has finished a round.
        check(sale, "INT", "the run was stopped early"),
        check(sale, "TERM", "interrupted"),
        check(&sale_before_its_first_buyer, "INT", "interrupted"),
        check(compare, "INT", "the run was stopped early"),
        check(compare, "TERM", "the run was stopped early"),
    );
}

#[tokio::test]
async fn a_list_of_transactions_needs_no_shop() {
    let dir = tempfile::tempdir().unwrap();
    let (status, output) = loadtest("sale --list --database-url unknown://", dir.path()).await;
    assert_eq!(status, Some(exit::OK));
    assert!(output.contains("buy a ticket"));
}

#[tokio::test]
async fn buyers_need_no_scheme_and_no_certificates_use_no_proxy_and_show_no_password() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let proxy = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    proxy.set_nonblocking(true).unwrap();
    let proxy_url = format!("http://{}", proxy.local_addr().unwrap());
    let sale = "sale --users 2 --run-time 500ms --timeout 60s --threshold sold>0 --report-file sale.html";

    for args in [sale, &format!("{SMALL_COMPARE} --rounds 1 --max-p99-ms 600000"), "compare --help"] {
        let mut command = command(args, dir.path());
        command.env("LOADTEST_TARGET", toy.base().replace("http://", "me:hunter2@"));
        command.envs(["HTTP_PROXY", "http_proxy", "ALL_PROXY"].map(|name| (name, &proxy_url)));
        command.env("SSL_CERT_FILE", "/dev/null").env("SSL_CERT_DIR", dir.path());
        let (status, output) = run(&mut command).await;

        assert_eq!(status, Some(exit::OK), "{args}");
        assert!(!output.contains("hunter2"), "{args}");
    }

    assert!(proxy.accept().is_err(), "nothing may connect to the proxy");
    for file in ["sale.html", "report.html", "report.json"] {
        assert!(!std::fs::read_to_string(dir.path().join(file)).unwrap().contains("hunter2"), "{file}");
    }
    assert_eq!(read_report(dir.path())["experiments"][0]["sides"][0]["rounds"][0]["sold"], 3);
}

#[tokio::test]
async fn an_error_of_goose_names_the_flags() {
    let toy = ToyShop::start(None).await;
    let dir = tempfile::tempdir().unwrap();
    let (status, output) =
        loadtest(&format!("sale --iterations 1 --run-time 1s --host {}", toy.base()), dir.path()).await;
    assert_eq!(status, Some(exit::ERROR));
    assert!(output.contains("`--run-time`"));
    assert!(!output.contains("InvalidOption"));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_variable_of_another_project_is_named_or_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let port = testkit::free_ports(1)[0];
    std::fs::write(dir.path().join("s.js"), "export default () => {};").unwrap();
    // Fail early if the shop, which `sale` starts, has not been built.
    testkit::binary("last-ticket");
    // (arguments, variable, scheme of its URL, whether the output names the variable)
    let cases = [
        ("run s.js", "BASE_URL", "http", true),
        ("run s.js -e BASE_URL=x", "BASE_URL", "http", false),
        ("sale --users 1 --iterations 1 --events 1", "REDIS_URL", "redis", true),
    ];

    for (args, variable, scheme, is_named) in cases {
        let mut command = command(args, dir.path());
        command.env(variable, format!("{scheme}://me:hunter2@127.0.0.1:{port}")).env("PUBLIC_URL", "/app");
        let (status, output) = run(&mut command).await;
        assert_matches!(status, Some(exit::OK | exit::UNKNOWN), "{args}");
        assert!(!output.contains("hunter2"), "{args}");
        assert_eq!(output.contains(&format!("environment variable {variable}")), is_named, "{args}");
    }
}

#[tokio::test]
async fn a_temporary_shop_inherits_the_variables_for_its_servers_but_none_of_its_settings() {
    let dir = tempfile::tempdir().unwrap();
    let loadtest = dir.path().join("loadtest");
    std::fs::hard_link(env!("CARGO_BIN_EXE_loadtest"), &loadtest)
        .or_else(|_| std::fs::copy(env!("CARGO_BIN_EXE_loadtest"), &loadtest).map(drop))
        .unwrap();
    let sale = || {
        let mut command = testkit::command(&loadtest);
        command.arg("sale").current_dir(dir.path());
        command
    };

    // Without a shop beside it, it names the command that builds one there.
    let (_, output) = run(&mut sale()).await;
    assert_eq!(output.contains("`cargo build --bin last-ticket`"), crate::profiles::current() == "debug");

    let shop = dir.path().join("last-ticket");
    std::fs::write(&shop, "#!/bin/sh\nenv > variables\n").unwrap();
    std::fs::set_permissions(&shop, std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
    let inherited = ["PGPASSWORD", "HOME", "SSL_CERT_FILE", "CONSUL_HTTP_TOKEN_FILE", "REDIS_URL"];
    let settings = ["LOCK_NODE_MAX_ROUND_TRIP", "WORKER_THREADS", "SESSION_TTL_MS", "A_FUTURE_SETTING"];
    run(sale().envs(inherited.iter().chain(&settings).map(|name| (name, "2")))).await;

    let variables = std::fs::read_to_string(dir.path().join("variables")).unwrap();
    for name in inherited.iter().chain(&settings) {
        assert_eq!(variables.contains(&format!("{name}=2")), inherited.contains(name), "{name}: {variables}");
    }
}
