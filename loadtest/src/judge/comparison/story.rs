//! Says in plain words what a comparison has shown. The figures are in its table, so the sentences repeat
//! none.
//!
//! A sentence teaches a lesson only if this run has shown it. `traffic_curve` has the story of a run that has
//! only `traffic`.

use buyers::StrategyVerdict;

use crate::cli::CommandLine;
use crate::experiment::Experiment;
use crate::judge::conclusion::State;
use crate::judge::story::{Next, Story, briefly};
use crate::measurements::comparison::{Comparison, ExperimentReport, SideReport};

impl Comparison {
    /// `line` is the command of this run.
    pub(crate) fn story(&self, line: CommandLine) -> Story {
        let of_traffic = |report: &ExperimentReport| {
            let curve = report.traffic.as_ref()?;
            Some(curve.story(report, self.profiles.is_slow_shop(), line.clone()))
        };
        let Some(traffic) = self.experiments.iter().find_map(of_traffic) else {
            return story(&self.experiments, line);
        };
        let others: Vec<_> = self.experiments.iter().filter(|it| it.traffic.is_none()).cloned().collect();
        if others.is_empty() {
            return traffic;
        }
        let mut story = story(&others, line);
        story.happened += &format!(" With everyday traffic: {}", traffic.happened);
        story.why.extend(traffic.why);
        Story { next: traffic.next, ..story }
    }
}

pub(crate) fn story(experiments: &[ExperimentReport], line: CommandLine) -> Story {
    let with_outcome = |state| -> Vec<_> {
        let found = experiments.iter().filter(|it| it.finding().outcome == state);
        found.map(|it| format!("\"{}\"", it.scenario)).collect()
    };
    let failed = with_outcome(State::Fail);
    let unknown = with_outcome(State::Unknown);
    let untested = with_outcome(State::Untested);
    let skipped = with_outcome(State::Skipped);
    let mut why = reasons(experiments);
    if !failed.is_empty() {
        why.push("This was not expected: it is a fault of the shop.".to_owned());
        let happened = format!("The shop has broken a promise in {}.", failed.join(" and "));
        return Story { happened, why, next: Next::details(line) };
    }
    if !unknown.is_empty() {
        let happened = format!("This run cannot say whether the shop is safe in {}.", unknown.join(" and "));
        return Story { happened, why, next: Next::details(line) };
    }
    if skipped.len() == experiments.len() {
        let next = Next::new("To run them on a new shop", &line.without(&["target", "strategies"]));
        return Story { happened: "The shop cannot run any of these experiments.".to_owned(), why, next };
    }

    let damaged: Vec<_> = experiments.iter().filter(|it| it.damaged_sides().next().is_some()).collect();
    why.splice(0..0, lessons(experiments));
    let mut happened = match damage_in_words(&damaged) {
        Some(damage) => {
            why.push(
                "This damage is expected: the experiments switch protections off on purpose.".to_owned(),
            );
            let is_prevented = damaged.iter().all(|it| it.finding().outcome == State::Pass);
            format!("{damage}.{}", if is_prevented { " With the right protection, it did not." } else { "" })
        }
        None => no_damage_in_words(experiments),
    };
    let line = line.for_same_shop();
    let next = if untested.is_empty() {
        Next::new("To see how few buyers are enough for a race", &line.with("experiments", "traffic"))
    } else {
        happened += &format!(" But {} has tested no protection.", untested.join(" and "));
        Next::new("To run all experiments at their usual size", &line.with_switch("quick"))
    };
    Story { happened, why, next }
}

/// Returns, for example, "Without a lock, the shop oversold seats".
fn damage_in_words(damaged: &[&ExperimentReport]) -> Option<String> {
    let has_seats = damaged.iter().any(|it| it.name.is_about_seats());
    let has_cards = damaged.iter().any(|it| !it.name.is_about_seats());
    let damage = match (has_seats, has_cards) {
        (true, true) => "oversold seats and charged cards twice",
        (true, false) => "oversold seats",
        (false, true) => "charged cards twice",
        (false, false) => return None,
    };
    let has_no_lock = damaged.iter().flat_map(|it| it.damaged_sides()).all(|side| side.setting == "none");
    let condition = if has_no_lock { "Without a lock" } else { "Where a protection was missing" };
    Some(format!("{condition}, the shop {damage}"))
}

/// Speaks only of the damage that the experiments of this run count.
fn no_damage_in_words(experiments: &[ExperimentReport]) -> String {
    let ran = || experiments.iter().filter(|it| it.finding().outcome != State::Skipped);
    let mut kinds = Vec::new();
    if ran().any(|it| it.name.is_about_seats()) {
        kinds.push("oversold no seat");
    }
    if ran().any(|it| !it.name.is_about_seats()) {
        kinds.push("charged no card twice");
    }
    format!("The shop {}.", kinds.join(" and "))
}

/// Returns the cause of each kind of damage, in the order of the table.
fn lessons(experiments: &[ExperimentReport]) -> Vec<String> {
    let has_damage =
        |name| experiments.iter().any(|it| it.name == name && it.damaged_sides().next().is_some());
    let mut lessons = Vec::new();
    if [Experiment::LastTickets, Experiment::DoubleClick, Experiment::DeliveredTwice]
        .into_iter()
        .any(has_damage)
    {
        lessons.push("In a race, two requests read the same data, and both sell or charge.".to_owned());
    }
    if has_damage(Experiment::PausedHolder) {
        lessons.push("A paused request loses its lock, so a check must refuse its late write.".to_owned());
    }
    for course in experiments.iter().filter_map(ExperimentReport::course_of_failover) {
        lessons.push(format!("When the leader failed, {course}."));
    }
    if has_damage(Experiment::LostReply) {
        lessons.push(
            "With fresh keys, no lock helps after a lost reply. A retry needs the same key.".to_owned(),
        );
    }
    lessons
}

/// Says why sides have failed, are unknown, were left out, or have not served all buyers.
pub(crate) fn reasons(experiments: &[ExperimentReport]) -> Vec<String> {
    let needs_reason = |side: &&SideReport| {
        use StrategyVerdict::{Fail, Skipped, Unknown};
        matches!(side.result.verdict, Fail | Unknown | Skipped)
            || side.result.rounds.iter().any(|it| it.unserved > 0)
    };
    let mut reasons = Vec::new();
    for report in experiments {
        let sides: Vec<_> = report.sides.iter().filter(needs_reason).collect();
        for same in sides.chunk_by(|a, b| a.result.reason == b.result.reason) {
            let names: Vec<_> = same.iter().map(|side| side.setting).collect();
            let reason = briefly(&same[0].result.reason);
            reasons.push(format!("\"{}\" with {}: {reason}.", report.scenario, names.join(", ")));
        }
    }
    reasons
}

impl ExperimentReport {
    fn damaged_sides(&self) -> impl Iterator<Item = &SideReport> {
        self.sides.iter().filter(|side| self.has_damage(side))
    }
}
