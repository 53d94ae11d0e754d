//! The course of one lab: it opens the shop, takes the guess, runs the experiment, and explains the result.

use anyhow::{anyhow, bail};
use exercises::{Lang, plan};
use kit_output::{errln, outln};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::guess::{Effect, Quiz};
use crate::harness::Bench;
use crate::page::Page;
use crate::pager::Stopped;
use crate::projector::Part;
use crate::{
    LabArgs, StartShop, cluster, distance, failover, isolation, locks, money, paused, race, slow_work, words,
};

/// Leaves out the lab's number, which a room would take for a step of the workshop's list.
pub(crate) fn title(page: &Page, lang: Lang) -> String {
    format!("{}: {}", words::LAB[lang as usize], page.title)
}

/// Runs a lab whose question is on the screen. Without a guess, it asks for one when the phones have the
/// question, too.
pub(crate) async fn run(
    number: usize,
    guess: Option<usize>,
    args: &LabArgs,
    start_shop: StartShop,
    stop: &CancellationToken,
) -> anyhow::Result<Effect> {
    let lang = args.lang;
    let shows_log = number == 4;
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
        let page = Page::read(number, lang);
        let mut quiz = Quiz { bench: &bench, title: title(&page, lang), page, guess };
        quiz.show(Part::Question).await?;
        quiz.ask().await?;
        quiz.show(Part::Experiment { shows_log }).await?;
        let effect = match (play(number, &quiz, args, &tasks).await?, number) {
            (Effect::Seen, 3) => distance::far_nodes(&bench).await?,
            (Effect::Seen, 4) => failover::redis_or_raft(&bench).await?,
            (Effect::Seen, 7) => slow_work::lock_saves_calls(&bench).await?,
            (Effect::Seen, 9) => locks::one_for_everything(&bench).await?,
            (effect, _) => effect,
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

/// Runs the experiment, and answers the guess. Work that must clean up after Ctrl-C runs in `tasks`.
///
/// A lab that prints more after its answer gets the quiz, and answers it itself.
async fn play(number: usize, quiz: &Quiz<'_>, args: &LabArgs, tasks: &TaskTracker) -> anyhow::Result<Effect> {
    let bench = quiz.bench;
    match number {
        1 => race::no_lock(bench, quiz).await,
        2 => quiz.answer(race::mutex(bench).await?).await,
        3 => quiz.answer(race::distributed_lock(bench).await?).await,
        4 => cluster::leader_lost(bench, quiz).await,
        5 => paused::lock_expired(bench, quiz).await,
        6 => quiz.answer(money::reply_lost(bench).await?).await,
        7 => quiz.answer(cluster::no_lock_needed(bench).await?).await,
        8 => quiz.answer(race::released_early(bench).await?).await,
        9 => quiz.answer(locks::opposite_order(bench).await?).await,
        10 => quiz.answer(money::crash(bench).await?).await,
        11 => locks::holder_killed(bench, quiz).await,
        12 => quiz.answer(money::double_click(bench).await?).await,
        13 => isolation::transactions(bench, quiz, args, tasks).await,
        _ => bail!("lab {number} has a page and no experiment"),
    }
}
