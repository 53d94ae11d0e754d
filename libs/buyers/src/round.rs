//! Runs a round's steps in order: probe, event creation, burst, retry storm and audit.

use crate::{Burst, Evidence, Phase, Plan, Progress, RoundReport, Shop, ShopError, burst, judge, storm};

/// Runs one round and judges it. An error means that the round could not start.
///
/// Dropping the future aborts the buyers. The shop finishes or compensates the purchases that they had
/// started.
pub async fn run(shop: &Shop, plan: &Plan, progress: &Progress) -> Result<RoundReport, ShopError> {
    let burst = async || Ok::<_, ShopError>(burst::release(shop, plan, progress).await);
    Ok(judge::round(&play(shop, plan, progress, burst).await?))
}

/// Like [`run`], but skips the probe purchase, which would wait out an election that the buyers are meant to
/// experience.
pub async fn run_without_probe(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
) -> Result<RoundReport, ShopError> {
    let burst = async || Ok::<_, ShopError>(burst::release(shop, plan, progress).await);
    progress.enter(Phase::Preparing, 0);
    Ok(judge::round(&sell(shop, plan, progress, burst).await?))
}

/// Runs one round whose buyers are sent by `burst`, and returns the evidence for its verdict.
pub async fn play<E: From<ShopError>>(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
    burst: impl AsyncFnOnce() -> Result<Burst, E>,
) -> Result<Evidence, E> {
    progress.enter(Phase::Preparing, 0);
    shop.probe(plan).await?;
    sell(shop, plan, progress, burst).await
}

async fn sell<E: From<ShopError>>(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
    burst: impl AsyncFnOnce() -> Result<Burst, E>,
) -> Result<Evidence, E> {
    shop.prepare(plan).await?;
    let before = shop.lock_counters().await;
    let burst = burst().await?;
    let lock_use = shop.lock_counters().await.since(&before, plan);
    let storm = storm::release(shop, plan, progress).await;
    let evidence = Evidence::gather(shop, plan, burst, lock_use.price, storm, progress).await;
    progress.enter(Phase::Done, 0);
    Ok(Evidence { lock_use, ..evidence })
}
