//! Each lab answers the guess after its first result, and shows further tables one at a time.
//!
//! The other tests of the labs check their runs with [`assert_answers_first`]. This file adds the languages
//! that they leave out.

use std::process::Stdio;

use exercises::plan;
use testkit::DEADLINE;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::learner::{Learner, folder};
use super::{WITHOUT_REDIS, command};

const WORDS_MAX: usize = 300;
/// Phrases that introduce a lab's answer. The last two appear instead if the race did not occur.
const ANSWERS: [&str; 7] = [
    "Your guess was",
    "Acertaste",
    "No acertaste",
    "The right answer",
    "La respuesta correcta",
    "The lab did not show",
    "Esta vez el laboratorio",
];

#[track_caller]
pub(super) fn assert_answers_first(printed: &str) {
    let before = before_the_answer(printed).expect(printed);
    let words = before.split_whitespace().count();
    assert!(words <= WORDS_MAX, "{words} words before the answer:\n{before}");
    assert!(tables_in(before) <= 1, "several tables before the answer:\n{before}");
}

fn before_the_answer(printed: &str) -> Option<&str> {
    ANSWERS.iter().filter_map(|answer| printed.find(answer)).min().map(|at| &printed[..at])
}

/// Counts the paragraphs in which several lines have columns, ignoring the workshop's key legend.
pub(super) fn tables_in(text: &str) -> usize {
    let has_columns = |line: &&str| line.trim().contains("  ") && !line.contains(['[', '·']);
    text.split("\n\n").filter(|part| part.lines().filter(has_columns).count() > 1).count()
}

#[thorough::only]
#[tokio::test]
async fn each_lab_also_answers_first_in_its_other_language() {
    const TESTED_IN_SPANISH: [usize; 6] = [1, 2, 5, 7, 12, 13];
    let spanish = plan::labs().filter(|lab| !TESTED_IN_SPANISH.contains(lab)).map(|lab| (lab, "es"));
    for (number, lang) in spanish.chain([(2, "en")]) {
        let temporary = tempfile::tempdir().unwrap();
        let mut lab = Command::from(command(&[&number.to_string(), "--lang", lang]));
        lab.envs([WITHOUT_REDIS]).env("TMPDIR", temporary.path());
        let mut lab = lab.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut output = BufReader::new(lab.stdout.take().unwrap());
        let mut printed = String::new();
        while before_the_answer(&printed).is_none() {
            assert_ne!(
                timeout(DEADLINE, output.read_line(&mut printed)).await.unwrap().unwrap(),
                0,
                "{printed}"
            );
        }
        lab.kill().await.unwrap();
        assert_answers_first(&printed);
    }
}

#[thorough::only]
#[tokio::test]
async fn a_single_lab_waits_before_each_further_table_even_in_a_tall_terminal() {
    let Some(folder) = folder() else { return };
    // These hide an installed server, so the lab prints its recorded tables at once.
    for program in ["initdb", "pg_ctl", "postgres"] {
        std::fs::write(folder.path().join(".bin").join(program), "").unwrap();
    }
    let mut learner = Learner::runs(&["lab", "13", "--guess", "a"], (80, 200), folder.path(), &[]);
    let first = learner.sees("").await;
    assert!(first.contains("Your guess was wrong."), "{first}");
    assert_eq!(tables_in(&first), 1, "{first}");
    for (text, tables) in [("- serializable", 1), ("count(*)", 1), ("row lock", 0), ("count + unique", 1)] {
        let screen = learner.enters("", text).await;
        assert_eq!(tables_in(&screen), tables, "{screen}");
    }
    learner.types("\n").await;
    learner.ends_with(0).await;
}
