//! The question of a lab, the learner's guess, and the explanation of the right answer.

use console::style;
use exercises::Lang;

use crate::bench::Bench;
use crate::page::Page;
use crate::terminal::paragraph;
use crate::{RightGuess, options, words};

/// The most rows that follow the explanation in the workshop: an empty one, two for the next step, and two for the keys.
pub(crate) const LAST_ROWS: usize = 5;

/// Whether an experiment has shown what its page describes. A race does not happen every time.
pub(crate) enum Effect {
    Seen,
    NotSeen,
}

pub(crate) fn question(page: &Page) -> String {
    format!("{}\n\n{}", paragraph(&page.question), options::list(&page.guesses))
}

pub(crate) fn prompt(page: &Page, lang: Lang) -> String {
    format!("{} (A-{})", words::YOUR_GUESS[lang as usize], options::letter(page.guesses.len()))
}

/// Prints a further question below the results so far, and asks for a guess.
pub(crate) async fn ask_below(bench: &Bench, page: &Page) -> anyhow::Result<Option<usize>> {
    bench.pager.print_above(question(page).trim_end(), 2).await?;
    if bench.pager.is_interactive {
        bench.pager.note("");
    }
    ask(bench, page).await
}

/// Asks until the answer names a guess, or is empty.
pub(crate) async fn ask(bench: &Bench, page: &Page) -> anyhow::Result<Option<usize>> {
    loop {
        let answer = bench.pager.ask(&prompt(page, bench.lang)).await?;
        let guess = options::chosen(&answer, &page.guesses);
        if guess.is_some() || answer.is_empty() {
            return Ok(guess);
        }
    }
}

/// Prints the right answer and its explanation.
pub(crate) async fn explain(
    bench: &Bench,
    page: &Page,
    guess: Option<usize>,
    right: RightGuess,
) -> anyhow::Result<()> {
    let verdict = style(paragraph(&verdict(page, guess, right, bench.lang))).bold();
    bench.pager.print(&verdict.to_string()).await?;
    bench.pager.print_above(&paragraph(&page.why), LAST_ROWS).await
}

/// Says which answer is right, and whether the learner has chosen it.
fn verdict(page: &Page, guess: Option<usize>, right: RightGuess, lang: Lang) -> String {
    let Some(right) = right else { return words::NOT_SEEN[lang as usize].to_owned() };
    let words = match guess {
        None => words::RIGHT_ANSWER,
        Some(guess) if guess == right => words::GUESSED_RIGHT,
        Some(_) => words::GUESSED_WRONG,
    };
    format!("{} {}: {}.", words[lang as usize], options::letter(right), page.guesses[right - 1])
}
