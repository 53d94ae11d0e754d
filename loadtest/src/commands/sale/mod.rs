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
//! | `description` | collects the statistics for the reports |

mod description;
mod dispatcher;
mod live;
mod state;
mod strategies;
mod tally;

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context as _, ensure};
use buyers::judge::{self, Part, Side};
use buyers::{Evidence, Plan, Progress, RoundReport, Shop, round};
use goose::config::GooseConfiguration;
use goose::prelude::*;
use goose::test_plan::TestPlanStepAction;
use kit_output::errln;
use kit_text::input::without_password;

use self::live::LiveView;
use self::state::SaleState;
use super::load_test::{INTERRUPTED, LoadTest};
use super::results::{Figures, Results, Sale};
use super::signals::Signals;
use super::venue::Venue;
use crate::cli::SaleArgs;
use crate::measurements::stats::{RunStats, TicketStats};
use crate::plan::sale::schedule::Schedule;
use crate::plan::sale::toml_script::Script;
use crate::plan::sale::{Settings, forecast, merge_settings};
use crate::report;
use crate::report::goose_files::{GooseReports, TableCorrector, check_inputs_are_kept, prints_tables_itself};
use crate::send::output_filter::OutputFilter;
use crate::send::{purchases, runner};

/// The port of goose's dashboard, unless `--dashboard-port` is given.
const DEFAULT_DASHBOARD_PORT: u16 = 5118;

/// One sale after its audit.
struct Round {
    metrics: GooseMetrics,
    stats: RunStats,
    evidence: Evidence,
    report: RoundReport,
    tickets: TicketStats,
    thresholds: Vec<judge::Threshold>,
}

/// Runs the sale, and returns the exit status. An error means that the command was rejected.
pub async fn run(args: SaleArgs) -> anyhow::Result<u8> {
    let signals = Signals::watch().context("cannot watch for signals")?;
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
    let mut test = LoadTest::begin(signals, reports.files.clone(), args.strict)?;

    let sale = Sale { args: &args, settings: &settings, reports: &reports };
    let results = match script_result {
        Err(error) => Err(error),
        Ok(()) if settings.strategies.is_empty() => send(&mut test, sale).await,
        Ok(()) => strategies::send(&mut test, sale).await,
    };
    Ok(test.finish(results).await)
}

/// Runs a single sale.
async fn send<'a>(test: &mut LoadTest, sale: Sale<'a>) -> anyhow::Result<Results<'a>> {
    let mut round = None;
    let conditions = test.send(async |venue| {
        let (shop, config) = open(venue, sale).await?;
        round = Some(sell(venue, &shop, &config, sale.settings, &sale.settings.plan).await?);
        Ok(())
    });
    let conditions = conditions.await?;

    let Round { metrics, mut stats, evidence, report, thresholds, .. } = round.context(INTERRUPTED)?;
    description::add_settings(&mut stats, &evidence, &conditions);
    let side = judge::sides(vec![Side::of_round(report)], None).remove(0);
    let figures = Figures::Sale { sale, metrics: metrics.into(), stats: stats.into() };
    Ok(Results { parts: vec![Part::of_strategy(side, thresholds, true)], conditions, figures })
}

/// Opens the shop. Returns it, and goose's options with that host.
async fn open(venue: &mut Venue, sale: Sale<'_>) -> anyhow::Result<(Shop, GooseConfiguration)> {
    let Settings { config, schedule, plan, load, .. } = sale.settings;
    let mut config = config.clone();
    let mut shop = sale.args.shop.clone();
    shop.target = shop.target.or(config.host.take());
    let shop = venue.open(&shop).await?;
    config.host = Some(without_password(shop.base()));

    announce_dashboard(&mut config)?;
    // With --no-autostart, a controller can still change the load.
    if let Some(warning) = forecast::warning(schedule, plan, *load).filter(|_| !config.no_autostart) {
        let introduction = report::wrap(&format!("Warning: {}", warning.introduction()), 0);
        errln!("{introduction}  {}", warning.flags());
    }
    Ok((shop, config))
}

/// Sends the buyers of one round, audits its events, and measures the thresholds.
async fn sell(
    venue: &mut Venue,
    shop: &Shop,
    config: &GooseConfiguration,
    settings: &Settings,
    plan: &Plan,
) -> anyhow::Result<Round> {
    let Settings { schedule, load, .. } = settings;
    let Venue { buyers_started, conditions, .. } = venue;
    buyers_started.store(0, Ordering::Relaxed);
    let sale =
        Arc::new(SaleState::new(shop, plan, settings, Arc::clone(buyers_started), conditions.lateness));
    let mut live = LiveView::new(&sale, config, schedule);
    live.is_announced = !settings.strategies.is_empty();
    let mut metrics = GooseMetrics::default();
    let mut stats = RunStats::default();
    let send_buyers = async || {
        metrics = live.show_during(run_goose(config.clone(), &sale)).await?;
        stats = RunStats { series: sale.series(), ..RunStats::from_goose(&metrics, sale.seconds()) };
        let burst = sale.purchases.finish();
        let has_buyers = buyers_started.load(Ordering::Relaxed) > 0;
        let flags = if load.rate.is_some() { "--run-time or --rate" } else { "--run-time or --users" };
        ensure!(has_buyers, "the sale ended before its first buyer arrived: raise {flags}");
        ensure!(burst.requests().next().is_some(), "no buyer received a response");
        Ok(burst)
    };
    let evidence = round::play(shop, plan, &Progress::default(), send_buyers).await?;
    let report = judge::round(&evidence);
    conditions.lateness = sale.lateness().await;

    let tickets = description::tickets(&evidence, &report);
    conditions.was_stopped = is_cut_short(&metrics, schedule, report.buyers as usize);
    stats.options = description::load_options(schedule, *load);
    if conditions.was_stopped {
        stats.options.insert("length".to_owned(), format!("stopped after {:.1} s", stats.seconds));
    }
    stats.hosts = Vec::from_iter(config.host.clone());
    stats.tickets = Some(tickets);
    stats.ticket_latencies_ms = description::latencies_ms(&evidence.burst, purchases::is_sale);
    let thresholds =
        settings.thresholds.iter().map(|it| it.measure(&metrics.thresholds, &report, &stats)).collect();
    Ok(Round { metrics, stats, evidence, report, tickets, thresholds })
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
