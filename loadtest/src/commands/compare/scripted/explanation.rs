//! Explains the results of a script's runs in prose.

use ticketing_types::Strategy;

use super::damage;
use super::events::AuditedEvent;
use crate::cli::CommandLine;
use crate::evaluation::caveats::{Caveats, list};
use crate::evaluation::conclusion::State;
use crate::evaluation::explanation::Explanation;
use crate::evaluation::suggested_command::SuggestedCommand;
use crate::measurements::surroundings::Surroundings;

/// The wording for each verdict, most important first.
const SENTENCES: [(State, &str); 6] = [
    (State::Fail, "the shop violated an invariant, which was not expected"),
    (State::Damage, "the audit found damage"),
    (State::Unknown, "there is not enough evidence for a verdict"),
    (State::Pass, "the shop oversold no seat and charged no card twice"),
    (State::Untested, "there was no damage, but that proves nothing"),
    (State::Skipped, "the shop cannot run the script"),
];

/// The verdict on one run of the script.
pub(super) struct RunVerdict<'a> {
    pub(super) strategy: Strategy,
    pub(super) state: State,
    pub(super) events: &'a [AuditedEvent],
    pub(super) has_multi_event_cart: bool,
}

/// Says what happened with each strategy, and suggests a follow-up to the current `command_line`. `runs` must
/// be grouped by strategy.
pub(super) fn explanation(
    runs: &[RunVerdict<'_>],
    caveats: &Caveats,
    command_line: CommandLine,
) -> Explanation {
    // A strategy with several rounds gets its most important verdict.
    let rank = |state| SENTENCES.iter().position(|(other, _)| *other == state);
    let worst_runs: Vec<_> = runs
        .chunk_by(|a, b| a.strategy == b.strategy)
        .filter_map(|rounds| rounds.iter().min_by_key(|run| rank(run.state)))
        .collect();

    let mut sentences = Vec::new();
    for (state, wording) in &SENTENCES {
        let matching_runs = worst_runs.iter().filter(|run| run.state == *state);
        if matches!(state, State::Fail | State::Damage) {
            for RunVerdict { strategy, .. } in matching_runs {
                sentences.push(format!(
                    "With the strategy {strategy}, {wording}: {}.",
                    damage_of(*strategy, runs)
                ));
            }
            continue;
        }
        let names: Vec<_> = matching_runs.map(|run| run.strategy.name()).collect();
        if !names.is_empty() {
            sentences.push(format!("With the strategy {}, {wording}.", names.join(" or ")));
        }
    }

    let command_line = command_line.for_same_shop().with_switch("quick").in_new_folder("experiments");
    let next = SuggestedCommand::new("To see which protection prevents which damage", &command_line);
    Explanation::new(sentences.join(" "), caveats, Vec::new(), caveats.choose_suggestion(None, Some(next)))
}

/// Lists the damage of all rounds with this strategy.
fn damage_of(strategy: Strategy, runs: &[RunVerdict<'_>]) -> String {
    let rounds: Vec<_> = runs.iter().filter(|run| run.strategy == strategy).collect();
    let events: Vec<_> = rounds.iter().map(|run| run.events).collect();
    let damage = list(&damage::describe(&events, rounds.iter().any(|run| run.has_multi_event_cart)));
    if rounds.len() > 1 { format!("{damage}, in {} rounds", rounds.len()) } else { damage }
}

/// Collects the runs' caveats. Buyers are not counted, because only the script knows which requests belong to
/// the same buyer.
pub(super) fn caveats(runs: &[RunVerdict<'_>], surroundings: Surroundings) -> Caveats {
    let inconclusive =
        runs.iter().filter(|run| matches!(run.state, State::Unknown | State::Untested | State::Skipped));
    let mut untested: Vec<_> = inconclusive.map(|run| format!("the strategy {}", run.strategy)).collect();
    untested.dedup();
    Caveats { surroundings, untested, ..Caveats::default() }
}
