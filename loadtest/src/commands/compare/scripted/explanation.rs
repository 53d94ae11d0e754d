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

/// `runs` holds each run's strategy and verdict, sorted by strategy. `line` is the current command line.
pub(super) fn explanation(runs: &[(Strategy, State)], caveats: &Caveats, line: CommandLine) -> Explanation {
    // A strategy with several rounds gets its most important verdict.
    let rank = |state| SENTENCES.iter().position(|(other, _)| *other == state);
    let strategies = runs.chunk_by(|a, b| a.0 == b.0);
    let worst: Vec<_> = strategies.filter_map(|rounds| rounds.iter().min_by_key(|run| rank(run.1))).collect();
    let mut sentences = Vec::new();
    for (state, words) in &SENTENCES {
        let names: Vec<_> = worst.iter().filter(|run| run.1 == *state).map(|run| run.0.name()).collect();
        if !names.is_empty() {
            sentences.push(format!("With the strategy {}, {words}.", names.join(" or ")));
        }
    }
    let cause = "In a race, two requests read the same data, and both sell or charge.";
    let has_damage = worst.iter().any(|run| run.1 == State::Damage);
    let why = if has_damage { vec![cause.to_owned()] } else { Vec::new() };
    let line = line.for_same_shop().with_switch("quick").in_new_folder("experiments");
    let next = SuggestedCommand::new("To see which protection prevents which damage", &line);
    Explanation::new(sentences.join(" "), caveats, why, caveats.next(None, Some(next)))
}

/// Collects the runs' caveats. Buyers are not counted, because only the script knows which requests belong to
/// the same buyer.
pub(super) fn caveats(runs: &[(Strategy, State)], surroundings: Surroundings) -> Caveats {
    let gaps = runs.iter().filter(|run| matches!(run.1, State::Unknown | State::Untested | State::Skipped));
    let mut untested: Vec<_> = gaps.map(|(strategy, _)| format!("the strategy {strategy}")).collect();
    untested.dedup();
    Caveats { surroundings, untested, ..Caveats::default() }
}
