//! Runs one lab: opens the shop, takes the guess, runs the experiment, and explains the result.

use anyhow::{anyhow, bail};
use buyers::Shop;
use exercises::{Lang, plan};
use kit_output::{errln, outln};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::guess::{Effect, Quiz};
use crate::harness::Harness;
use crate::page::Page;
use crate::pager::Stopped;
use crate::projector::Phase;
use crate::{
    LabArgs, StartShop, cluster, distance, failover, isolation, locks, money, paused, race, slow_work, words,
};

/// The lab during which the shop's web page shows the members' logs.
const LEADER_LOST_LAB: usize = 4;
/// The lab that crashes a checkout instance, and therefore always starts its own shop.
pub(crate) const CRASH_LAB: usize = 10;

/// Returns the title without the lab's number, which an audience would mistake for a workshop step number.
pub(crate) fn title(page: &Page, lang: Lang) -> String {
    format!("{}: {}", words::LAB[lang as usize], page.title)
}

/// Runs a lab whose question is already on the screen. If `guess` is `None`, it prompts for one after sending
/// the question to the audience's phones.
pub(crate) async fn run(
    number: usize,
    guess: Option<usize>,
    args: &LabArgs,
    target: Option<Shop>,
    start_shop: StartShop,
    stop: &CancellationToken,
) -> anyhow::Result<Effect> {
    let lang = args.lang;
    let shows_log = number == LEADER_LOST_LAB;
    let needs_own_shop = number == CRASH_LAB;
    let harness = Harness::open(args, target, needs_own_shop, start_shop).await?;
    let tasks = TaskTracker::new();

    let lab = async {
        // `docker compose run` publishes no port, so a link would lead nowhere.
        let prints_link = !plan::is_in_compose() && (shows_log || !args.is_in_workshop);
        if prints_link {
            // On its own line, the link fits into 80 columns.
            let invitation = harness.text(if shows_log { words::WATCH_LOG } else { words::WATCH });
            harness.pager.note(&format!("{invitation}\n  {}", harness.display.link()));
        }

        let page = Page::read(number, lang);
        let mut quiz = Quiz { harness: &harness, title: title(&page, lang), page, guess };
        quiz.show(Phase::Question).await?;
        quiz.ask().await?;

        quiz.show(Phase::Experiment { shows_log }).await?;
        let effect = match play(number, &quiz, args, &tasks).await? {
            Effect::Seen => play_second_half(number, &harness).await?,
            Effect::NotSeen => Effect::NotSeen,
        };
        outln!();
        anyhow::Ok(effect)
    };
    let effect = stop.run_until_cancelled(lab).await;

    // Clean up even if the lab failed or was cancelled.
    if let Err(error) = harness.close().await {
        errln!("{error:#}");
    }
    tasks.close();
    tasks.wait().await;
    effect.ok_or_else(|| anyhow!(Stopped(lang)))?
}

/// Runs the experiment, and reveals the answer. Work that must clean up after Ctrl-C runs in `tasks`.
///
/// A lab that prints more after the answer gets the quiz, and reveals the answer itself.
async fn play(number: usize, quiz: &Quiz<'_>, args: &LabArgs, tasks: &TaskTracker) -> anyhow::Result<Effect> {
    let harness = quiz.harness;
    match number {
        1 => race::no_lock(harness, quiz).await,
        2 => quiz.reveal(race::mutex(harness).await?).await,
        3 => quiz.reveal(race::distributed_lock(harness).await?).await,
        4 => cluster::leader_lost(harness, quiz).await,
        5 => paused::lock_expired(harness, quiz).await,
        6 => quiz.reveal(money::reply_lost(harness).await?).await,
        7 => quiz.reveal(cluster::no_lock_needed(harness).await?).await,
        8 => quiz.reveal(race::released_early(harness).await?).await,
        9 => quiz.reveal(locks::opposite_order(harness).await?).await,
        10 => quiz.reveal(money::crash(harness).await?).await,
        11 => locks::holder_killed(harness, quiz).await,
        12 => quiz.reveal(money::double_click(harness).await?).await,
        13 => isolation::transactions(harness, quiz, args, tasks).await,
        _ => bail!("lab {number} has a page and no experiment"),
    }
}

/// Runs the lab's second experiment, if it has one.
async fn play_second_half(number: usize, harness: &Harness) -> anyhow::Result<Effect> {
    match number {
        3 => distance::distant_members(harness).await,
        4 => failover::redis_or_raft(harness).await,
        7 => slow_work::lock_saves_calls(harness).await,
        9 => locks::one_for_everything(harness).await,
        _ => Ok(Effect::Seen),
    }
}
