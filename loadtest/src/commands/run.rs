//! `loadtest run`: runs a k6 script, with k6's summary and exit status.

use std::path::{Path, PathBuf, absolute};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, mpsc};

use anyhow::bail;
use goose::config::GooseConfiguration;
use goose_k6::{Exit, Failure, Outcome, RunArgs, WebDashboard};
use kit_output::{errln, out};
use kit_text::input::without_password;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use ticketing_types::plural;
use tokio::runtime::Builder;

use super::k6_outcome;
use crate::explain::conclusion::Conclusion;
use crate::measurements::stats::RunStats;
use crate::report::goose_files::GooseReports;
use crate::report::reserved_files::{self, Format, ReportFile, ReservedFiles};
use crate::send::output_filter::OutputFilter;

/// Runs the script, prints its summary, and returns the exit status. Takes over the signals and the standard
/// output of the process.
pub fn run(mut args: RunArgs) -> anyhow::Result<u8> {
    let interrupted = install_signal_handlers()?;
    announce_inherited_url(&args);

    // Take the report files out of `args`. We write them ourselves, so that they include the conclusion.
    let mut goose_config = GooseConfiguration::default();
    goose_config.report_file = std::mem::take(&mut args.report_file);
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let mut reports = runtime.block_on(GooseReports::take_over(&mut goose_config))?;
    let dashboard = WebDashboard::take(&mut args);
    for warning in &dashboard.warnings {
        // k6's log format: the level, and the seconds since the start.
        errln!("WARN[0000] {warning}");
    }
    reports.files.extend(dashboard.export.map(|path| ReportFile::export(path, Format::Html)));
    args.records = !reports.files.is_empty();
    if reports.needs_goose() {
        args.report_file = goose_config.report_file;
    }

    let export = take_export(&mut args);
    let files: Vec<_> = reports.files.iter().chain(&export).cloned().collect();
    check_output_conflicts(&args, &files)?;
    args.other_outputs = files.iter().map(|file| file.path.clone()).collect();

    let script_name = args.script.file_name().unwrap_or_default().display().to_string();
    let (outcome, reserved) = run_script(args, &interrupted, files)?;
    let status = outcome.failure.as_ref().map_or(0, |failure| failure.exit as u8);
    let conclusion = k6_outcome::conclude(&outcome, status);

    let Some(mut reserved) = reserved else {
        // The files were not reserved because of an error, which has already been printed.
        return Ok(status);
    };
    let write_result = write_reports(outcome, &script_name, &conclusion, &reports, &mut reserved);
    reserved.record_error(write_result)?;
    Ok(status)
}

/// Returns a flag that the first SIGINT, SIGTERM or SIGHUP sets.
fn install_signal_handlers() -> anyhow::Result<Arc<AtomicBool>> {
    goose_k6::keep_ctrl_c_from_goose();
    let interrupted = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        // A second signal exits immediately, without waiting for `teardown`.
        flag::register_conditional_shutdown(signal, Exit::Interrupted as i32, Arc::clone(&interrupted))?;
        flag::register(signal, Arc::clone(&interrupted))?;
    }
    if let Some(signal) = kit_output::signals::hangup() {
        flag::register(signal, Arc::clone(&interrupted))?;
    }
    kit_output::watch_signals()?;
    Ok(interrupted)
}

/// Fails if an `--out KIND=PATH` flag names the file of a report. They may share a stream, such as stdout.
fn check_output_conflicts(args: &RunArgs, reports: &[ReportFile]) -> anyhow::Result<()> {
    for output in &args.out {
        let Some((_, path)) = output.rsplit_once('=') else { continue };
        let path = Path::new(path);
        let is_same = |report: &ReportFile| absolute(&report.path).ok() == absolute(path).ok();
        if reports.iter().any(|report| is_same(report) && !report.is_stream()) {
            bail!("an output and a report would both write to {}: give each its own file", path.display());
        }
    }
    Ok(())
}

/// Runs the script, and prints its summary and any failure. Also returns `files`, once reserved for this run.
fn run_script(
    args: RunArgs,
    interrupted: &AtomicBool,
    mut files: Vec<ReportFile>,
) -> anyhow::Result<(Outcome, Option<ReservedFiles>)> {
    // Reserving a file replaces its contents. The script's init code may first need to read the previous
    // report as its baseline, so the runner calls `reserve_files` after that code.
    let (reserved_tx, reserved_rx) = mpsc::channel();
    let reserve_files = move |opened_paths: &[PathBuf]| {
        for file in &mut files {
            for path in opened_paths {
                file.preserve_if_baseline(path);
            }
        }
        let reserved = ReservedFiles::reserve(files, Exit::Other as u8);
        let reserved =
            reserved.map_err(|error| Failure { exit: Exit::Other, message: format!("{error:#}") })?;
        let _ = reserved_tx.send(reserved);
        Ok(())
    };

    // Hide goose's output, because another program may parse the JSON that `handleSummary` prints.
    let filter = OutputFilter::hide_all()?;
    let outcome = goose_k6::run_with(args, None, interrupted, reserve_files);
    drop(filter);

    out!("{}", outcome.summary);
    if let Some(failure) = &outcome.failure {
        errln!("loadtest: {}", failure.message);
    }
    Ok((outcome, reserved_rx.try_recv().ok()))
}

/// Writes the reports, and then the file for `--summary-export`.
fn write_reports(
    outcome: Outcome,
    script: &str,
    conclusion: &Conclusion,
    reports: &GooseReports,
    reserved: &mut ReservedFiles,
) -> anyhow::Result<()> {
    let stats = outcome.recording.as_ref().map(|recording| RunStats {
        title: format!("The k6 script {script}"),
        settings: format!("The script ran {}.", plural(outcome.iterations, "iteration")),
        script_checks: outcome.checks,
        custom_metrics: outcome.custom_metrics,
        ..RunStats::from_script(recording)
    });
    let mut contents = reports.render(conclusion, stats.as_ref())?;
    contents.push(outcome.export.map(|export| reserved_files::with_result(export, conclusion)));
    reserved.write(conclusion, contents)
}

/// Removes `--summary-export` from `args`, so that we can write the file with the conclusion added.
fn take_export(args: &mut RunArgs) -> Option<ReportFile> {
    let path = args.summary_export.take()?;
    let path = if path == Path::new("stdout") { "/dev/stdout".into() } else { path };
    let file = ReportFile::export(path, Format::Json);
    // `--no-summary` creates no export, but must not leave a stale one either.
    let has_old_export = file.path.exists() && !file.is_stream();
    if args.has_summary() || has_old_export { Some(file) } else { None }
}

/// Prints an inherited `BASE_URL`. Most scripts send their load there, and it may be set for another project.
fn announce_inherited_url(args: &RunArgs) {
    let has_flag = args.env.iter().any(|pair| pair.split('=').next() == Some("BASE_URL"));
    let url = std::env::var("BASE_URL").unwrap_or_default();
    if args.include_system_env_vars && !has_flag && !url.is_empty() {
        errln!("the script gets the environment variable BASE_URL: {}", without_password(&url));
    }
}
