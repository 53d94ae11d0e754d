//! Explains the results of a script's runs in prose.

mod damage;

use buyers::{Verdict, judge};
use ticketing_types::audit;
use ticketing_types::{Strategy, plural};

use crate::cli::CommandLine;
use crate::explain::caveats::{Caveats, list};
use crate::explain::explanation::Explanation;
use crate::explain::suggested_command::SuggestedCommand;
use crate::measurements::conditions::Conditions;
use crate::measurements::script_run::ScriptRun;

/// How many events' earlier sales get a note.
const EARLIER_SALES_MAX: usize = 3;

/// The wording for each verdict, most important first.
const SENTENCES: [(Verdict, &str); 6] = [
    (Verdict::Fail, "the shop violated an invariant, which was not expected"),
    (Verdict::Damage, "the audit found damage"),
    (Verdict::Unknown, "there is not enough evidence for a verdict"),
    (Verdict::Pass, "the shop oversold no seat and charged no card twice"),
    (Verdict::Untested, "there was no damage, but that proves nothing"),
    (Verdict::Skipped, "the shop cannot run the script"),
];

/// Says what happened with each strategy, and suggests a follow-up to the current `command_line`. `runs` must
/// be grouped by strategy.
pub(crate) fn explanation(runs: &[ScriptRun], caveats: &Caveats, command_line: CommandLine) -> Explanation {
    // A strategy with several rounds gets its most important verdict.
    let worst_runs: Vec<_> = runs
        .chunk_by(|a, b| a.side.name == b.side.name)
        .filter_map(|rounds| rounds.iter().max_by_key(|run| run.side.verdict))
        .collect();

    let mut sentences = Vec::new();
    for (state, wording) in &SENTENCES {
        let matching_runs = worst_runs.iter().filter(|run| run.side.verdict == *state);
        if matches!(state, Verdict::Fail | Verdict::Damage) {
            for strategy in matching_runs.map(|run| run.side.name) {
                sentences
                    .push(format!("With the strategy {strategy}, {wording}: {}.", damage_of(strategy, runs)));
            }
            continue;
        }
        let names: Vec<_> = matching_runs.map(|run| run.side.name.name()).collect();
        if !names.is_empty() {
            sentences.push(format!("With the strategy {}, {wording}.", names.join(" or ")));
        }
    }

    let command_line = command_line.for_same_shop().with_switch("quick").in_new_folder("experiments");
    let next = SuggestedCommand::new("To see which protection prevents which damage", &command_line);
    Explanation::new(sentences.join(" "), caveats, Vec::new(), caveats.choose_suggestion(None, Some(next)))
}

/// Lists the damage of all rounds with this strategy.
fn damage_of(strategy: Strategy, runs: &[ScriptRun]) -> String {
    let rounds: Vec<_> = runs.iter().filter(|run| run.side.name == strategy).collect();
    let damage = list(&damage::describe(rounds.iter().flat_map(|run| &run.events)));
    if rounds.len() > 1 { format!("{damage}, in {} rounds", rounds.len()) } else { damage }
}

/// Collects the runs' caveats. Buyers are not counted, because only the script knows which requests belong to
/// the same buyer.
pub(crate) fn caveats(runs: &[ScriptRun], conditions: &Conditions) -> Caveats {
    let strategies = runs.chunk_by(|a, b| a.side.name == b.side.name);
    let inconclusive = strategies.filter(|rounds| !rounds.iter().any(|run| run.side.verdict.is_tested()));
    let untested = inconclusive.map(|rounds| format!("the strategy {}", rounds[0].side.name)).collect();
    Caveats { untested, ..Caveats::new(conditions) }
}

/// Returns a run's most important note, or else its verdict.
pub(crate) fn finding(run: &ScriptRun) -> String {
    notes(run).into_iter().next().unwrap_or_else(|| run.side.verdict.round_name().to_owned())
}

/// Returns the notes below the table: the audits' findings, the reasons for the verdict, and how to read the
/// counts.
pub(crate) fn notes(run: &ScriptRun) -> Vec<String> {
    let mut notes = damage::findings(&run.events);
    let Some(round) = run.side.rounds.first() else { return vec![run.side.reason.clone()] };
    let mut earlier = run.events.iter().filter_map(judge::earlier_sales);
    notes.extend(earlier.by_ref().take(EARLIER_SALES_MAX));
    if earlier.next().is_some() {
        notes.push("more events had earlier sales; script.json has all audits".to_owned());
    }
    for check in round.checks.values().filter(|check| check.verdict == audit::Verdict::Unknown) {
        if !notes.contains(&check.detail) {
            notes.push(check.detail.clone());
        }
    }
    if run.side.verdict == Verdict::Untested {
        notes.push(run.side.reason.clone());
    }

    let returned: i64 = run.events.iter().map(|event| event.increase(|audit| audit.returned)).sum();
    if returned > 0 {
        notes.push(format!(
            "cancellations have put {} back on sale (resell_cancelled). \"sold\" includes cancelled tickets, \
             and \"oversold\" leaves out those whose seat has returned",
            plural(returned, "seat")
        ));
    }
    if round.double_charged > 0 && round.protections.charges == Verdict::Damage {
        let note = "purchases had fresh payment keys or an unsafe charge strategy, which can charge twice \
                    regardless of inventory's lock";
        notes.push(note.to_owned());
    }
    notes.extend(run.failure.clone());
    notes
}
