//! The course of one lab: it opens the shop, takes the guess, runs the experiment, and explains the result.

use anyhow::{anyhow, bail};
use exercises::{Lang, plan};
use kit_output::{errln, outln};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::bench::Bench;
use crate::guess::{Effect, ask, explain};
use crate::page::Page;
use crate::pager::Stopped;
use crate::projector::Part;
use crate::{
    LabArgs, RightGuess, StartShop, cluster, distance, failover, isolation, locks, money, paused, race,
    slow_work, words,
};

pub(crate) fn title(number: usize, page: &Page, lang: Lang) -> String {
    format!("{} {number}: {}", words::LAB[lang as usize], page.title)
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
        } else if shows_log || !args.is_in_workshop {
            // In its own line, the link fits into 80 columns.
            let invitation = bench.say(if shows_log { words::WATCH_LOG } else { words::WATCH });
            bench.pager.note(&format!("{invitation}\n  {}", bench.link().await));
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
