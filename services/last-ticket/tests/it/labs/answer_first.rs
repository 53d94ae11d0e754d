//! A lab asks the learner to guess an experiment's outcome. It must reveal the answer right after its first
//! table of results, and show further tables one at a time.
//!
//! The other tests of the labs check their runs with [`assert_answers_first`]. This file adds the languages
//! that they leave out.

use std::process::Stdio;

use exercises::plan;
use testkit::DEADLINE;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::learner::{Learner, learner_folder};
use super::{WITHOUT_REDIS, hide_postgres, lab_command};

/// The most words that a learner must read before the answer.
const WORDS_MAX: usize = 300;
/// Phrases that introduce a lab's answer. The last two appear instead if the race did not occur.
const ANSWER_PHRASES: [&str; 7] = [
    "Your guess was",
    "Acertaste",
    "No acertaste",
    "The right answer",
    "La respuesta correcta",
    "The lab did not show",
    "Esta vez el laboratorio",
];

/// Checks that at most [`WORDS_MAX`] words and one table precede the answer.
#[track_caller]
pub(super) fn assert_answers_first(printed: &str) {
    let before = before_the_answer(printed).expect(printed);
    let words = before.split_whitespace().count();
    assert!(words <= WORDS_MAX, "{words} words before the answer:\n{before}");
    assert!(count_tables(before) <= 1, "several tables before the answer:\n{before}");
}

fn before_the_answer(printed: &str) -> Option<&str> {
    let answer_start = ANSWER_PHRASES.iter().filter_map(|phrase| printed.find(phrase)).min()?;
    Some(&printed[..answer_start])
}

/// Counts the paragraphs in which several lines have columns, ignoring the workshop's key legend.
pub(super) fn count_tables(text: &str) -> usize {
    let has_columns = |line: &&str| line.trim().contains("  ") && !line.contains(['[', '·']);
    text.split("\n\n").filter(|paragraph| paragraph.lines().filter(has_columns).count() > 1).count()
}

#[tokio::test]
#[ignore = "slow"]
async fn each_lab_also_answers_first_in_its_other_language() {
    // Other tests run these labs in Spanish, and all but lab 2 in English.
    const TESTED_IN_SPANISH: [usize; 6] = [1, 2, 5, 7, 12, 13];
    let spanish = plan::labs().filter(|lab| !TESTED_IN_SPANISH.contains(lab)).map(|lab| (lab, "es"));
    for (number, lang) in spanish.chain([(2, "en")]) {
        let temp_dir = tempfile::tempdir().unwrap();
        let mut lab = Command::from(lab_command(&[&number.to_string(), "--lang", lang]));
        lab.envs([WITHOUT_REDIS]).env("TMPDIR", temp_dir.path());
        let mut lab = lab.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();

        let mut stdout = BufReader::new(lab.stdout.take().unwrap());
        let mut printed = String::new();
        while before_the_answer(&printed).is_none() {
            let bytes_read = timeout(DEADLINE, stdout.read_line(&mut printed)).await.unwrap().unwrap();
            assert_ne!(bytes_read, 0, "{printed}");
        }
        lab.kill().await.unwrap();
        assert_answers_first(&printed);
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_single_lab_waits_before_each_further_table_even_in_a_tall_terminal() {
    let Some(folder) = learner_folder() else { return };
    // Without PostgreSQL, the lab prints its recorded tables at once.
    hide_postgres(&folder.path().join(".bin"));

    let mut learner = Learner::spawn(&["lab", "13", "--guess", "a"], (80, 200), folder.path(), &[]);
    let first_screen = learner.wait_for_prompt().await;
    assert!(first_screen.contains("Your guess was wrong."), "{first_screen}");
    assert_eq!(count_tables(&first_screen), 1, "{first_screen}");

    // Each Enter shows one more screen, with this text and this number of tables.
    for (text, tables) in [("- serializable", 1), ("count(*)", 1), ("row lock", 0), ("count + unique", 1)] {
        let screen = learner.enter("", text).await;
        assert_eq!(count_tables(&screen), tables, "{screen}");
    }
    learner.send_keys("\n").await;
    learner.wait_for_exit(0).await;
}
