//! Explains a comparison's result in prose, stating a lesson only if this run demonstrated it.
//!
//! `opening_sentence` gives the main counts, `gaps` explains the cells without a number, `suggestion` chooses
//! the follow-up command, and `traffic_curve` covers the `traffic` experiment.

use ticketing_types::plural;

use crate::cli::CommandLine;
use crate::evaluation::caveats::{Caveats, list};
use crate::evaluation::conclusion::State;
use crate::evaluation::explanation::Explanation;
use crate::experiment::Experiment;
use crate::measurements::comparison::{Comparison, ExperimentReport};

/// Maximum experiments that a sentence lists by name. More are easier to read in the table.
const NAMED_MAX: usize = 2;

impl Comparison {
    pub(crate) fn caveats(&self) -> Caveats {
        let mut caveats = Caveats {
            surroundings: self.surroundings.clone(),
            untested: self.experiments.iter().filter_map(ExperimentReport::gap).collect(),
            is_debug_build: self.profiles.is_debug_shop(),
            ..Caveats::default()
        };
        for experiment in &self.experiments {
            for round in experiment.rounds() {
                caveats.add_buyers_of(round);
                caveats.has_injected_delay |=
                    round.fault.as_ref().is_some_and(|fault| fault.contains("=delay="));
            }
            let by_retries = experiment.rounds().map(|round| round.charged_by_retries).sum();
            if by_retries > 0 && experiment.name != Experiment::LostReply {
                caveats.charged_by_retries.push((experiment.scenario.clone(), by_retries));
            }
        }
        caveats
    }

    /// Builds the explanation. `line` is this run's command line.
    pub(crate) fn explanation(&self, caveats: &Caveats, line: &CommandLine) -> Explanation {
        // `traffic` has its own explanation, unless it failed or could not run.
        let has_curve = |it: &&ExperimentReport| it.traffic.is_some() && it.finding().outcome != State::Fail;
        let (traffic, others): (Vec<_>, Vec<_>) = self.experiments.iter().partition(has_curve);

        let mut sentences = Vec::new();
        let mut why = super::gaps::reasons(&others);
        if !others.is_empty() {
            sentences.push(happened(&others));
        }
        if !others.iter().any(|it| it.finding().outcome.is_problem()) {
            why.extend(lessons(&others, caveats));
        }
        let mut remarks = Vec::from_iter(describe_served(caveats));
        remarks.extend(others.iter().filter_map(|it| it.describe_elections()));

        for (report, curve) in traffic.iter().filter_map(|it| Some((it, it.traffic.as_ref()?))) {
            let introduction = if others.is_empty() { "" } else { "With everyday traffic: " };
            sentences.push(format!("{introduction}{}", curve.happened(report)));
            why.extend(curve.why(report, caveats));
        }
        if others.is_empty() {
            sentences.extend(remarks);
        } else if !remarks.is_empty() {
            why.push(remarks.join(" "));
        }
        Explanation::new(sentences.join(" "), caveats, why, self.suggestion(caveats, line))
    }
}

/// Summarizes the buyers' outcomes, unless a warning about unserved buyers already does.
fn describe_served(caveats: &Caveats) -> Option<String> {
    match &caveats.buyers {
        buyers if buyers.buyers() == 0 || buyers.not_served() > 0 => None,
        buyers if buyers.buyers() > 1 && buyers.refused.is_empty() => {
            let when = if buyers.retried.is_empty() { "" } else { " in the end" };
            Some(format!("All {} buyers were served{when}.", buyers.buyers()))
        }
        _ => Some(caveats.describe_buyers() + "."),
    }
}

fn happened(experiments: &[&ExperimentReport]) -> String {
    let with_outcome = |state| {
        let found = experiments.iter().filter(|it| it.finding().outcome == state);
        let names: Vec<_> = found.map(|it| format!("\"{}\"", it.scenario)).collect();
        match names.len() {
            0 => None,
            1..=NAMED_MAX => Some(list(&names)),
            count => Some(plural(count, "experiment")),
        }
    };
    if let Some(failed) = with_outcome(State::Fail) {
        return format!("The shop violated an invariant in {failed}. This was not expected.");
    }
    if let Some(unknown) = with_outcome(State::Unknown) {
        return format!("This run cannot say whether the protection works in {unknown}.");
    }
    if experiments.iter().all(|it| it.finding().outcome == State::Skipped) {
        return "The shop cannot run any of these experiments.".to_owned();
    }
    let damage = super::opening_sentence::damage_in_numbers(experiments)
        .unwrap_or_else(|| describe_no_damage(experiments));
    let is_partly_tested = |it: &&ExperimentReport| {
        it.finding().outcome == State::Untested && it.sides.iter().any(|side| it.cell(side) == "0")
    };
    match with_outcome(State::Untested) {
        Some(_) if experiments.iter().any(is_partly_tested) => {
            format!("{damage} But not every protection was tested.")
        }
        Some(untested) => format!("{damage} But {untested} tested no protection."),
        None => damage,
    }
}

/// Describes a run without damage, mentioning only the kinds that its experiments measured.
fn describe_no_damage(experiments: &[&ExperimentReport]) -> String {
    let ran = || experiments.iter().filter(|it| it.finding().outcome != State::Skipped);
    let mut kinds = Vec::new();
    if ran().any(|it| it.name.is_about_seats()) {
        let has_oversold = ran().flat_map(|it| it.rounds()).any(|round| round.oversold > 0);
        kinds.push(if has_oversold { "oversold only in an inconclusive test" } else { "oversold no seat" });
    }
    if ran().any(|it| !it.name.is_about_seats()) {
        let has_retries = ran().flat_map(|it| it.rounds()).any(|round| round.charged_by_retries > 0);
        kinds.push(if has_retries { "charged cards twice only by retries" } else { "charged no card twice" });
    }
    format!("The shop {}.", kinds.join(" and "))
}

/// Explains why each kind of damage is expected, in the order of the table.
fn lessons(experiments: &[&ExperimentReport], caveats: &Caveats) -> Vec<String> {
    use Experiment::{DeliveredTwice, DoubleClick, LastTickets, LostReply, PausedHolder};
    let named = |name| experiments.iter().filter(move |it| it.name == name);
    let has_damage = |name| named(name).any(|it| it.damaged_sides().next().is_some());
    let has_charge_race =
        |name| named(name).flat_map(|it| it.rounds()).any(|it| it.double_charged > it.charged_by_retries);
    let has_race = has_damage(LastTickets) || has_charge_race(DoubleClick) || has_charge_race(DeliveredTwice);
    let has_pauses = |it: &&&ExperimentReport| {
        it.name == PausedHolder || caveats.surroundings.pauses_holders_in(it.name.service())
    };
    let damage_of = |experiment: &ExperimentReport, setting: &str| {
        experiment.damaged_sides().find(|side| side.setting == setting).map(|side| experiment.cell(side))
    };
    let after_pauses: Vec<_> =
        experiments.iter().filter(has_pauses).filter_map(|it| damage_of(it, "raft-unfenced")).collect();

    let mut lessons = Vec::new();
    if has_race {
        lessons.push(
            "Damage is expected with an unsafe strategy: two requests race on the same data.".to_owned(),
        );
    }
    if let [first, others @ ..] = &after_pauses[..] {
        let cell = if others.is_empty() { first } else { "damage" };
        lessons.push(format!(
            "The {cell} under \"lock alone\" is expected: only a write check stops a paused holder."
        ));
    }
    if let Some(cell) = named(LostReply).find_map(|it| damage_of(it, LostReply.unprotected())) {
        lessons.push(format!(
            "The {cell} for lost replies is expected: a retry needs a stable key, not a lock."
        ));
    }
    lessons
}

impl ExperimentReport {
    fn describe_elections(&self) -> Option<String> {
        let pause = self.longest_pause_s().map(|seconds| format!("sales paused for {seconds:.1} s"));
        let lock = self.surviving_lock().map(|_| "a held lock kept its holder and token".to_owned());
        let results: Vec<_> = pause.into_iter().chain(lock).collect();
        (!results.is_empty()).then(|| format!("When the leader failed, {}.", results.join(", and ")))
    }
}
