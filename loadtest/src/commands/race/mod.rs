//! `loadtest race`: looks for a race in the user's own shop.
//!
//! The script `own-shop.js` sends the buyers and decides the verdict, so it also works under k6. This
//! module runs it with `loadtest run` in a child process, one per round. The child gets a clean environment,
//! because variables such as `BODY` or `K6_VUS`, or k6's configuration file, would change the test.

mod count;
mod files;
mod payment_proxy;
mod reports;
mod reset;
mod rounds;
mod script_server;
mod variables;

use std::path::Path;
use std::process::Stdio;
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};
use buyers::judge::Check;
use goose_k6::Exit;
use kit_output::{errln, out, outln};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{ChildStderr, Command};

use self::payment_proxy::PaymentProxy;
use crate::cli::{ProxyRoute, RaceArgs};

/// Environment variable with the path to which the script writes `pass`, `fail` or `unknown`. Space-separated
/// observations such as `throttled` can follow, which set the flags of [`Outcome`].
const VERDICT_FILE_VAR: &str = "VERDICT_FILE";
/// Environment variable with the path to which the script writes its test cases, for `--report-file`.
const CASES_FILE_VAR: &str = "CASES_FILE";
/// Environment variable with the payment URL that the shop must use, for `--payment-proxy`.
const PROXY_URL_VAR: &str = "PAYMENT_PROXY_URL";
/// Environment variable with the round number. In round 0, the script only checks the reset.
const ROUND_VAR: &str = "ROUND";

/// The script's verdict. The discriminant is the exit status.
#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Pass = 0,
    Fail = 1,
    Unknown = 2,
}

/// The result of one script run.
struct Outcome {
    verdict: Verdict,
    /// The text for the user.
    report: String,
    /// The verdict on each thing that can be tested, worst first. Only for `--report-file`.
    cases: Vec<Check>,
    /// Whether a returning buyer is shown a ticket although the shop is sold out. Only round 0 tests this.
    remembers_buyers: bool,
    /// Whether the report warns that a rate limit can hide the race.
    was_throttled: bool,
    /// Whether the report says that buyers got "sold out" before a later purchase got a seat.
    sold_out_too_early: bool,
}

/// Runs the script, or writes it for `--init`. Returns the exit status.
pub async fn run(args: &RaceArgs) -> anyhow::Result<u8> {
    if let Some(path) = &args.init {
        init(path)?;
        return Ok(0);
    }

    // From here on, no error leaves an earlier run's pass in a report.
    let mut reports = reports::reserve(&args.report_file)?;
    let Outcome { verdict, report, cases, .. } = reports.record_error(run_test(args).await)?;
    out!("{report}");
    if verdict == Verdict::Pass {
        print_repeat_advice(args);
    }
    reports::write(&mut reports, verdict, cases)?;
    Ok(verdict as u8)
}

/// Starts the servers that the script needs, and runs its rounds.
async fn run_test(args: &RaceArgs) -> anyhow::Result<Outcome> {
    let mut variables = variables::from_args(args)?;
    // The servers and the proxy stop when this function returns.
    let mut count_servers = Vec::new();
    for (flag, shell_command, url_var, is_command_var) in [
        ("--count-command", &args.count_command, "COUNT_URL", "COUNT_IS_COMMAND"),
        ("--charges-command", &args.charges_command, "CHARGES_URL", "CHARGES_IS_COMMAND"),
    ] {
        let Some(shell_command) = shell_command else { continue };
        let server = count::serve(flag, shell_command.clone()).await?;
        variables.extend([(url_var, server.url.clone()), (is_command_var, "1".to_owned())]);
        count_servers.push(server);
    }
    let _proxy = start_proxy(args, &mut variables).await.context("--payment-proxy")?;

    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let built_in_script = folder.path().join("own-shop.js");
    match &args.script {
        Some(path) => files::check(path, args, &variables)?,
        None => files::write(&built_in_script)?,
    }
    let script = args.script.as_ref().unwrap_or(&built_in_script);

    let mut command = build_command(args, script, variables)?;
    if has_rounds(args) { rounds::run(args, &mut command).await } else { run_once(args, &mut command).await }
}

/// Starts the payment proxy if its flag is set, and adds its URLs to the script's `variables`.
async fn start_proxy(
    args: &RaceArgs,
    variables: &mut Vec<(&str, String)>,
) -> anyhow::Result<Option<PaymentProxy>> {
    let Some(text) = &args.payment_proxy else { return Ok(None) };
    // clap would print an invalid value, which may contain a password.
    let route: ProxyRoute = text.parse().map_err(anyhow::Error::msg)?;
    let proxy = PaymentProxy::start(&route, client_builder(args)).await?;
    variables
        .extend([(PROXY_URL_VAR, route.url()), ("PAYMENT_PROXY_CONTROL_URL", proxy.control.url.clone())]);
    Ok(Some(proxy))
}

/// Prepares a client for the user's own servers.
fn client_builder(args: &RaceArgs) -> reqwest::ClientBuilder {
    let builder = if args.insecure {
        reqwest::Client::builder().no_proxy().tls_danger_accept_invalid_certs(true)
    } else {
        service_kit::http_client_builder()
    };
    // A redirect may lead to another host, or to a login page whose 200 would look like a success.
    let builder = builder.redirect(reqwest::redirect::Policy::none());
    // Disable connection reuse: the server may close an idle connection just as the next request uses it.
    builder.pool_max_idle_per_host(0)
}

/// Reminds the user after a pass that finding a race can take several rounds.
fn print_repeat_advice(args: &RaceArgs) {
    if has_rounds(args) {
        // Round 2 does not count: its burst competes for all remaining seats, not just the last.
        let has_multi_seat_burst = args.rounds > 1 && args.seats.is_some_and(|seats| seats > 1);
        let contests = if has_multi_seat_burst { args.rounds - 1 } else { args.rounds };
        let times = match contests {
            1 => "once".to_owned(),
            times => format!("{times} times"),
        };
        outln!("The last seat was contested {times}. A short race needs several rounds.");
    } else {
        outln!(
            "To repeat the test, including a burst with several seats free, add --rounds 10\n\
             and --reset URL or --reset-command 'COMMAND'."
        );
    }
}

/// Whether the test runs in rounds, each of which starts with a reset of the shop.
fn has_rounds(args: &RaceArgs) -> bool {
    args.rounds > 1 || args.reset.is_some() || args.reset_command.is_some()
}

/// Runs the script in a child process, and reads its verdict. Fails if there is none.
async fn run_once(args: &RaceArgs, command: &mut Command) -> anyhow::Result<Outcome> {
    // Use new files per round, so that a stale verdict is never read.
    let folder = tempfile::tempdir().context("cannot create a temporary folder")?;
    let (verdict_file, cases_file) = (folder.path().join("verdict"), folder.path().join("cases"));
    command.env(VERDICT_FILE_VAR, &verdict_file).env(CASES_FILE_VAR, &cases_file);
    let mut child = command.spawn().context("cannot start `loadtest run`")?;
    let stderr = child.stderr.take().context("`loadtest run` has no log")?;
    let (error_lines, output) = tokio::try_join!(forward_stderr(stderr), child.wait_with_output())?;

    // A script that only missed a threshold has still run to its end.
    let is_complete = output.status.success() || output.status.code() == Some(Exit::Thresholds as i32);
    let findings = fs::read_to_string(verdict_file).unwrap_or_default();
    let words: Vec<_> = findings.split(' ').collect();
    let verdict = match words.first().copied() {
        Some("pass") if output.status.success() => Verdict::Pass,
        Some("fail") => Verdict::Fail,
        Some("unknown") if is_complete => Verdict::Unknown,
        _ if error_lines.is_empty() => bail!("the script exited without a verdict ({})", output.status),
        _ if args.script.is_some() => bail!("{}", error_lines.join("\n")),
        // Omit the stack trace: the built-in script's line numbers mean nothing to the user.
        _ => bail!("{}", error_lines[0].trim_start_matches("Error: ")),
    };

    let report = String::from_utf8_lossy(&output.stdout).into_owned();
    Ok(Outcome {
        verdict,
        report,
        cases: if args.report_file.is_empty() { Vec::new() } else { reports::read_cases(&cases_file)? },
        remembers_buyers: words.contains(&"remembers-buyers"),
        was_throttled: words.contains(&"throttled"),
        sold_out_too_early: words.contains(&"refused-too-early"),
    })
}

/// Writes an editable copy of the script for `--init`, and explains how to use it.
fn init(path: &Path) -> anyhow::Result<()> {
    ensure!(
        path.extension().is_some_and(|extension| extension == "js"),
        "--init takes the name of a new file, such as my-shop.js"
    );
    files::write(path)?;
    outln!("Wrote {}, and its modules in the `race` folder next to it.", path.display());
    outln!("Add your shop's steps to the script, then run it with your URL and flags:");
    outln!("  loadtest race http://127.0.0.1:3000/buy --seats 10 --script {path:?}");
    Ok(())
}

/// Builds the `loadtest run` command. Of our environment, it inherits only the CA certificate settings.
fn build_command(args: &RaceArgs, script: &Path, variables: Vec<(&str, String)>) -> anyhow::Result<Command> {
    let certificates = env::vars_os().filter(|(name, _)| name == "SSL_CERT_FILE" || name == "SSL_CERT_DIR");
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut command = Command::new(env::current_exe()?);
    command.env_clear().envs(certificates).envs(variables);
    // Raise the time limits: logging in all buyers can be slow because of password hashing, and so can
    // comparing 10,000 responses.
    command.args(["run", "--quiet", "--together-limit=2m", "--busy-limit=2m"]);
    if args.insecure {
        command.arg("--insecure-skip-tls-verify");
    }
    command.arg("--").arg(script);
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    Ok(command)
}

/// Forwards the child's stderr, except for warnings that the verdict summarizes. If `loadtest run` fails, its
/// error lines are returned instead of printed.
async fn forward_stderr(stderr: ChildStderr) -> std::io::Result<Vec<String>> {
    let mut lines = BufReader::new(stderr).lines();
    let mut error_lines = Vec::new();
    while let Some(line) = lines.next_line().await? {
        // The k6 runner logs these warnings for failed requests, and for buyers who miss a barrier.
        let is_summarized = line.contains("] Request Failed: ") || line.contains("] meeting point ");
        if line.starts_with("Result: ") {
            // Drop the result line of `loadtest run`, because the script prints its own verdict.
        } else if line.starts_with("loadtest: ") || !error_lines.is_empty() {
            // The error extends from its prefix to the end of the output.
            error_lines.push(line.trim_start_matches("loadtest: ").to_owned());
        } else if !is_summarized {
            errln!("{line}");
        }
    }
    Ok(error_lines)
}
