//! Checks where the summary shows each side, and when it credits the database alone.

use super::*;

const RACES: [Experiment; 3] = [Experiment::LastTickets, Experiment::DoubleClick, Experiment::DeliveredTwice];

/// Returns an experiment in which only `none` and `process` have damage, apart from one `exception`.
fn race(flags: &str, name: Experiment, exception: Option<(&str, Outcome)>) -> ExperimentReport {
    experiment_with_flags(flags, name, |side| {
        let outcome = match exception {
            Some((setting, outcome)) if setting == side => outcome,
            _ if ["none", "process"].contains(&side) => Damage,
            _ => Clean,
        };
        if outcome == Skipped { Vec::new() } else { vec![round(name, outcome, 22, None)] }
    })
}

#[test]
fn the_default_run_has_four_columns_and_lines_for_its_other_strategies() {
    assert_snapshot("default-table", &summary(&RACES.map(|name| race("", name, None))));
}

#[test]
fn each_chosen_strategy_has_a_line_and_no_table_remains() {
    let flags = "--strategies none,atomic,row --charge-strategy unique";
    let reports = [RACES[0], RACES[1]].map(|name| race(flags, name, Some(("row", Skipped))));
    assert_snapshot("chosen-strategies", &summary(&reports));
    assert_eq!(Summary::of(&[race(flags, Experiment::LostReply, None)]).lists.len(), 2);
}

#[test]
fn all_strategies_fit_80_columns_and_luck_is_no_pass() {
    let name = Experiment::LastTickets;
    let report = experiment_with_flags("--strategies all", name, |side| match side {
        "none" | "process" => vec![round(name, Damage, 22, None)],
        "redis" => vec![with_verdict(round(name, Clean, 0, None), Verdict::Untested)],
        _ => vec![round(name, Clean, 0, None)],
    });
    let notes = reasons(&[&report]).join("\n");
    let text = summary(&[report]);
    assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    let line_of = |name| text.lines().find(|line| line.starts_with(&format!("  {name} "))).expect(name);
    for name in Strategy::NAMES {
        let ending = match *name {
            "none" | "process" => " 22    damage",
            "redis" => " 0  untested",
            _ => " 0      pass",
        };
        assert!(line_of(name).ends_with(ending), "{name}: {text}");
    }
    assert!(
        notes.contains("with redis): nothing went wrong in 1 round, but these settings do not"),
        "{notes}"
    );
}

#[test]
fn the_database_is_credited_only_where_it_passed_and_the_race_did_damage_without_it() {
    const BOTH: &str = "A conditional update and a unique constraint also stopped the races, but retries";
    const SEATS: &str = "A conditional update also stopped the race, but retries";
    const CHARGES: &str = "A unique constraint also stopped the races, but retries";
    // (the experiment with an exception, its side and outcome, the claim)
    let cases = [
        (RACES[0], ("atomic", Clean), Some(BOTH)),
        (RACES[2], ("unique", Skipped), Some(BOTH)),
        (RACES[0], ("none", Clean), Some(CHARGES)),
        (RACES[0], ("atomic", Skipped), Some(CHARGES)),
        (RACES[0], ("atomic", NoShortage), Some(CHARGES)),
        (RACES[1], ("none", Clean), Some(SEATS)),
        (RACES[2], ("unique", Damage), Some(SEATS)),
        (RACES[0], ("atomic", Violation), None),
        (RACES[1], ("unique", Violation), None),
        (RACES[2], ("unique", Unknown), None),
    ];
    for (affected, exception, claim) in cases {
        let reports = RACES.map(|name| race("--quick", name, (name == affected).then_some(exception)));
        let text = prose(&explanation_of(&reports));
        assert!(text.contains(claim.unwrap_or_default()), "{exception:?}: {text}");
        assert_eq!(text.contains("stopped"), claim.is_some(), "{exception:?}: {text}");
    }

    // Without a side that has no protection, nothing shows that there was a race.
    let report = race("--strategies process,atomic", Experiment::LastTickets, None);
    assert!(!prose(&explanation_of(&[report])).contains("stopped"));
}
