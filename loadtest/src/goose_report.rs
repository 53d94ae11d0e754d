//! [`GooseReports`]: the reports of goose (`--report-file`, `--pdf-print-html`), with the conclusion of the run.
//!
//! goose writes its reports when its last user stops. That is before the audit, and goose knows no k6 threshold. So goose only
//! writes its figures, as JSON, into a temporary folder. When the conclusion is known, goose renders the pages from these
//! figures, and each page gets the conclusion below its title.

mod run_folder;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail, ensure};
use flate2::Compression;
use goose::config::{GooseConfiguration, RUN_FOLDER};
use goose::prelude::*;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::attack;
use crate::claim::{self, Format, ReportFile};
use crate::conclusion::Conclusion;

const FIGURES: &str = "figures.json";
const HTML_TITLE: &str = "<h1>Goose Attack Report</h1>";
const MARKDOWN_TITLE: &str = "# Goose Attack Report\n";

/// The reports that the options of goose ask for.
#[derive(Default)]
pub(crate) struct GooseReports {
    pub(crate) files: Vec<ReportFile>,
    /// The options with which goose renders the pages, and the folder for them. `None` if no report is wanted.
    renderer: Option<(GooseConfiguration, TempDir)>,
    has_graph_data: bool,
}

impl GooseReports {
    /// Checks the options, and changes them so that goose writes only its figures. Changes no report.
    pub(crate) async fn take_over(config: &mut GooseConfiguration) -> anyhow::Result<Self> {
        let mut files = files(config)?;
        let has_run_folder = config.report_file.iter().any(|path| path == RUN_FOLDER);
        if files.is_empty() && !has_run_folder {
            return Ok(Self::default());
        }
        // A container may have no writable folder except that of the reports.
        let folder = tempfile::tempdir()
            .or_else(|_| tempfile::tempdir_in("."))
            .context("cannot create a temporary folder")?;
        let path = |name| folder.path().join(name).to_string_lossy().into_owned();
        let mut renderer = config.clone();
        renderer.report_file = vec![path("page.html"), path("page.md")];
        renderer.pdf_print_html = Some(path("print.html"));
        renderer.output_dir.take_if(|_| has_run_folder);
        if renderer.render_report.replace(path(FIGURES)).is_none() {
            (renderer.notes, renderer.report_graph_data) = (None, false);
        }
        check_options(config, &renderer).await?;

        if has_run_folder && config.render_report.is_none() {
            run_folder::create(config)?;
            files = self::files(config)?;
        }
        if let Some(baseline) = config.baseline_file.as_deref().map(json_report) {
            files.iter_mut().for_each(|file| file.keep_if_it_is(&baseline));
        }
        (config.report_file, config.pdf_print_html) = (vec![path(FIGURES)], None);
        // The pages need this data for their charts.
        let has_graph_data = std::mem::replace(&mut config.report_graph_data, true);
        Ok(Self { files, renderer: Some((renderer, folder)), has_graph_data })
    }

    /// Returns the content of each file, after goose has ended. `None` means that there are no figures.
    pub(crate) async fn render(&self, conclusion: &Conclusion) -> anyhow::Result<Vec<Option<String>>> {
        // goose has written nothing if the run has failed before its start.
        let figures = self
            .renderer
            .as_ref()
            .and_then(|(_, folder)| claim::read_json(&folder.path().join(FIGURES)).ok());
        ensure!(
            figures.is_some() || self.files.is_empty() || conclusion.verdict.is_problem(),
            "goose has left no figures for the reports"
        );
        self.render_from(figures, conclusion).await
    }

    /// Does the work of `--render-report`. The new files get the conclusion and the date of the old run.
    pub(crate) async fn render_again(mut config: GooseConfiguration, source: &Path) -> anyhow::Result<()> {
        let report = claim::read_json(source).unwrap_or_default();
        let conclusion = serde_json::from_value::<Conclusion>(report["result"].clone()).ok();
        let Some(conclusion) = conclusion.filter(|_| config.report_file.iter().any(|it| it != RUN_FOLDER))
        else {
            // A report without a conclusion, or a mistake that goose explains.
            return attack::run(config, idle()).await.map(drop);
        };
        let reports = Self { has_graph_data: true, ..Self::take_over(&mut config).await? };
        let figures = Some(report).filter(|report| report["raw_metrics"].is_object());
        claim::write(&reports.files, &conclusion, reports.render_from(figures, &conclusion).await?)
    }

    async fn render_from(
        &self,
        figures: Option<Value>,
        conclusion: &Conclusion,
    ) -> anyhow::Result<Vec<Option<String>>> {
        let (Some(mut figures), Some((renderer, folder))) = (figures, &self.renderer) else {
            return Ok(vec![None; self.files.len()]);
        };
        // The conclusion has these thresholds, too.
        figures["raw_metrics"]["thresholds"] = json!([]);
        if self.files.iter().any(|file| file.format != Format::Json) {
            fs::write(folder.path().join(FIGURES), figures.to_string())
                .context("cannot write a temporary file")?;
            attack::run(renderer.clone(), idle()).await?;
        }
        if let Some(fields) = figures.as_object_mut().filter(|_| !self.has_graph_data) {
            fields.remove("graphs");
        }
        let page = |name: &str, title: &str, conclusion: String| {
            let page = fs::read_to_string(folder.path().join(name))?;
            let (before, after) = page.split_once(title).context("the report of goose has no title")?;
            Ok(format!("{before}{title}\n{conclusion}{after}"))
        };
        let contents = self.files.iter().map(|file| match file.format {
            Format::Html => page("page.html", HTML_TITLE, conclusion.html(|_| true)),
            Format::HtmlForPrint => page("print.html", HTML_TITLE, conclusion.html(|_| true)),
            Format::Markdown => page("page.md", MARKDOWN_TITLE, conclusion.markdown()),
            Format::Json | Format::Export => Ok(claim::with_result(figures.clone(), conclusion)),
        });
        contents.map(|content| content.map(Some)).collect()
    }
}

/// Returns the files that the options name. As in goose, the end of a name sets the format.
fn files(config: &GooseConfiguration) -> anyhow::Result<Vec<ReportFile>> {
    let mut files = Vec::new();
    for path in config.report_file.iter().filter(|path| *path != RUN_FOLDER) {
        let packed = path.strip_suffix(".gz");
        let format = match Path::new(packed.unwrap_or(path)).extension().and_then(|end| end.to_str()) {
            Some("html" | "htm") => Format::Html,
            Some("md") => Format::Markdown,
            Some("json") => Format::Json,
            _ => bail!("--report-file {path}: the name of a report ends with .html, .md or .json"),
        };
        let mut file = ReportFile::new(path, format);
        file.gzip = packed.map(|_| config.compress.map_or_else(Compression::default, Compression::new));
        files.push(file);
    }
    let for_print = config.pdf_print_html.iter().filter(|path| !path.is_empty());
    files.extend(for_print.map(|path| ReportFile::new(path, Format::HtmlForPrint)));
    Ok(files)
}

/// Lets goose check its options. It has no function for that, but it checks them before it looks for a report to render.
async fn check_options(config: &GooseConfiguration, renderer: &GooseConfiguration) -> anyhow::Result<()> {
    ensure!(!config.no_metrics, "a report needs metrics: leave out --no-metrics");
    let attack = GooseAttack::initialize_with_config(renderer.clone()).map_err(attack::explain)?;
    match attack.register_scenario(idle()).execute().await {
        Err(GooseError::InvalidOption { option, .. }) if option == "--render-report" => Ok(()),
        result => result.map(drop).map_err(attack::explain),
    }
}

/// goose demands a scenario even if it sends nothing.
fn idle() -> Scenario {
    scenario!("idle").register_transaction(Transaction::new(Arc::new(|_| Box::pin(async { Ok(()) }))))
}

/// Returns the file that goose reads for `--baseline-file`, which can also name a folder.
fn json_report(path: &str) -> PathBuf {
    let in_folder = ["report.json", "report.json.gz"].map(|name| Path::new(path).join(name));
    in_folder.into_iter().find(|file| file.is_file()).unwrap_or_else(|| path.into())
}
