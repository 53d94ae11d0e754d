//! Differential tests: the judge agrees with a simple model on generated correct and incorrect programs.
//! `tests/mutants` has the generator and the model.
//!
//! Exempt are programs that loop without a call: the judge can only wait for their timeout, which
//! `bad_programs` tests.

use std::collections::BTreeMap;
use std::sync::Mutex;

use crate::support::{Folder, Run, for_each_in_parallel, python};

const SEED: &str = "1";
/// Cases per exercise and kind of verdict; see `generate.py`. `MUTANTS` overrides it, and 1000 tries all.
const CASES_MAX: &str = if thorough::enabled!() { "5" } else { "1" };

fn agrees(number: usize) {
    let Some(folder) = Folder::with_python() else { return };
    let solution = folder.run(&format!("{number} --solution")).out;
    let count = std::env::var("MUTANTS").unwrap_or(CASES_MAX.into());
    let mut generate = python();
    generate.arg("-B").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mutants/generate.py"));
    let list =
        Run::of(generate.args([&number.to_string(), SEED, &count, &solution]).current_dir(folder.path(".")));
    let cases: Vec<_> = list.shows(0, "").out.lines().map(|line| line.split_once(' ').unwrap()).collect();

    let judged = cases.iter().filter(|(_, kind)| *kind != "exempt: it has a loop without a call");
    let disagreements = Mutex::new(Vec::new());
    for_each_in_parallel(judged, |(file, kind)| {
        let run = folder.run(&format!("{number} -- python3 {file}"));
        if !is_expected(kind, &run) {
            let source = folder.read(file);
            disagreements.lock().unwrap().push(format!("{kind}:\n{source}\n{}{}", run.out, run.err));
        }
    });

    let mut counts = BTreeMap::new();
    cases.iter().for_each(|(_, kind)| *counts.entry(*kind).or_insert(0) += 1);
    println!("exercise {number}: {counts:?}");
    let disagreements = disagreements.into_inner().unwrap();
    assert!(disagreements.is_empty(), "{} disagreements:\n{}", disagreements.len(), disagreements.join("\n"));
    assert!(["right", "wrong", "subtle"].iter().all(|kind| counts.contains_key(kind)), "{counts:?}");
}

/// A program can have a wrong order and also one in which it crashes or does not end. Either may be found
/// first.
fn is_expected(kind: &str, run: &Run) -> bool {
    let is_broken =
        ["ended with status", "retries for ever", "cannot be \""].iter().any(|it| run.err.contains(it));
    match kind {
        "right" => run.status == 0,
        "wrong" | "subtle" | "broken" => run.status == 1 || ([3, 4].contains(&run.status) && is_broken),
        _ => false,
    }
}

#[thorough::only]
#[test]
fn mutants_of_the_race() {
    agrees(1);
}

#[thorough::only]
#[test]
fn mutants_of_the_early_release() {
    agrees(2);
}

#[thorough::only]
#[test]
fn mutants_of_the_paused_holder() {
    agrees(3);
}

#[thorough::only]
#[test]
fn mutants_of_the_holder_who_writes_first() {
    agrees(4);
}

#[thorough::only]
#[test]
fn mutants_of_the_double_click() {
    agrees(5);
}

#[thorough::only]
#[test]
fn mutants_of_the_lost_reply() {
    agrees(6);
}

#[thorough::only]
#[test]
fn mutants_of_the_two_locks() {
    agrees(7);
}
