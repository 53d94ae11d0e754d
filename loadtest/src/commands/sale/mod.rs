//! `loadtest sale`: a [goose](https://book.goose.rs) load test with steady traffic across many events.
//!
//! Each virtual user buys a ticket, pauses, and repeats as a new buyer. With `--rate`, buyers instead arrive
//! on their own. A percentage of them can click twice. Afterwards, all events are audited and the run is
//! evaluated. The reports are written last, so that they include the audit as well as goose's metrics.
//!
//! | module | responsibility |
//! |---|---|
//! | `state` | holds the state that the users share, and runs their purchases |
//! | `strategies` | repeats the sale for each of `--strategies` |
//! | `dispatcher` | assigns buyers to events |
//! | `live`, `tally` | show progress, from running response counts |
//! | `signals` | handles Ctrl-C and SIGTERM |
//! | `description`, `terminal` | produce the statistics and the terminal summary |

mod description;
mod dispatcher;
mod live;
mod signals;
mod state;
mod strategies;
mod tally;
mod terminal;

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context as _, bail, ensure};
use buyers::judge::{self, EXIT_INCOMPLETE, Part, Side};
use buyers::{Evidence, Plan, Progress, RoundReport, SideReport, Verdict, round};
use goose::config::GooseConfiguration;
use goose::prelude::*;
use goose::test_plan::TestPlanStepAction;
use kit_output::{errln, out};
use service_kit::input::without_password;

use self::live::LiveView;
use self::signals::Signals;
use self::state::SaleState;
use super::health_probe;
use crate::cli::SaleArgs;
use crate::explain::caveats::Caveats;
use crate::explain::conclusion::Conclusion;
use crate::explain::sale::AuditedSale;
use crate::measurements::build_profiles::Profiles;
use crate::measurements::lateness::Lateness;
use crate::measurements::stats::{RunStats, TicketStats};
use crate::measurements::surroundings::Surroundings;
use crate::plan::sale::advice::Load;
use crate::plan::sale::schedule::Schedule;
use crate::plan::sale::toml_script::Script;
use crate::plan::sale::{Settings, forecast, merge_settings};
use crate::report;
use crate::report::goose_files::{GooseReports, TableCorrector, check_inputs_are_kept};
use crate::report::reserved_files::ReservedFiles;
use crate::send::output_filter::OutputFilter;
use crate::send::{purchases, runner};
use crate::target::Target;

/// The port of goose's dashboard, unless `--dashboard-port` is given.
const DEFAULT_DASHBOARD_PORT: u16 = 5118;

/// The shop of a run, and what is known about it.
struct Venue {
    target: Target,
    profiles: Profiles,
    /// How late the load generator has been, over all rounds.
    lateness: Lateness,
    /// The current round's buyers, for the Ctrl-C handler.
    buyers_started: Arc<AtomicU32>,
}

/// One sale after its audit.
struct Round {
    metrics: GooseMetrics,
    stats: RunStats,
    evidence: Evidence,
    report: RoundReport,
    tickets: TicketStats,
    thresholds: Vec<judge::Threshold>,
    is_cut_short: bool,
}

/// A single sale with its verdict.
struct FinishedSale {
    metrics: GooseMetrics,
    stats: RunStats,
    audit: Vec<SideReport>,
    profiles: Profiles,
    conclusion: Conclusion,
}

/// Runs the sale and the audit, and returns the exit status.
pub async fn run(args: SaleArgs) -> anyhow::Result<u8> {
    let signals = Signals::watch().context("cannot watch for signals")?;
    let buyers_started = Arc::new(AtomicU32::new(0));
    // Dropping the sale stops the shop that it started.
    tokio::select! {
        biased;
        () = signals.interruption(&buyers_started) => bail!("interrupted"),
        status = check_and_sell(args, Arc::clone(&buyers_started)) => status,
    }
}

/// Validates the flags and the script, reserves the report files, and runs the sale.
async fn check_and_sell(args: SaleArgs, buyers_started: Arc<AtomicU32>) -> anyhow::Result<u8> {
    let goose = &args.goose;
    // With these options goose sends no buyer, so it needs no shop.
    if goose.list || goose.scenarios_list || goose.version {
        let no_op = Transaction::new(Arc::new(|_| Box::pin(async { Ok(()) })));
        runner::run(args.goose, state::scenario(no_op)).await?;
        return Ok(0);
    }
    if let Some(source) = &goose.render_report {
        GooseReports::render_again(goose.clone(), Path::new(source)).await?;
        return Ok(0);
    }

    check_inputs_are_kept(goose, args.script.as_deref())?;

    // An invalid flag or a missing script leaves existing reports untouched. An error inside a script must
    // replace them, so it is deferred until the files are reserved.
    let (script, script_result) = match args.script.as_deref().map(Script::read).transpose() {
        Err(error) if args.script.as_deref().is_some_and(Path::exists) => (None, Err(error)),
        script => (script?, Ok(())),
    };
    let mut settings = merge_settings(&args, script)?;
    let reports = GooseReports::take_over(&mut settings.config).await?;
    let mut reserved = ReservedFiles::reserve(reports.files.clone(), EXIT_INCOMPLETE)?;
    reserved.record_error(script_result)?;

    let status = async {
        let venue = Venue::open(&args, &mut settings, buyers_started).await?;
        if !settings.strategies.is_empty() {
            return strategies::compare(&args, &settings, venue, &reports, &mut reserved).await;
        }
        report_results(&args, &single_sale(&args, &settings, venue).await?, &reports, &mut reserved)
    };
    let status = status.await;
    reserved.record_error(status)
}

/// Prints the summary, writes the reports, and returns the exit status.
fn report_results(
    args: &SaleArgs,
    finished: &FinishedSale,
    reports: &GooseReports,
    reserved: &mut ReservedFiles,
) -> anyhow::Result<u8> {
    let conclusion = &finished.conclusion;
    out!("{}", terminal::text(args, finished, reports));

    write_reports(conclusion, reports.render(conclusion, Some(&finished.stats))?, reports, reserved)
}

/// Writes the reports, prints the result, and returns the exit status.
fn write_reports(
    conclusion: &Conclusion,
    contents: Vec<Option<String>>,
    reports: &GooseReports,
    reserved: &mut ReservedFiles,
) -> anyhow::Result<u8> {
    reserved.write(conclusion, contents)?;
    for file in &reports.files {
        errln!("wrote {}", report::host_path(&file.path).display());
    }

    // In a terminal, this would repeat the explanation just above.
    if conclusion.verdict == Verdict::Incomplete && !kit_output::stderr().is_terminal() {
        errln!("loadtest: the sale was stopped early");
    }
    out!("\n{}", conclusion.text());
    Ok(conclusion.status())
}

/// Runs one sale, and has the judge decide.
async fn single_sale(args: &SaleArgs, settings: &Settings, mut venue: Venue) -> anyhow::Result<FinishedSale> {
    let Settings { plan, load, thresholds, .. } = settings;
    let mut surroundings = Surroundings::default();
    let round = sell(&venue.target, settings, plan, &venue.buyers_started, &mut venue.lateness);
    let Round { metrics, mut stats, evidence, report, tickets, thresholds: measured, is_cut_short } =
        health_probe::watch(&venue.target, &mut surroundings, round).await?;
    description::add_settings(&mut stats, &evidence, &venue.target.name, &venue.profiles, &surroundings);

    let sale =
        AuditedSale { plan, load: *load, thresholds, report: &report, tickets: &tickets, is_cut_short };
    let audit = judge::sides(vec![Side::of_round(report.clone())], None);
    let name = format!("audit ({})", plan.strategy);
    let parts = vec![Part { name, summary: sale.summary(), sides: &audit, thresholds: measured }];
    let lateness = venue.lateness.describe();
    let caveats =
        Caveats { lateness: lateness.clone(), ..sale.caveats(surroundings, venue.profiles.is_debug_shop()) };
    let run = judge::Run {
        parts,
        lateness,
        is_strict: args.strict,
        was_stopped: is_cut_short,
        shares_thresholds: false,
    };
    let conclusion =
        Conclusion::explained(judge::run(run), sale.explanation(&caveats, args.command_line()), &caveats);

    venue.target.close(conclusion.verdict).await;
    Ok(FinishedSale { metrics, stats, audit, profiles: venue.profiles, conclusion })
}

impl Venue {
    /// Opens the shop, and makes it goose's host.
    async fn open(
        args: &SaleArgs,
        settings: &mut Settings,
        buyers_started: Arc<AtomicU32>,
    ) -> anyhow::Result<Self> {
        let Settings { config, schedule, plan, load, .. } = settings;
        let mut shop = args.shop.clone();
        shop.target = shop.target.or(config.host.take());
        let target = Target::open(&shop).await?;
        config.host = Some(without_password(target.shop.base()));

        announce_dashboard(config)?;
        // With --no-autostart, a controller can still change the load.
        if !config.no_autostart {
            warn_if_no_sellout(schedule, plan, *load);
        }
        let profiles = Profiles::with_shop(target.profile().await);
        Ok(Self { target, profiles, lateness: Lateness::default(), buyers_started })
    }
}

/// Sends the buyers of one round, audits its events, and measures the thresholds.
async fn sell(
    target: &Target,
    settings: &Settings,
    plan: &Plan,
    buyers_started: &Arc<AtomicU32>,
    lateness: &mut Lateness,
) -> anyhow::Result<Round> {
    let Settings { config, schedule, load, .. } = settings;
    buyers_started.store(0, Ordering::Relaxed);
    let sale = Arc::new(SaleState::new(&target.shop, plan, settings, Arc::clone(buyers_started), *lateness));
    let mut live = LiveView::new(&sale, config, schedule);
    live.is_announced = !settings.strategies.is_empty();
    let mut metrics = GooseMetrics::default();
    let mut stats = RunStats::default();
    let send_buyers = async || {
        metrics = live.show_during(run_goose(config.clone(), &sale)).await?;
        stats = RunStats { series: sale.series(), ..RunStats::from_goose(&metrics, sale.seconds()) };
        let burst = sale.purchases.finish();
        ensure!(burst.requests().next().is_some(), "no buyer received a response");
        Ok(burst)
    };
    let evidence = round::play(&target.shop, plan, &Progress::default(), send_buyers).await?;
    let report = judge::round(&evidence);
    *lateness = sale.lateness().await;

    let tickets = description::tickets(&evidence, &report);
    let is_cut_short = is_cut_short(&metrics, schedule, report.buyers as usize);
    stats.options = description::load_options(schedule, *load);
    if is_cut_short {
        stats.options.insert("length".to_owned(), format!("stopped after {:.1} s", stats.seconds));
    }
    stats.hosts = Vec::from_iter(config.host.clone());
    stats.tickets = Some(tickets);
    stats.ticket_latencies_ms = description::latencies_ms(&evidence.burst, purchases::is_sale);
    let thresholds =
        settings.thresholds.iter().map(|it| it.measure(&metrics.thresholds, &report, &stats)).collect();
    Ok(Round { metrics, stats, evidence, report, tickets, thresholds, is_cut_short })
}

fn warn_if_no_sellout(schedule: &Schedule, plan: &Plan, load: Load) {
    let Some(warning) = forecast::warning(schedule, plan, load) else { return };
    let introduction = report::wrap(&format!("Warning: {}", warning.introduction()), 0);
    errln!("{introduction}  {}", warning.flags());
}

/// With `--dashboard`, checks that the port is free, stores it in `config`, and prints the address.
fn announce_dashboard(config: &mut GooseConfiguration) -> anyhow::Result<()> {
    if config.dashboard {
        let host = config.dashboard_host.as_deref().unwrap_or("127.0.0.1").trim_matches(['[', ']']);
        let port = config.dashboard_port.unwrap_or(DEFAULT_DASHBOARD_PORT);
        let address = TcpListener::bind((host, port)).and_then(|listener| listener.local_addr());
        let address = address.with_context(|| {
            format!(
                "the dashboard cannot listen on port {port} of {host}; choose another one with \
                 --dashboard-port"
            )
        })?;
        config.dashboard_port = Some(address.port());
        errln!("the dashboard is at http://{address}");
    }
    Ok(())
}

/// Runs goose. Its output is hidden unless an option asks for tables during the run.
async fn run_goose(config: GooseConfiguration, sale: &Arc<SaleState>) -> anyhow::Result<GooseMetrics> {
    let shows_tables = prints_tables_itself(&config);
    let sale_for_filter = Arc::clone(sale);
    let mut tables = TableCorrector::default();
    let _filter = OutputFilter::show_only(move |line| {
        if !shows_tables || line.contains("users launched") {
            return None;
        }
        Some(tables.correct(line, || sale_for_filter.seconds()))
    })?;
    runner::run(config, sale.scenario()).await
}

/// Whether goose prints its own tables during the sale.
fn prints_tables_itself(config: &GooseConfiguration) -> bool {
    config.running_metrics.is_some() || config.no_autostart
}

/// Whether Ctrl-C or a controller stopped the sale early. With `--iterations`, goose also reports a normal
/// finish as "canceling", so the number of buyers decides.
fn is_cut_short(metrics: &GooseMetrics, schedule: &Schedule, buyers: usize) -> bool {
    let is_canceled = metrics.history.iter().any(|step| matches!(step.action, TestPlanStepAction::Canceling));
    let ended_early = match schedule.buyers {
        Some(planned) => buyers < planned,
        None => is_canceled && schedule.rate.is_none(),
    };
    goose::is_killswitch_triggered() || ended_early
}
