//! [`GooseReports`]: the reports of `sale` and `run` (`--report-file`, `--pdf-print-html`).
//!
//! goose writes its reports when its last user stops, which is before the audit, and it knows nothing of k6
//! thresholds. So we have it write only its JSON report, to a temporary folder, and later add the conclusion,
//! our statistics and corrected [`rates`]. We render HTML and Markdown ourselves: goose's versions would have
//! uncorrected rates, and its HTML loads charts from the internet.

mod inputs;
mod rates;
mod run_folder;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use flate2::Compression;
use goose::config::{GooseConfiguration, RUN_FOLDER};
use goose::prelude::*;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) use self::inputs::check_inputs_are_kept;
pub(crate) use self::rates::TableCorrector;
use super::reserved_files::{self, Format, ReportFile};
use super::single_run::RunReport;
use crate::explain::conclusion::Conclusion;
use crate::measurements::costs::Costs;
use crate::measurements::stats::RunStats;
use crate::send::runner;

/// The name of goose's own JSON report in the temporary folder.
const GOOSE_REPORT: &str = "goose.json";

/// The reports that goose's options request.
#[derive(Default)]
pub(crate) struct GooseReports {
    pub(crate) files: Vec<ReportFile>,
    /// The temporary folder for goose's own files, if it writes any.
    folder: Option<TempDir>,
    /// The statistics of the earlier run that `--baseline-file` names.
    pub(crate) baseline: Option<RunStats>,
}

impl GooseReports {
    /// Validates the options, and redirects goose's reports to a temporary folder. Leaves existing reports
    /// untouched.
    pub(crate) async fn take_over(config: &mut GooseConfiguration) -> anyhow::Result<Self> {
        let mut files = requested_files(config)?;
        let has_run_folder = run_folder::is_wanted(config);
        let saves_dashboard = config.dashboard && !config.no_metrics;
        let baseline_file = config.baseline_file.as_deref().map(resolve_baseline_path);
        let baseline_report = baseline_file.as_deref().map(reserved_files::read_json).transpose();
        let baseline = baseline_report.context("--baseline-file")?.as_ref().and_then(RunStats::from_report);

        if files.is_empty() && !has_run_folder && !saves_dashboard {
            // goose validates the baseline only when it writes a report, so do it here.
            if let Some(path) = baseline_file
                && baseline.is_none()
            {
                bail!("--baseline-file {}: this is not the JSON report of a finished run", path.display());
            }
            return Ok(Self { baseline, ..Self::default() });
        }

        // In a container, the working directory (the report folder) may be the only writable one.
        let folder = tempfile::tempdir()
            .or_else(|_| tempfile::tempdir_in("."))
            .context("cannot create a temporary folder")?;
        let path = |name| folder.path().join(name).to_string_lossy().into_owned();
        check_options(config, has_run_folder, folder.path()).await?;

        if has_run_folder && config.render_report.is_none() {
            run_folder::create(config)?;
            files = requested_files(config)?;
        }
        if let Some(baseline) = &baseline_file {
            for file in &mut files {
                file.preserve_if_baseline(baseline);
            }
        }

        // From here on, goose writes reports only to the temporary folder.
        config.report_file = vec![path(GOOSE_REPORT)];
        config.pdf_print_html = None;
        if saves_dashboard {
            // The dashboard always saves its own report. Discard it, because it lacks our conclusion.
            config.output_dir = Some(path("dashboard"));
        }
        Ok(Self { files, folder: Some(folder), baseline })
    }

    /// Whether any requested file is derived from goose's JSON report.
    pub(crate) fn needs_goose(&self) -> bool {
        self.files.iter().any(|file| file.format == Format::Json)
    }

    /// Renders each file after goose has finished. Without statistics, every entry is `None`.
    pub(crate) fn render(
        &self,
        conclusion: &Conclusion,
        stats: Option<&RunStats>,
    ) -> anyhow::Result<Vec<Option<String>>> {
        let Some(stats) = stats else { return Ok(vec![None; self.files.len()]) };
        let goose_report = self.folder.as_ref().map(|folder| folder.path().join(GOOSE_REPORT));
        let mut report =
            goose_report.and_then(|path| reserved_files::read_json(&path).ok()).unwrap_or_default();

        if report.is_object() {
            rates::correct_json(&mut report, stats);
            restore_requests(&mut report, &stats.hosts);
            report["figures"] = json!(stats);
        } else if self.needs_goose() {
            ensure!(conclusion.verdict.is_problem(), "goose produced no metrics for the reports");
            return Ok(vec![None; self.files.len()]);
        }
        Ok(self.contents(&report, stats, conclusion))
    }

    /// Implements `--render-report`. The new files keep the original run's conclusion and date.
    pub(crate) async fn render_again(mut config: GooseConfiguration, source: &Path) -> anyhow::Result<()> {
        let report = reserved_files::read_json(source).context("--render-report")?;

        // `RUN_FOLDER` is goose's placeholder for a flag that was given without a path.
        let names_a_file = config.report_file.iter().any(|path| path != RUN_FOLDER);
        let conclusion = match Conclusion::deserialize(&report["result"]) {
            Ok(conclusion) if names_a_file => conclusion,
            // Leave it to goose: either the report has no conclusion, or goose will explain the usage error.
            _ => {
                runner::run(config, idle_scenario()).await?;
                return Ok(());
            }
        };

        let reports = Self::take_over(&mut config).await?;
        let contents = match (RunStats::from_report(&report), Costs::deserialize(&report)) {
            (Some(stats), _) => reports.contents(&report, &stats, &conclusion),
            (None, Ok(costs)) => costs.render(&reports.files, &conclusion),
            (None, Err(_)) => vec![None; reports.files.len()],
        };
        reserved_files::write(&reports.files, &conclusion, contents)
    }

    /// Renders one report for each of `self.files`. `json` is the JSON report, to which the conclusion is
    /// added.
    fn contents(&self, json: &Value, stats: &RunStats, conclusion: &Conclusion) -> Vec<Option<String>> {
        // For a k6 script, goose's tables would add nothing, and their percentiles would differ from the
        // summary's.
        let is_script = stats.tickets.is_none() && json.get("figures").is_some();
        let tables = match GooseMetrics::deserialize(&json["raw_metrics"]) {
            Ok(metrics) if !is_script => Some(TableCorrector::format_all(&metrics, stats.seconds)),
            _ => None,
        };
        let baseline = self.baseline.as_ref();
        let notes = json["notes"].as_str();
        let report = RunReport { conclusion, stats, baseline, notes, tables };

        let contents = self.files.iter().map(|file| match file.format {
            Format::Html => report.html(),
            Format::Markdown => report.markdown(),
            Format::Json => reserved_files::with_result(json.clone(), conclusion),
            Format::Junit => conclusion.junit(),
        });
        contents.map(Some).collect()
    }
}

/// Whether goose prints its own tables during the sale.
pub(crate) fn prints_tables_itself(config: &GooseConfiguration) -> bool {
    config.running_metrics.is_some() || config.no_autostart
}

/// Restores the hosts and HTTP methods in goose's report. They are missing because we classify each response
/// first, and then record it as a custom request.
fn restore_requests(report: &mut Value, hosts: &[String]) {
    report["raw_metrics"]["hosts"] = json!(hosts);
    for list in ["requests", "errors"] {
        let entries = report["raw_metrics"].get_mut(list).and_then(Value::as_object_mut);
        for entry in entries.into_iter().flat_map(|entries| entries.values_mut()) {
            let mut methods = ["Get", "Post", "Put", "Patch", "Delete", "Head"].into_iter();
            if let Some(method) = methods.find(|method| entry["custom_method"] == method.to_uppercase()) {
                entry["method"] = json!(method);
                entry["custom_method"] = json!("");
            }
        }
    }
}

/// Returns the requested report files. As in goose, the extension determines the format.
fn requested_files(config: &GooseConfiguration) -> anyhow::Result<Vec<ReportFile>> {
    let mut files = Vec::new();
    for path in config.report_file.iter().filter(|path| *path != RUN_FOLDER) {
        let without_gz = path.strip_suffix(".gz");
        let format = match Path::new(without_gz.unwrap_or(path))
            .extension()
            .and_then(|extension| extension.to_str())
        {
            Some("html" | "htm") => Format::Html,
            Some("md") => Format::Markdown,
            Some("json") => Format::Json,
            _ => bail!("--report-file {path}: the file name must end with .html, .md or .json"),
        };
        let mut file = ReportFile::new(path, format);
        if without_gz.is_some() {
            file.gzip = Some(config.compress.map_or_else(Compression::default, Compression::new));
        }
        files.push(file);
    }

    let print_paths = config.pdf_print_html.iter().filter(|path| !path.is_empty());
    files.extend(print_paths.map(|path| ReportFile::new(path, Format::Html)));
    Ok(files)
}

/// Has goose validate its options. It has no API for that, so we ask it to render a missing report: it
/// validates the options before it looks for the file.
async fn check_options(
    config: &GooseConfiguration,
    has_run_folder: bool,
    empty_folder: &Path,
) -> anyhow::Result<()> {
    ensure!(!config.no_metrics, "a report needs metrics: leave out --no-metrics");
    let path = |name| empty_folder.join(name).to_string_lossy().into_owned();

    // Turn a copy of the options into a `--render-report` run that touches none of the user's reports.
    let mut config = config.clone();
    config.report_file = vec![path("unused.md")];
    config.pdf_print_html = None;
    if has_run_folder {
        config.output_dir = None;
    }
    if config.render_report.is_none() {
        config.notes = None;
        config.report_graph_data = false;
    }
    config.render_report = Some(path("missing.json"));

    let attack = GooseAttack::initialize_with_config(config).map_err(runner::explain)?;
    match attack.register_scenario(idle_scenario()).execute().await {
        Err(GooseError::InvalidOption { option, .. }) if option == "--render-report" => Ok(()),
        result => result.map(drop).map_err(runner::explain),
    }
}

/// Returns a no-op scenario, because goose requires one even if it sends nothing.
fn idle_scenario() -> Scenario {
    scenario!("idle").register_transaction(Transaction::new(Arc::new(|_| Box::pin(async { Ok(()) }))))
}

/// Returns the file that goose reads for `--baseline-file`, which can also name a folder.
fn resolve_baseline_path(path: &str) -> PathBuf {
    let in_folder = ["report.json", "report.json.gz"].map(|name| Path::new(path).join(name));
    in_folder.into_iter().find(|file| file.is_file()).unwrap_or_else(|| path.into())
}
