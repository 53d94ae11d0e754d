//! `loadtest race`: looks for a race in the user's own shop.
//!
//! ```text
//! Plan ─▶ Round ─▶ evidence ─▶ Finding ─▶ wording, reports, exit status
//! ```
//!
//! Start with `cases/mod.rs`, which has the table of experiments. A `round` lets each of them send its buyers
//! through goose. Once the shop is sold out, `responses` classifies what they have received, `sale` adds it
//! up, and each case judges its own evidence. JavaScript runs only for the steps of a user's `script`.

mod cases;
mod client;
mod count;
mod finding;
mod follow_up;
mod orders;
mod payment_proxy;
mod plan;
mod remarks;
mod reports;
mod reset;
mod responses;
mod round;
mod rounds;
mod sale;
mod script;
mod shell;
mod template;
mod wording;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::Context as _;
use buyers::Verdict;
use goose_k6::session::{Session, StepScript, User};
use kit_output::{out, outln};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use self::finding::Outcome;
use self::payment_proxy::PaymentProxy;
use self::plan::{Plan, RoundKind, ScriptSteps};
use self::reset::Reset;
use self::rounds::Summary;
use self::template::Template;
use crate::cli::{ProxyRoute, RaceArgs};
use crate::send::output_filter::OutputFilter;

/// Runs the test, or writes a script for `--init`. Returns the exit status.
pub async fn run(args: &RaceArgs) -> anyhow::Result<u8> {
    if let Some(path) = &args.init {
        script::init(path)?;
        return Ok(0);
    }

    // From here on, no error leaves an earlier run's pass in a report.
    let mut reports = reports::reserve(&args.report_file)?;
    let (plan, summary) = reports.record_error(run_test(args).await)?;
    out!("{}", wording::report(&plan, &summary));

    let outcome = summary.into_outcome();
    let exit_status = match outcome.verdict() {
        Verdict::Pass => 0,
        Verdict::Fail => 1,
        _ => 2,
    };
    reports::write(&mut reports, &plan, &outcome, exit_status)?;
    Ok(exit_status)
}

async fn run_test(args: &RaceArgs) -> anyhow::Result<(Arc<Plan>, Summary)> {
    // 1. Check all settings before the first request.
    let template = Template::from_args(args)?;
    let script = script::from_args(args, &template)?;
    let session = |users| Session { users, accepts_any_certificate: args.insecure, script: script.clone() };
    // clap would print an invalid value, which may contain a password.
    let route =
        args.payment_proxy.as_ref().map(|text| text.parse::<ProxyRoute>().map_err(anyhow::Error::msg));
    let route = route.transpose().context("--payment-proxy")?;
    let steps = match &script {
        Some(script) => read_steps(session(1), script).await?,
        None => ScriptSteps::default(),
    };
    let plan = Arc::new(Plan::new(args, template, steps, route.as_ref().map(ProxyRoute::url))?);
    let reset = Reset::from_args(args)?;

    // 2. Run the rounds. The proxy stops when this function returns.
    let proxy = match &route {
        Some(route) => Some(
            PaymentProxy::start(route, args.replay_keys, client_builder(args))
                .await
                .context("--payment-proxy")?,
        ),
        None => None,
    };
    let run_round = async |kind, is_last| -> anyhow::Result<Outcome> {
        if let Some(reset) = &reset {
            reset.run().await?;
        }
        let (plan, ledger, runtime) =
            (Arc::clone(&plan), proxy.as_ref().map(PaymentProxy::new_ledger), Handle::current());
        let session = session(plan.final_burst_max(kind) as usize);
        in_session(session, move |user| round::run(user, &plan, kind, is_last, ledger.as_deref(), &runtime))
            .await
    };
    let summary = match plan.rounds {
        Some(rounds) => {
            rounds::run(rounds, run_round, |passed| outln!("{}", wording::progress(&passed, rounds))).await?
        }
        None => Summary::Round(1, run_round(RoundKind::First, true).await?),
    };
    Ok((plan, summary))
}

async fn read_steps(session: Session, script: &StepScript) -> anyhow::Result<ScriptSteps> {
    let steps: Option<_> = in_session(session, |user| script::ask(user, "list", Vec::new())).await?;
    steps.with_context(|| format!("--script: {} does not call race(shop)", script.path.display()))
}

/// Runs `work` in a new goose run, with new JavaScript engines. Dropping the future interrupts it.
async fn in_session<T: Send + 'static>(
    session: Session,
    work: impl FnOnce(&User) -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    struct InterruptOnDrop(Arc<AtomicBool>);
    impl Drop for InterruptOnDrop {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let _filter = OutputFilter::hide_all()?;
    let interrupted = Arc::new(AtomicBool::new(false));
    let _guard = InterruptOnDrop(Arc::clone(&interrupted));
    let (sender, result) = oneshot::channel();
    thread::Builder::new()
        .spawn(move || sender.send(session.run(&interrupted, work)).is_ok())
        .context("cannot start a thread")?;
    result.await.context("a test thread panicked")??
}

/// Prepares a client for the user's own servers.
fn client_builder(args: &RaceArgs) -> reqwest::ClientBuilder {
    let builder = if args.insecure {
        reqwest::Client::builder().no_proxy().tls_danger_accept_invalid_certs(true)
    } else {
        service_kit::client::http_client_builder()
    };
    // A redirect may lead to another host, or to a login page whose 200 would look like a success.
    let builder = builder.redirect(reqwest::redirect::Policy::none());
    // Disable connection reuse: the server may close an idle connection just as the next request uses it.
    builder.pool_max_idle_per_host(0)
}
