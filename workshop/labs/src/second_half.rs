//! How labs 3, 4, 7 and 9 begin their second experiment. It follows the answer to the lab's question.

use console::style;

use crate::guess::{Effect, Quiz, question};
use crate::harness::Harness;
use crate::missed;
use crate::page::Page;
use crate::projector::Phase;
use crate::words::{Text, words};

/// The rows below the question: an empty one, and the prompt.
const PROMPT_ROWS: usize = 2;

words! {
    START: "Press Enter for the second half.", "Pulsa Enter para ver la segunda parte.";
    MEASURING: "Measuring …", "Midiendo …";
}

/// Waits until the learner has read the first half, and prints the title of the second.
pub(crate) async fn heading(harness: &Harness, title: Text) -> anyhow::Result<()> {
    harness.pager.pause(START).await?;
    harness.pager.print(&style(harness.text(title)).bold().to_string()).await
}

/// Begins a second half that has its own question, and takes the guess.
pub(crate) async fn ask(harness: &Harness, lab: usize, title: Text) -> anyhow::Result<Quiz<'_>> {
    heading(harness, title).await?;

    let page = Page::second_half(lab, harness.lang);
    let mut quiz = Quiz { harness, title: harness.text(title), page, guess: None };
    quiz.show(Phase::Question).await?;
    harness.pager.print_above(question(&quiz.page).trim_end(), PROMPT_ROWS).await?;
    if harness.pager.is_interactive {
        harness.pager.note("");
    }
    quiz.ask().await?;

    quiz.show(Phase::Experiment { shows_log: false }).await?;
    harness.print_text(MEASURING).await?;
    Ok(quiz)
}

/// Ends a second half whose result differs from what its explanation describes.
pub(crate) async fn not_seen(harness: &Harness, reason: Text) -> anyhow::Result<Effect> {
    harness.conclude(&missed::explain(reason, harness.lang)).await?;
    Ok(Effect::NotSeen)
}
