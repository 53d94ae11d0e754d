//! [`Results`]: what a run of `compare` or `sale` has measured, and which texts and reports describe it.

use buyers::SideReport;
use buyers::judge::{Kind, Part, RunVerdict};
use goose::prelude::GooseMetrics;

use crate::cli::{CompareArgs, SaleArgs};
use crate::explain::comparison::finding::finding;
use crate::explain::comparison::suggestion::cost_command;
use crate::explain::conclusion::Conclusion;
use crate::explain::sale::AuditedSale;
use crate::explain::{costs, script};
use crate::measurements::comparison::Comparison;
use crate::measurements::conditions::Conditions;
use crate::measurements::costs::Costs;
use crate::measurements::script_run::ScriptRun;
use crate::measurements::stats::RunStats;
use crate::plan::sale::Settings;
use crate::report::goose_files::GooseReports;
use crate::report::{self, Colors};

/// The finished rounds of a run.
pub(crate) struct Results<'a> {
    /// The sides and thresholds, which decide the verdict.
    pub(super) parts: Vec<Part>,
    pub(super) conditions: Conditions,
    pub(super) figures: Figures<'a>,
}

/// What only the explanation and the reports need. Its lists follow the order of the parts.
pub(super) enum Figures<'a> {
    Experiments { args: &'a CompareArgs, comparison: Box<Comparison> },
    Script { args: &'a CompareArgs, runs: Vec<ScriptRun> },
    Sale { sale: Sale<'a>, metrics: Box<GooseMetrics>, stats: Box<RunStats> },
    Costs { sale: Sale<'a>, costs: Costs },
}

/// What the user asked `loadtest sale` for.
#[derive(Clone, Copy)]
pub(super) struct Sale<'a> {
    pub(super) args: &'a SaleArgs,
    pub(super) settings: &'a Settings,
    pub(super) reports: &'a GooseReports,
}

/// A run's output, in the order of its appearance. The line with the result follows it.
pub(super) struct Output {
    pub(super) summary: String,
    /// The content of each report file.
    pub(super) reports: anyhow::Result<Vec<Option<String>>>,
    /// Whether each file's path is logged.
    pub(super) lists_files: bool,
    pub(super) footer: String,
}

impl Results<'_> {
    pub(super) fn sides(&self) -> impl Iterator<Item = &SideReport> {
        self.parts.iter().flat_map(|part| &part.sides)
    }

    /// Puts the verdict into words.
    pub(super) fn explain(&self, mut verdict: RunVerdict) -> Conclusion {
        let Self { conditions, .. } = self;
        let sides: Vec<_> = self.sides().collect();
        // A finding replaces the judge's reason in the check of its part.
        let (caveats, explanation, findings) = match &self.figures {
            Figures::Experiments { args, comparison } => {
                let caveats = comparison.caveats();
                let explanation =
                    comparison.explanation(&caveats, &args.command_line().with_reports_in(&args.out));
                (caveats, explanation, comparison.experiments.iter().map(|it| finding(it).short).collect())
            }
            Figures::Script { args, runs } => {
                let caveats = script::caveats(runs, conditions);
                let explanation =
                    script::explanation(runs, &caveats, args.command_line().with_reports_in(&args.out));
                (caveats, explanation, runs.iter().map(script::finding).collect())
            }
            Figures::Sale { sale: Sale { args, settings, .. }, stats, .. } => {
                let Settings { plan, load, thresholds, .. } = settings;
                let tickets = stats.tickets.as_ref().expect("a sale has tickets");
                let sale =
                    AuditedSale { plan, load: *load, thresholds, report: &sides[0].rounds[0], tickets };
                let caveats = sale.caveats(conditions);
                let explanation = sale.explanation(&caveats, args.command_line());
                (caveats, explanation, vec![sale.summary()])
            }
            Figures::Costs { sale, costs } => {
                let caveats = costs::caveats(&sides, conditions);
                let explanation = costs.explanation(sale.settings, conditions, &sides, &caveats);
                (caveats, explanation, Vec::new())
            }
        };

        let audits = verdict.checks.iter_mut().filter(|check| check.kind == Kind::Audit);
        for (check, finding) in audits.zip(findings) {
            check.observed = finding;
        }
        Conclusion::explained(verdict, explanation, &caveats)
    }

    pub(super) fn render(&self, conclusion: &Conclusion) -> Output {
        let is_redirected = !kit_output::stdout().is_terminal();
        match &self.figures {
            Figures::Experiments { args, comparison } => {
                let shows_details = args.details || is_redirected;
                let colors = Colors::of_stdout();
                let [summary, footer] =
                    report::terminal_summary(comparison, conclusion, &args.out, shows_details, colors);
                let reports = report::contents(comparison, conclusion, &cost_command(args));
                Output {
                    summary,
                    reports: reports.map(|it| it.map(Some).into()),
                    lists_files: shows_details,
                    footer,
                }
            }
            Figures::Script { args, runs } => {
                let rows = report::script::rows(runs, conclusion);
                let file = report::host_path(&args.out.join(report::script::FILE_NAME));
                Output {
                    summary: format!(
                        "\n{}\n{}",
                        conclusion.explanation_text(),
                        report::script::table(&rows, args)
                    ),
                    reports: serde_json::to_string_pretty(&rows)
                        .map(|json| vec![Some(json)])
                        .map_err(Into::into),
                    lists_files: false,
                    footer: format!("The audits are in {}.\n\n", file.display()),
                }
            }
            Figures::Sale { sale: Sale { args, reports, .. }, metrics, stats } => {
                let is_debug_shop = self.conditions.profiles.is_debug_shop();
                let lines = report::sale::stats(stats, is_debug_shop, reports.baseline.as_ref());
                let details = (args.details || is_redirected)
                    .then(|| report::sale::details(&args.goose, metrics, stats, &self.parts[0].sides));
                Output {
                    summary: report::sale::text(args, conclusion, lines, details, reports),
                    reports: reports.render(conclusion, Some(stats)),
                    lists_files: true,
                    footer: "\n".to_owned(),
                }
            }
            Figures::Costs { sale, costs } => Output {
                summary: format!("\n{}", costs.text(conclusion)),
                reports: Ok(costs.render(&sale.reports.files, conclusion)),
                lists_files: true,
                footer: "\n".to_owned(),
            },
        }
    }
}
