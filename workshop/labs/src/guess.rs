//! The question of a lab, the learner's guess, and the explanation of the right answer.
//!
//! A lab reveals the answer to its [`Quiz`] right after the first result that decides it. Other results come
//! later.

use std::future::pending;

use console::style;
use exercises::Lang;

use crate::harness::Harness;
use crate::page::Page;
use crate::pager::CLOSING_ROWS;
use crate::projector::{Findings, Phase};
use crate::terminal::paragraph;
use crate::{RightGuess, missed, options, words};

/// Whether an experiment has shown what its page describes. A race does not happen every time.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Seen,
    NotSeen,
}

/// A question that the learner has seen, and whose answer is pending.
pub(crate) struct Quiz<'a> {
    pub(crate) harness: &'a Harness,
    pub(crate) title: String,
    pub(crate) page: Page,
    /// The number of the option that the learner chose, if any. A is 1.
    pub(crate) guess: Option<usize>,
}

impl Quiz<'_> {
    /// Reveals the right answer, on the shop's page and in the terminal.
    pub(crate) async fn reveal(&self, right: RightGuess) -> anyhow::Result<Effect> {
        self.show(Phase::Result(right)).await?;
        self.explain(right).await
    }

    /// Reveals the answer to a second question. Prints its table, which replaces the first one on the shop's
    /// page.
    pub(crate) async fn reveal_with_table(
        &self,
        rows: &[Vec<String>],
        right: RightGuess,
    ) -> anyhow::Result<Effect> {
        let findings = Findings { table: rows.to_vec().into(), ..Findings::default() };
        self.harness.display.show(&findings, &self.title, &self.page, Phase::Result(right)).await?;
        self.harness.print_table(rows).await?;
        self.explain(right).await
    }

    /// Shows a phase of the lab on the shop's page.
    pub(crate) async fn show(&self, phase: Phase) -> anyhow::Result<()> {
        Ok(self.harness.display.show(&self.harness.findings, &self.title, &self.page, phase).await?)
    }

    /// Asks until the input names an option, or is empty. Does not ask if there already is a guess.
    pub(crate) async fn ask(&mut self) -> anyhow::Result<()> {
        let Self { harness, page, guess, .. } = self;
        let read_guess = async {
            while guess.is_none() {
                let input = harness.pager.ask(&prompt(page, harness.lang)).await?;
                if input.is_empty() {
                    break;
                }
                *guess = options::parse_choice(&input, &page.guesses);
            }
            Ok(())
        };
        let keep_vote_open = async {
            harness.display.repeat_question().await;
            pending().await
        };
        tokio::select! {
            result = read_guess => result,
            result = keep_vote_open => result,
        }
    }

    /// Prints the right answer and its explanation.
    pub(crate) async fn explain(&self, right: RightGuess) -> anyhow::Result<Effect> {
        let verdict = verdict(&self.page, self.guess, right, self.harness.lang);
        self.harness.pager.print(&style(paragraph(&verdict)).bold().to_string()).await?;

        // Skip the explanation if the lock failed, because it describes a working lock.
        if right != Err(missed::LOCK_FAILED) {
            self.harness.pager.print_above(&paragraph(&self.page.why), CLOSING_ROWS).await?;
        }
        Ok(if right.is_ok() { Effect::Seen } else { Effect::NotSeen })
    }
}

/// Formats the question with its options.
pub(crate) fn question(page: &Page) -> String {
    format!("{}\n\n{}", paragraph(&page.question), options::list(&page.guesses))
}

/// Returns a prompt such as `Your guess? (A-C)`.
pub(crate) fn prompt(page: &Page, lang: Lang) -> String {
    format!("{} (A-{})", words::YOUR_GUESS[lang as usize], options::letter(page.guesses.len()))
}

/// Says which answer is right, and whether the learner has chosen it.
fn verdict(page: &Page, guess: Option<usize>, right: RightGuess, lang: Lang) -> String {
    let right = match right {
        Ok(right) => right,
        Err(reason) => return missed::explain(reason, lang),
    };
    let opening = match guess {
        None => words::RIGHT_ANSWER,
        Some(guess) if guess == right => words::GUESSED_RIGHT,
        Some(_) => words::GUESSED_WRONG,
    };
    format!("{} {}: {}.", opening[lang as usize], options::letter(right), page.guesses[right - 1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_effect_is_explained_and_the_guess_is_not_judged() {
        for lang in [Lang::En, Lang::Es] {
            let text = verdict(&Page::read(1, lang), Some(1), Err(missed::NO_RACE), lang);
            assert!(text.contains(missed::NO_RACE[lang as usize]), "{text}");
            assert!(!text.contains(words::GUESSED_WRONG[lang as usize]), "{text}");
        }
    }
}
