//! Renders `report.html`: a self-contained page without scripts, readable on a projector or a phone.
//!
//! `charts` draws its charts. The markup is in `templates`, and escapes all text.

use askama::Template;
use buyers::Verdict;

use super::cells::{NOT_RUN, refused_writes};
use super::summary::Summary;
use crate::experiment::Experiment;
use crate::explain::comparison::finding::{description, finding};
use crate::explain::conclusion::Conclusion;
use crate::explain::suggested_command::SuggestedCommand;
use crate::measurements::comparison::Comparison;
use crate::measurements::experiment_report::{ExperimentReport, side_name};
use crate::measurements::timeline::Timeline;
use crate::report::charts::bars::Chart;
use crate::report::charts::lines::{Plot, SALES_SHOWN};
use crate::report::scoreboard::{self, Row};
use crate::report::style::{class_of, sheet};

/// The values that `templates/report.html` uses. The template also relies on this module's imports.
#[derive(Template)]
#[template(path = "report.html")]
struct Page<'a> {
    comparison: &'a Comparison,
    conclusion: &'a Conclusion,
    /// The command that measures the protections' costs.
    cost: &'a SuggestedCommand,
    scoreboard: Vec<Row>,
    /// The verdict, already rendered as HTML.
    banner: String,
    /// In the order of the table.
    experiments: Vec<&'a ExperimentReport>,
    summary: Summary,
    sold: Chart,
    lock_price: Chart,
    waiting: Chart,
    timelines: Vec<&'a Timeline>,
}

/// Renders the whole page.
pub(super) fn page(comparison: &Comparison, conclusion: &Conclusion, cost: &SuggestedCommand) -> String {
    let measured_strategies: Vec<_> =
        comparison.strategies().filter(|strategy| !strategy.rounds.is_empty()).collect();

    // Experiments about seats come first, then those about charges, and `traffic` last.
    let mut experiments: Vec<_> = comparison.experiments.iter().collect();
    experiments.sort_by_key(|report| (report.name == Experiment::Traffic, !report.name.is_about_seats()));

    let note = intended_damage_note(comparison, conclusion);
    let page = Page {
        comparison,
        conclusion,
        cost,
        scoreboard: scoreboard::of_comparison(&comparison.experiments),
        experiments,
        banner: conclusion.html_of_problems(note),
        summary: Summary::of(&comparison.experiments),
        sold: Chart::sold(&measured_strategies),
        lock_price: Chart::lock_price(&measured_strategies),
        waiting: Chart::waiting(&measured_strategies),
        timelines: comparison.timelines.iter().filter(|timeline| !timeline.sales.is_empty()).collect(),
    };
    page.to_string()
}

/// Explains a green PASS below red counts.
fn intended_damage_note(comparison: &Comparison, conclusion: &Conclusion) -> Option<&'static str> {
    let has_damage = comparison.experiments.iter().any(|report| report.damaged_sides().next().is_some());
    (conclusion.verdict == Verdict::Pass && has_damage).then_some(
        "The full protections held where they were tested. The damage in red was intended: those runs used \
         fresh payment keys, a weaker protection, or none.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_html_escaped() {
        let comparison = Comparison {
            version: "<script>".to_owned(),
            machine: service_kit::machine::Machine::describe(),
            settings: "<script>".to_owned(),
            conditions: Default::default(),
            experiments: Vec::new(),
            timelines: Vec::new(),
        };

        let page = page(&comparison, &Conclusion::incomplete(None, "<script>"), &Default::default());
        assert_eq!(page.matches("<script").count(), 0);

        // The version, the settings and the reason each appear once.
        assert_eq!(page.matches("&#60;script").count(), 3);
    }
}
