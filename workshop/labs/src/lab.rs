//! The course of one lab: it opens the shop, takes the guess, runs the experiment, and explains the result.

use anyhow::{anyhow, bail};
use console::style;
use exercises::{Lang, plan};
use kit_output::{errln, outln};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::bench::{Bench, Stopped};
use crate::page::Page;
use crate::projector::Part;
use crate::terminal::paragraph;
use crate::{
    LabArgs, RightGuess, StartShop, cluster, distance, failover, isolation, locks, money, options, paused,
    race, slow_work, words,
};

/// The most rows that follow the explanation in the workshop: an empty one, two for the next step, and two for the keys.
pub(crate) const LAST_ROWS: usize = 5;

/// Whether an experiment has shown what its page describes. A race does not happen every time.
pub(crate) enum Effect {
    Seen,
    NotSeen,
}

pub(crate) fn title(number: usize, page: &Page, lang: Lang) -> String {
    format!("{} {number}: {}", words::LAB[lang as usize], page.title)
}

pub(crate) fn question(page: &Page) -> String {
    format!("{}\n\n{}", paragraph(&page.question), options::list(&page.guesses))
}

pub(crate) fn prompt(page: &Page, lang: Lang) -> String {
    format!("{} (A-{})", words::YOUR_GUESS[lang as usize], options::letter(page.guesses.len()))
}

/// Runs a lab whose question is on the screen. Without a guess, it asks for one when the phones have the question, too.
pub(crate) async fn run(
    number: usize,
    guess: Option<usize>,
    args: &LabArgs,
    start_shop: StartShop,
    stop: &CancellationToken,
) -> anyhow::Result<Effect> {
    let (lang, page) = (args.lang, Page::read(number, args.lang));
    let (title, shows_log) = (title(number, &page, lang), number == 4);
    let bench = Bench::open(args, number == 10, start_shop).await?;
    let tasks = TaskTracker::new();
    let lab = async {
        if plan::is_in_compose() {
            // `docker compose run` publishes no port, so a link would lead nowhere.
        } else if !args.is_in_workshop {
            outln!("{} {}", bench.say(words::WATCH), bench.link().await);
        } else if shows_log {
            bench.pager.note(&format!("{}\n  {}", bench.say(words::WATCH_LOG), bench.link().await));
        }
        bench.show(&title, &page, Part::Question).await?;
        let guess = if guess.is_none() { ask(&bench, &page).await? } else { guess };
        bench.show(&title, &page, Part::Experiment { shows_log }).await?;
        let right = play(number, &bench, &page, args, &tasks).await?;
        bench.show(&title, &page, Part::Result(right)).await?;
        explain(&bench, &page, guess, right).await?;
        let effect = match (right, number) {
            (None, _) => Effect::NotSeen,
            (_, 3) => distance::far_nodes(&bench).await?,
            (_, 4) => failover::redis_or_raft(&bench).await?,
            (_, 7) => slow_work::lock_saves_calls(&bench).await?,
            _ => Effect::Seen,
        };
        outln!();
        anyhow::Ok(effect)
    };
    let effect = stop.run_until_cancelled(lab).await;
    if let Err(error) = bench.close().await {
        errln!("{error:#}");
    }
    tasks.close();
    tasks.wait().await;
    effect.ok_or_else(|| anyhow!(Stopped(lang)))?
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
async fn ask(bench: &Bench, page: &Page) -> anyhow::Result<Option<usize>> {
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

/// Runs the experiment, and prints its result. Work that must clean up after Ctrl-C runs in `tasks`.
async fn play(
    number: usize,
    bench: &Bench,
    page: &Page,
    args: &LabArgs,
    tasks: &TaskTracker,
) -> anyhow::Result<RightGuess> {
    match number {
        1 => race::no_lock(bench).await,
        2 => race::mutex(bench).await,
        3 => race::shared_lock(bench).await,
        4 => cluster::leader_lost(bench).await,
        5 => paused::lock_expired(bench, page).await,
        6 => money::reply_lost(bench).await,
        7 => cluster::no_lock_needed(bench).await,
        8 => race::released_early(bench).await,
        9 => locks::opposite_order(bench).await,
        10 => money::crash(bench).await,
        11 => locks::holder_killed(bench).await,
        12 => money::double_click(bench).await,
        13 => isolation::transactions(bench, &args.database, tasks).await,
        _ => bail!("lab {number} has a page and no experiment"),
    }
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
