//! How labs 3, 4, 7 and 9 begin their second experiment. It follows the answer to the lab's question.

use console::style;

use crate::guess::{Effect, Quiz, question};
use crate::harness::Bench;
use crate::missed;
use crate::page::Page;
use crate::projector::Part;
use crate::words::{Word, words};

words! {
    START: "Press Enter for the second half.", "Pulsa Enter para ver la segunda parte.";
    MEASURING: "Measuring …", "Midiendo …";
}

/// Waits until the learner has read the first half, and prints the title of the second.
pub(crate) async fn heading(bench: &Bench, title: Word) -> anyhow::Result<()> {
    bench.pager.pause(START).await?;
    bench.pager.print(&style(bench.say(title)).bold().to_string()).await
}

/// Begins a second half that has its own question, and takes the guess.
pub(crate) async fn ask(bench: &Bench, lab: usize, title: Word) -> anyhow::Result<Quiz<'_>> {
    heading(bench, title).await?;
    let page = Page::second_half(lab, bench.lang);
    let mut quiz = Quiz { bench, title: bench.say(title), page, guess: None };
    quiz.show(Part::Question).await?;
    bench.pager.print_above(question(&quiz.page).trim_end(), 2).await?;
    if bench.pager.is_interactive {
        bench.pager.note("");
    }
    quiz.ask().await?;
    quiz.show(Part::Experiment { shows_log: false }).await?;
    bench.tell(MEASURING).await?;
    Ok(quiz)
}

/// Ends a second half whose result differs from what its explanation describes.
pub(crate) async fn not_seen(bench: &Bench, reason: Word) -> anyhow::Result<Effect> {
    bench.conclude(&missed::explain(reason, bench.lang)).await?;
    Ok(Effect::NotSeen)
}
