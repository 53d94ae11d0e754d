//! Explains a comparison's result in prose, stating a lesson only if this run demonstrated it.
//!
//! `opening_sentence` gives the main counts, `gaps` explains the cells without a number, `suggestion` chooses
//! the follow-up command, and `traffic_curve` covers the `traffic` experiment.
//!
//! A *side* is one variant of an experiment, and *damage* means oversold seats or extra charges.

use buyers::{Account, Verdict};
use ticketing_types::{Strategy, plural};

use super::opening_sentence::{damage_in_numbers, database_result};
use crate::cli::CommandLine;
use crate::experiment::{Experiment, Method};
use crate::explain::caveats::{Caveats, Retries, list};
use crate::explain::explanation::Explanation;
use crate::measurements::comparison::Comparison;
use crate::measurements::experiment_report::{ExperimentReport, is_protected};

/// Maximum experiments that a sentence lists by name. More are easier to read in the table.
const NAMED_EXPERIMENTS_MAX: usize = 2;

impl Comparison {
    /// Collects the unserved buyers, faults and untested cases of all experiments.
    pub(crate) fn caveats(&self) -> Caveats {
        let untested = self.experiments.iter().filter_map(super::gaps::gap).collect();
        let mut caveats = Caveats { untested, ..Caveats::new(&self.conditions) };
        for experiment in &self.experiments {
            for round in experiment.rounds() {
                caveats.add_buyers_of(round);
            }
            caveats.has_injected_delay |= experiment.has_injected_delay;
            caveats.retries.extend(retries(experiment));

            // `lost-reply` provokes such charges on purpose, so they need no warning there.
            let by_retries = experiment.rounds().map(|round| round.charged_by_retries).sum();
            if by_retries > 0 && !experiment.name.tests_payment_key() {
                caveats.charged_by_retries.push((experiment.scenario.clone(), by_retries));
            }
        }
        caveats
    }

    /// Builds the explanation. The suggested command is derived from this run's `command_line`.
    pub(crate) fn explanation(&self, caveats: &Caveats, command_line: &CommandLine) -> Explanation {
        // `traffic` has its own explanation, unless it failed or could not run.
        let has_curve =
            |report: &&ExperimentReport| report.traffic.is_some() && report.verdict != Verdict::Fail;
        let (traffic, others): (Vec<_>, Vec<_>) = self.experiments.iter().partition(has_curve);

        let mut sentences = Vec::new();
        let mut reasons = super::gaps::reasons(&others);
        reasons.extend(caveats.retries_by_experiment());
        if !others.is_empty() {
            sentences.push(describe_outcome(&others));
        }
        if !others.iter().any(|report| report.verdict.is_problem()) {
            // The opening is never shortened, so it must leave room for the caveats.
            let is_smooth = caveats.warnings().is_empty() && caveats.untested.is_empty();
            let place = if is_smooth { &mut sentences } else { &mut reasons };
            place.extend(database_result(&others));
            reasons.extend(lessons(&others));
        }
        let mut remarks = Vec::from_iter(describe_served(caveats));
        remarks.extend(others.iter().filter_map(|report| describe_elections(report)));

        for report in traffic {
            let Some(curve) = &report.traffic else { continue };
            let introduction = if others.is_empty() { "" } else { "With everyday traffic: " };
            sentences.push(format!("{introduction}{}", curve.describe_outcome(report)));
            reasons.extend(curve.explain_outcome(report, caveats));
        }

        if others.is_empty() {
            sentences.extend(remarks);
        } else if !remarks.is_empty() {
            reasons.push(remarks.join(" "));
        }
        Explanation::new(sentences.join(" "), caveats, reasons, self.suggestion(caveats, command_line))
    }
}

/// Summarizes the buyers' outcomes, unless a warning about unserved buyers already does.
fn describe_served(caveats: &Caveats) -> Option<String> {
    let account = &caveats.buyers;
    let buyers = account.buyers();
    if buyers == 0 || account.not_served() > 0 {
        return None;
    }

    if buyers > 1 && account.refused.is_empty() {
        let when = if account.retried.is_empty() { "" } else { " in the end" };
        Some(format!("All {buyers} buyers were served{when}."))
    } else {
        Some(caveats.describe_buyers() + ".")
    }
}

/// Writes the opening of the explanation. A failure or a missing result takes precedence over the damage.
fn describe_outcome(experiments: &[&ExperimentReport]) -> String {
    let name_experiments_with = |state| {
        let found = experiments.iter().filter(|report| report.verdict == state);
        let names: Vec<_> = found.map(|report| format!("\"{}\"", report.scenario)).collect();
        match names.len() {
            0 => None,
            1..=NAMED_EXPERIMENTS_MAX => Some(list(&names)),
            count => Some(plural(count, "experiment")),
        }
    };

    if let Some(failed) = name_experiments_with(Verdict::Fail) {
        return format!("The shop violated an invariant in {failed}. This was not expected.");
    }
    if let Some(unknown) = name_experiments_with(Verdict::Unknown) {
        return format!("This run cannot say whether the protection works in {unknown}.");
    }
    if experiments.iter().all(|report| report.verdict == Verdict::Skipped) {
        return "The shop cannot run any of these experiments.".to_owned();
    }

    let damage = damage_in_numbers(experiments).unwrap_or_else(|| describe_no_damage(experiments));
    let is_partly_tested = |report: &&ExperimentReport| {
        report.verdict == Verdict::Untested && report.sides.iter().any(is_protected)
    };
    match name_experiments_with(Verdict::Untested) {
        Some(_) if experiments.iter().any(is_partly_tested) => {
            format!("{damage} But not every protection was tested.")
        }
        Some(untested) => format!("{damage} But {untested} tested no protection."),
        None => damage,
    }
}

/// Describes a run without damage, mentioning only the kinds that its experiments measured.
fn describe_no_damage(experiments: &[&ExperimentReport]) -> String {
    let not_skipped = || experiments.iter().filter(|report| report.verdict != Verdict::Skipped);
    let mut kinds = Vec::new();
    if not_skipped().any(|report| report.name.is_about_seats()) {
        let has_oversold = not_skipped().flat_map(|report| report.rounds()).any(|round| round.oversold > 0);
        kinds.push(if has_oversold { "oversold only in an inconclusive test" } else { "oversold no seat" });
    }
    if not_skipped().any(|report| !report.name.is_about_seats()) {
        let has_retries =
            not_skipped().flat_map(|report| report.rounds()).any(|round| round.charged_by_retries > 0);
        kinds.push(if has_retries { "charged cards twice only by retries" } else { "charged no card twice" });
    }
    format!("The shop {}.", kinds.join(" and "))
}

/// Explains why each kind of damage is expected, in the order of the table.
fn lessons(experiments: &[&ExperimentReport]) -> Vec<String> {
    let has_race = experiments.iter().any(|report| {
        if report.name.tests_charge_lock() {
            report.rounds().any(|round| round.double_charged > round.charged_by_retries)
        } else {
            report.name.compares_strategies() && report.damaged_sides().next().is_some()
        }
    });

    // The database's result already names the race, and a screen has no room to repeat that.
    let has_other_unsafe_strategy = experiments.iter().any(|report| {
        report.name.compares_strategies() && report.damaged_sides().any(|side| side.setting != "none")
    });
    let mut lessons = Vec::new();
    if has_race && (has_other_unsafe_strategy || database_result(experiments).is_none()) {
        lessons.push(
            "Damage is expected with an unsafe strategy: two requests race on the same data.".to_owned(),
        );
    }

    let damage_of = |experiment: &ExperimentReport, setting: &str| {
        experiment.damaged_sides().find(|side| side.setting == setting).map(|side| experiment.cell(side))
    };
    if experiments.iter().any(|report| damage_of(report, "raft-unfenced").is_some()) {
        let remedy = match experiments.iter().find_map(|report| refused_late_writes(report)) {
            Some(count) => format!("The check can: it refused {}.", plural(count, "write")),
            None => "Only a write check can.".to_owned(),
        };
        lessons.push(format!("The lock alone cannot stop a paused holder. {remedy}"));
    }

    let mut key_reports = experiments.iter().filter(|report| report.name.tests_payment_key());
    if let Some(cell) = key_reports.find_map(|report| damage_of(report, report.name.unprotected())) {
        lessons.push(format!(
            "The {cell} for lost replies is expected: a retry needs a stable key, not a lock."
        ));
    }
    lessons
}

/// Counts the writes that the check refused in `paused-holder`, if that side passed and has the count.
fn refused_late_writes(report: &ExperimentReport) -> Option<u64> {
    let side = report.side(Strategy::Raft.name())?;
    let count = *side.rounds.first()?.refused_writes.get(report.name.service())?;
    (report.name.method() == Method::Pause && is_protected(side) && count > 0).then_some(count)
}

/// Counts the served buyers who had to retry, if there are any.
fn retries(report: &ExperimentReport) -> Option<Retries> {
    let mut account = Account::default();
    for round in report.rounds() {
        account.add(&round.account);
    }
    let injected = match report.name {
        Experiment::LeaderFails => "a partition",
        Experiment::PausedHolder => "a pause",
        Experiment::LostReply => "lost replies",
        Experiment::DeliveredTwice => "duplicates",
        Experiment::LastTickets | Experiment::DoubleClick | Experiment::Traffic => {
            if report.has_injected_delay { "a delay" } else { "no fault" }
        }
    };
    (account.served_after_retry() > 0).then(|| Retries {
        by_label: account.retried,
        scenario: report.scenario.clone(),
        injected,
    })
}

/// Says what a leader election did to sales and to a held lock, if this experiment showed either.
fn describe_elections(report: &ExperimentReport) -> Option<String> {
    let pause = report.longest_pause_s().map(|seconds| format!("sales paused for {seconds:.1} s"));
    let lock = report.surviving_lock().map(|_| "a held lock kept its holder and token".to_owned());
    let results: Vec<_> = pause.into_iter().chain(lock).collect();
    (!results.is_empty()).then(|| format!("When the leader failed, {}.", results.join(", and ")))
}
