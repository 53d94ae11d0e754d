//! Explains the results of a script's runs in prose. The counts are in the table.

use ticketing_types::Strategy;

use crate::cli::CommandLine;
use crate::evaluation::caveats::Caveats;
use crate::evaluation::conclusion::State;
use crate::evaluation::explanation::Explanation;
use crate::evaluation::suggested_command::SuggestedCommand;
use crate::measurements::surroundings::Surroundings;

/// The wording for each verdict, most important first.
const SENTENCES: [(State, &str); 6] = [
    (State::Fail, "the shop violated an invariant, which was not expected"),
    (State::Damage, "a race caused damage, as expected"),
    (State::Unknown, "there is not enough evidence for a verdict"),
    (State::Pass, "the shop oversold no seat and charged no card twice"),
    (State::Untested, "there was no damage, but that proves nothing"),
    (State::Skipped, "the shop cannot run the script"),
];

/// The verdict on one run of the script.
pub(super) struct RunVerdict {
    pub(super) strategy: Strategy,
    pub(super) state: State,
}

/// Says what happened with each strategy, and suggests a follow-up to the current `command_line`. `runs` must
/// be grouped by strategy.
pub(super) fn explanation(runs: &[RunVerdict], caveats: &Caveats, command_line: CommandLine) -> Explanation {
    // A strategy with several rounds gets its most important verdict.
    let rank = |state| SENTENCES.iter().position(|(other, _)| *other == state);
    let worst_runs: Vec<_> = runs
        .chunk_by(|a, b| a.strategy == b.strategy)
        .filter_map(|rounds| rounds.iter().min_by_key(|run| rank(run.state)))
        .collect();

    let mut sentences = Vec::new();
    for (state, wording) in &SENTENCES {
        let matching_runs = worst_runs.iter().filter(|run| run.state == *state);
        let names: Vec<_> = matching_runs.map(|run| run.strategy.name()).collect();
        if !names.is_empty() {
            sentences.push(format!("With the strategy {}, {wording}.", names.join(" or ")));
        }
    }

    let mut causes = Vec::new();
    if worst_runs.iter().any(|run| run.state == State::Damage) {
        causes.push("In a race, two requests read the same data, and both sell or charge.".to_owned());
    }

    let command_line = command_line.for_same_shop().with_switch("quick").in_new_folder("experiments");
    let next = SuggestedCommand::new("To see which protection prevents which damage", &command_line);
    Explanation::new(sentences.join(" "), caveats, causes, caveats.choose_suggestion(None, Some(next)))
}

/// Collects the runs' caveats. Buyers are not counted, because only the script knows which requests belong to
/// the same buyer.
pub(super) fn caveats(runs: &[RunVerdict], surroundings: Surroundings) -> Caveats {
    let inconclusive =
        runs.iter().filter(|run| matches!(run.state, State::Unknown | State::Untested | State::Skipped));
    let mut untested: Vec<_> = inconclusive.map(|run| format!("the strategy {}", run.strategy)).collect();
    untested.dedup();
    Caveats { surroundings, untested, ..Caveats::default() }
}
