//! Says in plain words what a comparison has shown. `lead` has the opening sentence, with the main counts.
//!
//! A sentence teaches a lesson only if this run has shown it. `gaps` explains the cells without a number,
//! `suggestion` chooses the next command, and `traffic_curve` has the sentences of the experiment `traffic`.

use ticketing_types::plural;

use crate::cli::CommandLine;
use crate::evaluation::caveats::{Facts, list};
use crate::evaluation::conclusion::State;
use crate::evaluation::explanation::Story;
use crate::experiment::Experiment;
use crate::measurements::comparison::{Comparison, ExperimentReport};

/// Most experiments that the first sentence names. The table shows more of them better.
const NAMED_MAX: usize = 2;

impl Comparison {
    pub(crate) fn facts(&self) -> Facts {
        let mut facts = Facts {
            surroundings: self.surroundings.clone(),
            untested: self.experiments.iter().filter_map(ExperimentReport::gap).collect(),
            is_debug_build: self.profiles.is_slow_shop(),
            ..Facts::default()
        };
        for experiment in &self.experiments {
            for round in experiment.rounds() {
                facts.add_buyers_of(round);
                facts.has_own_delay |= round.fault.as_ref().is_some_and(|fault| fault.contains("=delay="));
            }
            let by_retries = experiment.rounds().map(|round| round.charged_by_retries).sum();
            if by_retries > 0 && experiment.name != Experiment::LostReply {
                facts.charged_by_retries.push((experiment.scenario.clone(), by_retries));
            }
        }
        facts
    }

    /// `line` is the command of this run.
    pub(crate) fn story(&self, facts: &Facts, line: &CommandLine) -> Story {
        // `traffic` has its own sentences, unless it has failed or could not run.
        let has_curve = |it: &&ExperimentReport| it.traffic.is_some() && it.finding().outcome != State::Fail;
        let (traffic, others): (Vec<_>, Vec<_>) = self.experiments.iter().partition(has_curve);

        let mut sentences = Vec::new();
        let mut why = super::gaps::reasons(&others);
        if !others.is_empty() {
            sentences.push(happened(&others));
        }
        if !others.iter().any(|it| it.finding().outcome.is_problem()) {
            why.extend(lessons(&others, facts));
        }
        let mut course = Vec::from_iter(served_in_words(facts));
        course.extend(others.iter().filter_map(|it| it.elections_in_words()));

        for (report, curve) in traffic.iter().filter_map(|it| Some((it, it.traffic.as_ref()?))) {
            let introduction = if others.is_empty() { "" } else { "With everyday traffic: " };
            sentences.push(format!("{introduction}{}", curve.happened(report)));
            why.extend(curve.why(report, facts));
        }
        if others.is_empty() {
            sentences.extend(course);
        } else if !course.is_empty() {
            why.push(course.join(" "));
        }
        Story::new(sentences.join(" "), facts, why, self.suggestion(facts, line))
    }
}

/// Accounts for the buyers, unless a warning does.
fn served_in_words(facts: &Facts) -> Option<String> {
    match &facts.buyers {
        buyers if buyers.buyers() == 0 || buyers.not_served() > 0 => None,
        buyers if buyers.buyers() > 1 && buyers.refused.is_empty() => {
            let when = if buyers.retried.is_empty() { "" } else { " in the end" };
            Some(format!("All {} buyers were served{when}.", buyers.buyers()))
        }
        _ => Some(facts.buyers_in_words() + "."),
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
        .unwrap_or_else(|| no_damage_in_words(experiments));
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

/// Speaks only of the damage that the experiments of this run count.
fn no_damage_in_words(experiments: &[&ExperimentReport]) -> String {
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
fn lessons(experiments: &[&ExperimentReport], facts: &Facts) -> Vec<String> {
    use Experiment::{DeliveredTwice, DoubleClick, LastTickets, LostReply, PausedHolder};
    let named = |name| experiments.iter().filter(move |it| it.name == name);
    let has_damage = |name| named(name).any(|it| it.damaged_sides().next().is_some());
    let has_raced_for_money =
        |name| named(name).flat_map(|it| it.rounds()).any(|it| it.double_charged > it.charged_by_retries);
    let has_race =
        has_damage(LastTickets) || has_raced_for_money(DoubleClick) || has_raced_for_money(DeliveredTwice);
    let has_pauses = |it: &&&ExperimentReport| {
        it.name == PausedHolder || facts.surroundings.pauses_holders_in(it.name.service())
    };
    let damage_of = |experiment: &ExperimentReport, setting: &str| {
        experiment.damaged_sides().find(|side| side.setting == setting).map(|side| experiment.cell(side))
    };
    let after_pauses: Vec<_> =
        experiments.iter().filter(has_pauses).filter_map(|it| damage_of(it, "raft-unfenced")).collect();

    let mut lessons = Vec::new();
    if has_race {
        lessons
            .push("Without protection, damage is expected: two requests race on the same data.".to_owned());
    }
    if let [first, others @ ..] = &after_pauses[..] {
        let cell = if others.is_empty() { first } else { "damage" };
        lessons.push(format!(
            "The {cell} under \"lock alone\" is expected: only the check stops a paused holder."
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
    fn elections_in_words(&self) -> Option<String> {
        let pause = self.longest_pause_s().map(|seconds| format!("sales paused for {seconds:.1} s"));
        let lock = self.surviving_lock().map(|_| "a held lock kept its holder and token".to_owned());
        let results: Vec<_> = pause.into_iter().chain(lock).collect();
        (!results.is_empty()).then(|| format!("When the leader failed, {}.", results.join(", and ")))
    }
}
