//! Builds the body of `PUT /v1/lab`, which shows a lab on the shop's web page, for example on a projector.
//! The shop also sends the lab's question to the audience's phones, as a poll.

use std::sync::OnceLock;

use buyers::scene::Scene;
use exercises::Lang;
use serde_json::{Value, json};

use crate::page::Page;
use crate::words::RIGHT_ON_PAGE;
use crate::{RightGuess, missed};

/// How far a lab has got, which decides what the web page shows.
pub(crate) enum Phase {
    Question,
    /// The poll is closed. The page shows the question, or the live log of the members.
    Experiment {
        shows_log: bool,
    },
    /// The findings, the right answer, and the explanation.
    Result(RightGuess),
}

/// What the page shows of an experiment that has ended.
#[derive(Default)]
pub(crate) struct Findings {
    /// The first table that the lab printed, unless the lab stored another one here before.
    pub(crate) table: OnceLock<Vec<Vec<String>>>,
    /// The sales that ran step by step, each with its title.
    pub(crate) scenes: OnceLock<Vec<(String, Scene)>>,
}

/// Returns the body that shows this phase.
pub(crate) fn body(title: &str, page: &Page, phase: Phase, findings: &Findings, lang: Lang) -> Value {
    // The page replaces these numbers with letters.
    let guesses: Vec<_> =
        (1..).zip(&page.guesses).map(|(number, guess)| format!("{number}. {}", plain(guess))).collect();
    let mut lab = json!({ "title": title, "question": plain(&page.question), "guesses": guesses });

    match phase {
        Phase::Question => {}
        Phase::Experiment { shows_log } => {
            lab["is_running"] = json!(true);
            lab["shows_log"] = json!(shows_log);
        }
        Phase::Result(right) => {
            // An experiment can miss its effect before it has a table, and the shop rejects `null` here.
            lab["result"] = json!(findings.table.get().cloned().unwrap_or_default());
            let scenes = findings.scenes.get().into_iter().flatten();
            lab["scenes"] = scenes.map(|(title, scene)| json!({ "title": title, "scene": scene })).collect();
            // The shop counts the options from 0.
            lab["right"] = json!(right.ok().map(|number| number - 1));
            lab["why"] = json!(plain(&verdict(page, right, lang)));
        }
    }
    lab
}

/// Removes Markdown's backticks, which the page and the phones would show as they are.
fn plain(text: &str) -> String {
    text.replace('`', "")
}

/// Explains the right answer, or why there is none. Each phone judges its own guess.
fn verdict(page: &Page, right: RightGuess, lang: Lang) -> String {
    match right.map(|number| page.guesses[number - 1]) {
        Ok(answer) => format!("{} {answer}. {}", RIGHT_ON_PAGE[lang as usize], page.why),
        Err(reason) => missed::explain(reason, lang).replace('\n', " "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body_of(phase: Phase) -> Value {
        body("Lab 1", &Page::read(1, Lang::En), phase, &Findings::default(), Lang::En)
    }

    #[test]
    fn a_run_without_its_effect_names_no_right_answer() {
        assert_eq!(body_of(Phase::Result(Ok(1)))["right"], 0);

        let lab = body_of(Phase::Result(Err(missed::NO_RACE)));
        assert!(lab["right"].is_null());
        assert!(lab["why"].as_str().unwrap().contains(missed::NO_RACE[0]), "{lab}");
    }

    #[test]
    fn the_page_gets_no_backticks() {
        let page = Page::read(7, Lang::En);
        assert!(page.question.contains('`') && page.why.contains('`'));
        let lab = body("Lab 7", &page, Phase::Result(Ok(1)), &Findings::default(), Lang::En);
        assert!(!lab.to_string().contains('`'), "{lab}");
    }

    #[test]
    fn a_result_without_a_table_has_an_empty_one_instead_of_null() {
        let lab = body_of(Phase::Result(Err(missed::UNEXPECTED_SQLITE)));
        assert_eq!(lab["result"], json!([]));
    }
}
