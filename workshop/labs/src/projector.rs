//! Builds the body of `PUT /v1/lab`, which shows a lab on the shop's web page, for example on a projector.
//! The shop also sends the lab's question to the audience's phones, as a poll.

use std::sync::OnceLock;

use buyers::{Plan, PurchaseResponse};
use exercises::Lang;
use serde_json::{Value, json};
use ticketing_types::audit::AuditReport;
use ticketing_types::stepping::Step;

use crate::page::Page;
use crate::words::RIGHT_ON_PAGE;
use crate::{RightGuess, missed};

/// The steps of a purchase in a *scene* (a sale shown step by step): lock, read, write, unlock and charge.
const SCENE_STEPS: usize = 5;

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
    pub(crate) scenes: OnceLock<Vec<Value>>,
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
            lab["scenes"] = json!(findings.scenes.get_or_init(Vec::new));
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

/// Returns a sale of lab 5 in the shape of `GET /v1/scene`, or `None` if the shop has not reported each step.
///
/// `steps` has the buyer of each step, 0 or 1. The lab does not watch the last two steps, the unlock and the
/// charge.
pub(crate) fn scene(
    plan: &Plan,
    steps: &[(usize, Option<Step>)],
    sql: Option<&str>,
    responses: &[PurchaseResponse],
    audit: &AuditReport,
) -> Option<Value> {
    let column = |buyer: usize| {
        let mut buyer_steps = Vec::new();
        // The place of each of this buyer's steps among those of both buyers, from 1.
        let mut numbers = [None; SCENE_STEPS];
        for (number, &(actor, step)) in (1_u32..).zip(steps) {
            if actor != buyer {
                continue;
            }
            let step = step?;
            numbers[step.position()] = Some(number);
            buyer_steps.push(step);
        }

        let response = &responses[buyer];
        let response =
            if response.is_completed() { "ticket" } else { response.slug.as_deref().unwrap_or("pending") };
        // The first buyer's lock expired, since the second acquired it during her critical section.
        let keep_alive = if buyer == 0 { "expired" } else { "normal" };
        Some(json!({
            "started": numbers.len(), "steps": buyer_steps, "numbers": numbers, "sql": sql, "next_sql": sql,
            "keep_alive": keep_alive, "loses_reply": false, "answer": response,
        }))
    };
    Some(json!({
        "event_id": audit.event_id,
        "setup": {
            "challenge": "sell-twice",
            "protection": plan.strategy,
            "payment_key": plan.payment_key()
        },
        "columns": [column(0)?, column(1)?],
        "row": null, "lock": { "state": "unknown" }, "statements": null,
        "result": { "sold": audit.sold, "oversold": audit.oversold, "double_charged": audit.double_charged },
    }))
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
