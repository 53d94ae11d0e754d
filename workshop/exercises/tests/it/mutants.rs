//! Differential tests: the judge agrees with a simple model on generated correct and incorrect programs.
//! `tests/mutants` has the generator and the model.
//!
//! The model labels each program "right", "wrong", "broken" (it crashes or does not end) or "subtle" (it
//! fails only in an initial state other than the task's). Programs that loop without a call are skipped: the
//! judge can only wait for their timeout, which `bad_programs` tests.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::support::{
    COULD_NOT_RUN, Folder, NOT_SOLVED, Run, SUCCESS, UNKNOWN, for_each_in_parallel, python,
};

const SEED: &str = "1";
/// Cases per exercise and kind of verdict; see `generate.py`. `MUTANTS` overrides it, and 1000 tries all.
fn cases_max() -> &'static str {
    if testkit::is_thorough() { "5" } else { "1" }
}

/// Generates variants (*mutants*) of an exercise's solution, and asserts that the judge and the model agree
/// on each.
fn assert_judge_agrees_with_model(exercise: usize) {
    let Some(folder) = Folder::with_python() else { return };
    let solution = folder.run(&format!("{exercise} --solution")).stdout;
    let count = std::env::var("MUTANTS").unwrap_or(cases_max().into());

    let mut generate = python();
    generate.arg("-B").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mutants/generate.py"));
    generate.args([&exercise.to_string(), SEED, &count, &solution]).current_dir(folder.path("."));
    let generated = Run::capture(&mut generate);
    generated.shows(SUCCESS, "");
    // Each line has a program's file name, and the kind of verdict that the model gives it.
    let cases: Vec<_> = generated.stdout.lines().map(|line| line.split_once(' ').unwrap()).collect();

    let judged = cases.iter().filter(|(_, kind)| *kind != "exempt: it has a loop without a call");
    let disagreements = Mutex::new(Vec::new());
    for_each_in_parallel(judged, |(file, kind)| {
        let run = folder.run(&format!("{exercise} -- python3 {file}"));
        if !is_expected(kind, &run) {
            let source = folder.read(file);
            disagreements.lock().unwrap().push(format!("{kind}:\n{source}\n{}{}", run.stdout, run.stderr));
        }
    });

    let mut counts = BTreeMap::new();
    for (_, kind) in &cases {
        *counts.entry(*kind).or_insert(0) += 1;
    }
    println!("exercise {exercise}: {counts:?}");

    let disagreements = disagreements.into_inner().unwrap();
    assert!(disagreements.is_empty(), "{} disagreements:\n{}", disagreements.len(), disagreements.join("\n"));
    for kind in ["right", "wrong", "subtle"] {
        assert!(counts.contains_key(kind), "{counts:?}");
    }
}

/// Returns whether the judge's result matches the model's `kind` of verdict. A program can have a wrong
/// interleaving and also one in which it crashes or does not end. Either may be found first.
fn is_expected(kind: &str, run: &Run) -> bool {
    let is_broken = ["ended with status", "retries for ever", "cannot be \""]
        .iter()
        .any(|message| run.stderr.contains(message));
    let has_no_verdict = [COULD_NOT_RUN, UNKNOWN].contains(&run.status);
    match kind {
        "right" => run.status == SUCCESS,
        "wrong" | "subtle" | "broken" => run.status == NOT_SOLVED || (has_no_verdict && is_broken),
        _ => false,
    }
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_race() {
    assert_judge_agrees_with_model(1);
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_early_release() {
    assert_judge_agrees_with_model(2);
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_paused_holder() {
    assert_judge_agrees_with_model(3);
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_holder_who_writes_first() {
    assert_judge_agrees_with_model(4);
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_double_click() {
    assert_judge_agrees_with_model(5);
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_lost_reply() {
    assert_judge_agrees_with_model(6);
}

#[test]
#[ignore = "slow"]
fn mutants_of_the_two_locks() {
    assert_judge_agrees_with_model(7);
}
