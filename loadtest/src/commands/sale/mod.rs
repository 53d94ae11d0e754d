//! `loadtest sale`: buyers who arrive steadily and buy tickets of many events, sent by
//! [goose](https://book.goose.rs).
//!
//! Each virtual user buys a ticket, pauses, and returns as another buyer. A share of the buyers can click
//! twice. After the sale come the audit of all events and the conclusion. The reports are written last, so
//! that they have both.
//!
//! | module | what it does |
//! |---|---|
//! | `live` | shows the sale while it runs |
//! | `selling` | the sale in progress |
//! | `buyers` | chooses the event of each buyer |
//! | `contest` | decides whether the sale has tested anything |
//! | `forecast`, `advice` | warn if the load cannot sell out, and suggest a better size |
//! | `strict` | applies `--strict` to the result |
//! | `description`, `terminal` | the figures for the reports, and the last screen |
//! | `story` | says in plain words what the sale has shown |
//! | `schedule`, `signals`, `tally` | the users over time, Ctrl-C, and the counts from the answers |
//! | `toml_script` | reads the file of `--script` |

mod advice;
mod contention;
mod description;
mod dispatcher;
mod explanation;
mod forecast;
mod live;
mod schedule;
mod signals;
mod state;
mod strict;
mod tally;
mod terminal;
mod toml_script;

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use anyhow::{Context as _, anyhow, bail, ensure};
use buyers::{Plan, Progress, RoundReport, RunId, StrategyReport, StrategyVerdict, judge, round};
use goose::config::GooseConfiguration;
use goose::prelude::*;
use goose::test_plan::TestPlanStepAction;
use kit_output::{errln, out};
use service_kit::input::without_password;

use self::advice::{Advice, Load};
use self::explanation::Audited;
use self::live::Live;
use self::schedule::Schedule;
use self::signals::Signals;
use self::state::Selling;
use self::toml_script::{Count, Script};
use crate::cli::{SaleArgs, parse};
use crate::drive_goose::output_filter::OutputFilter;
use crate::drive_goose::{purchases, runner};
use crate::evaluation::conclusion::{Check, Conclusion, EXIT_INCOMPLETE, State};
use crate::evaluation::threshold::Threshold;
use crate::measurements::stats::{Figures, Tickets};
use crate::report::goose_files::{GooseReports, Tables};
use crate::report::reserved_files::ReservedFiles;
use crate::report::{self, Profiles, Surroundings};
use crate::target::Target;

const CUT_SHORT: &str = "the sale was stopped early";

/// The checked flags and script of a sale.
struct Settings {
    config: GooseConfiguration,
    schedule: Schedule,
    plan: Plan,
    /// In percent of the buyers.
    double_clicks: u32,
    thresholds: Vec<Threshold>,
}

impl Settings {
    fn load(&self) -> Load {
        Load {
            users_max: self.schedule.users_max,
            double_clicks: self.double_clicks,
            is_throttled: self.schedule.throttle_per_s.is_some(),
        }
    }
}

/// A sale after its audit.
struct Ended {
    metrics: GooseMetrics,
    figures: Figures,
    audit: StrategyReport,
    profiles: Profiles,
    conclusion: Conclusion,
}

/// Runs the sale and the audit, and returns the exit status.
pub async fn run(args: SaleArgs) -> anyhow::Result<u8> {
    let signals = Signals::watch().context("cannot watch for signals")?;
    let begun = Arc::new(AtomicU32::new(0));
    // Dropping the sale stops the shop that it started.
    tokio::select! {
        biased;
        () = signals.interruption(&begun) => bail!("interrupted"),
        status = check_and_sell(args, Arc::clone(&begun)) => status,
    }
}

async fn check_and_sell(args: SaleArgs, begun: Arc<AtomicU32>) -> anyhow::Result<u8> {
    let goose = &args.goose;
    // With these options goose sends no buyer, so it needs no shop.
    if goose.list || goose.scenarios_list || goose.version {
        let nothing = Transaction::new(Arc::new(|_| Box::pin(async { Ok(()) })));
        runner::run(args.goose, state::scenario(nothing)).await?;
        return Ok(0);
    }
    if let Some(source) = &goose.render_report {
        GooseReports::render_again(goose.clone(), Path::new(source)).await?;
        return Ok(0);
    }
    // A wrong flag changes no report, and neither does the name of a script that does not exist. An error in
    // a script does.
    let (script, readable) = match args.script.as_deref().map(Script::read).transpose() {
        Err(error) if args.script.as_deref().is_some_and(Path::exists) => (None, Err(error)),
        script => (script?, Ok(())),
    };
    let mut settings = settings(&args, script)?;
    let reports = GooseReports::take_over(&mut settings.config).await?;
    let mut reserved = ReservedFiles::reserve(reports.files.clone(), EXIT_INCOMPLETE)?;
    reserved.settle_error(readable)?;
    let status = async {
        let ended = sell_and_audit(&args, settings, begun).await?;
        let conclusion = &ended.conclusion;
        out!("{}", terminal::text(&args, &ended, &reports));
        reserved.write(conclusion, reports.render(conclusion, Some(&ended.figures))?)?;
        for file in &reports.files {
            errln!("wrote {}", report::host_path(&file.path).display());
        }
        // In a terminal, the story has just said so.
        if conclusion.verdict == State::Incomplete && !kit_output::stderr().is_terminal() {
            errln!("loadtest: {CUT_SHORT}");
        }
        out!("\n{}", conclusion.text());
        Ok(conclusion.status())
    }
    .await;
    reserved.settle_error(status)
}

fn settings(args: &SaleArgs, script: Option<Script>) -> anyhow::Result<Settings> {
    let mut config = schedule::apply(args.goose.clone(), script.as_ref())?;
    // A missed threshold does not end the sale, so that the audit sees all of it.
    config.no_threshold_abort = true;
    // A flag replaces the value of the script, and that replaces the default of the flag.
    let events = match script.as_ref().and_then(|script| script.events) {
        Some(Count(events)) if !args.given.events => events,
        _ => args.events,
    };
    let capacity = match script.as_ref().and_then(|script| script.capacity) {
        Some(Count(capacity)) if !args.given.capacity => capacity,
        _ => args.capacity,
    };
    let mut plan = Plan {
        charge_strategy: args.charge_strategy.or(script.as_ref().and_then(|script| script.charge_strategy)),
        events,
        capacity,
        storm: None,
        ..Plan::new(RunId::fresh(), args.strategy)
    };
    if let Some(time) = config.timeout.take() {
        plan.request_timeout = parse::seconds(&time).map_err(|why| anyhow!("--timeout {time}: {why}"))?;
        ensure!(!plan.request_timeout.is_zero(), "--timeout must be longer than 0 seconds");
    }
    let of_script = script.as_ref().and_then(|script| script.double_clicks).map(|share| share.0);
    let double_clicks = args.double_clicks.or(of_script).unwrap_or(0);
    let mut thresholds = script.map(|script| script.thresholds).unwrap_or_default();
    for rule in config.threshold {
        thresholds.push(Threshold::try_from(rule).map_err(anyhow::Error::msg)?);
    }
    config.threshold = thresholds.iter().filter_map(Threshold::rule_of_goose).collect();
    Ok(Settings { schedule: Schedule::of(&config)?, config, plan, double_clicks, thresholds })
}

async fn sell_and_audit(args: &SaleArgs, settings: Settings, begun: Arc<AtomicU32>) -> anyhow::Result<Ended> {
    let load = settings.load();
    let Settings { mut config, schedule, plan, double_clicks, thresholds } = settings;
    let mut shop = args.shop.clone();
    shop.target = shop.target.or(config.host.take());
    let target = Target::open(&shop).await?;
    let profiles = Profiles::with_shop(target.profile().await);
    let host = without_password(target.shop.base());
    config.host = Some(host.clone());
    let options = description::options_of_load(&schedule, load);
    announce_dashboard(&mut config)?;
    // With --no-autostart, a controller can still change the load.
    if !config.no_autostart
        && let Some(warning) = forecast::warning(&schedule, &plan, load)
    {
        kit_output::stderr().print(report::wrap(&format!("Warning: {warning}"), 0));
    }

    // 1. Sell, and let the shop audit its events.
    let sale = Arc::new(Selling::new(&target.shop, &plan, &config, schedule.users_max, double_clicks, begun));
    let mut live = Live::new(&sale, &config, &schedule);
    let mut metrics = GooseMetrics::default();
    let mut figures = Figures::default();
    let send_buyers = async || {
        metrics = live.during(run_goose(config, &sale)).await?;
        figures = Figures { options, course: sale.course(), ..Figures::of_goose(&metrics, sale.seconds()) };
        let burst = sale.purchases.finish();
        ensure!(burst.requests().next().is_some(), "no buyer received a response");
        Ok(burst)
    };
    let progress = Progress::default();
    let round = async |_: &_| round::play(&target.shop, &plan, &progress, send_buyers).await;
    let mut surroundings = Surroundings::default();
    let evidence = super::health_probe::watch(&target, &mut surroundings, round).await?;
    let report = judge::round(&evidence);
    let tickets = description::tickets(&evidence, &report);

    // 2. Describe the sale.
    description::add_settings(&mut figures, &evidence, &target.name, &profiles, &surroundings);
    figures.hosts = vec![host];
    figures.tickets = Some(tickets);
    figures.ticket_latencies_ms = description::latencies_ms(&evidence.burst, purchases::is_sale);

    // 3. Judge it.
    let is_cut_short = is_cut_short(&metrics, schedule.buyers, report.buyers as usize);
    let advice = Advice::for_contest(load, &report);
    let audit = judge_audit(report.clone(), &tickets, &advice);
    let verdict = State::from(audit.verdict);
    let mut checks = Vec::new();
    for threshold in &thresholds {
        let check = threshold.check(&metrics.thresholds, &report, &figures);
        checks.push(if is_cut_short { threshold.when_cut_short(check) } else { check });
    }
    checks.push(Check::audit(format!("audit ({})", audit.name), verdict, audit.reason.clone()));
    if is_cut_short {
        checks.push(Check::end(State::Incomplete, CUT_SHORT));
        figures.options.insert("length".to_owned(), format!("stopped after {:.1} s", figures.seconds));
    }
    let conclusion = Conclusion::of_shop(std::slice::from_ref(&audit), checks);

    // 4. Say what has happened.
    let audited = Audited {
        plan: &plan,
        load,
        thresholds: &thresholds,
        report: &report,
        tickets: &tickets,
        verdict,
        is_cut_short,
    };
    let facts = audited.facts(surroundings, profiles.is_slow_shop());
    let mut conclusion = conclusion.with_story(audited.story(&facts, args.typed.line_of("sale")), &facts);
    if args.strict {
        strict::apply(&mut conclusion);
    }
    Ok(Ended { metrics, figures, audit, profiles, conclusion })
}

/// Returns the verdict on the shop. Damage and missing evidence always count, but a pass needs a contest for
/// a last seat.
fn judge_audit(report: RoundReport, tickets: &Tickets, advice: &Advice) -> StrategyReport {
    let mut audit = judge::strategy(report.strategy, vec![report]);
    if audit.verdict != StrategyVerdict::RaceNotReproduced {
        // A sale has one round.
        audit.reason = audit.rounds[0].reason.clone();
    }
    let is_clean = matches!(audit.verdict, StrategyVerdict::Pass | StrategyVerdict::RaceNotReproduced);
    if is_clean && tickets.contested == 0 {
        audit.verdict = StrategyVerdict::RaceNotReproduced;
        audit.reason = advice.text();
    }
    audit
}

/// Prints the address of the dashboard. If its port were in use, that address would show another program.
fn announce_dashboard(config: &mut GooseConfiguration) -> anyhow::Result<()> {
    if config.dashboard {
        let host = config.dashboard_host.as_deref().unwrap_or("127.0.0.1").trim_matches(['[', ']']);
        let port = config.dashboard_port.unwrap_or(5118);
        let address = TcpListener::bind((host, port)).and_then(|listener| listener.local_addr());
        let address = address.with_context(|| {
            format!(
                "the dashboard cannot listen on port {port} of {host}; choose another with --dashboard-port"
            )
        })?;
        config.dashboard_port = Some(address.port());
        errln!("the dashboard is at http://{address}");
    }
    Ok(())
}

/// Runs goose. It prints its tables itself only if an option asks for them before the end.
async fn run_goose(config: GooseConfiguration, sale: &Arc<Selling>) -> anyhow::Result<GooseMetrics> {
    let prints = prints_tables_itself(&config);
    let seen = Arc::clone(sale);
    let mut tables = Tables::default();
    let _filter = OutputFilter::show_only(move |line| {
        if !prints || line.contains("users launched") {
            return None;
        }
        Some(tables.correct(line, || seen.seconds()))
    })?;
    runner::run(config, sale.scenario()).await
}

fn prints_tables_itself(config: &GooseConfiguration) -> bool {
    config.running_metrics.is_some() || config.no_autostart
}

/// Whether Ctrl-C or a controller has stopped the sale. With `--iterations`, goose calls the regular end
/// "canceling", too.
fn is_cut_short(metrics: &GooseMetrics, planned_buyers: Option<usize>, buyers: usize) -> bool {
    let is_canceled = metrics.history.iter().any(|step| matches!(step.action, TestPlanStepAction::Canceling));
    goose::is_killswitch_triggered() || planned_buyers.map_or(is_canceled, |planned| buyers < planned)
}
