//! Runs a round's steps in order: probe, event creation, burst, retry storm and audit.
//!
//! A round is one simulated sale. The *probe* is a single purchase that tests whether the shop offers the
//! plan's strategy. The [crate documentation](crate) describes the other steps.

use crate::{
    Burst, Evidence, Phase, Plan, Progress, Race, RoundReport, Shop, ShopError, burst, judge, storm,
};

/// Runs one round and judges it. An error means that the round could not start.
///
/// Dropping the future aborts the buyers. The shop finishes or compensates the purchases that they had
/// started.
pub async fn run(shop: &Shop, plan: &Plan, progress: &Progress) -> Result<RoundReport, ShopError> {
    let send_burst = async || Ok::<_, ShopError>(burst::release(shop, plan, progress).await);
    let evidence = play(shop, plan, progress, send_burst).await?;
    Ok(judge::round(&evidence))
}

/// Like [`run`], but skips the probe. Use it to sell during a leader election: the probe would delay the
/// buyers until the election is over.
pub async fn run_without_probe(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
) -> Result<RoundReport, ShopError> {
    let send_burst = async || Ok::<_, ShopError>(burst::release(shop, plan, progress).await);
    progress.enter(Phase::Preparing, 0);
    shop.prepare(plan).await?;
    let evidence = sell_and_audit(shop, plan, progress, send_burst).await?;
    Ok(judge::round(&evidence))
}

/// Runs one round whose buyers are sent by `send_burst`, and returns the evidence for its verdict.
pub async fn play<E: From<ShopError>>(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
    send_burst: impl AsyncFnOnce() -> Result<Burst, E>,
) -> Result<Evidence, E> {
    progress.enter(Phase::Preparing, 0);
    shop.probe(plan).await?;
    shop.prepare(plan).await?;
    sell_and_audit(shop, plan, progress, send_burst).await
}

/// Runs the steps that follow the creation of the events.
pub(crate) async fn sell_and_audit<E: From<ShopError>>(
    shop: &Shop,
    plan: &Plan,
    progress: &Progress,
    send_burst: impl AsyncFnOnce() -> Result<Burst, E>,
) -> Result<Evidence, E> {
    // The lock metrics cover only the burst.
    let counters_before = shop.lock_counters().await;
    let burst = send_burst().await?;
    let lock_use = shop.lock_counters().await.since(&counters_before, plan);

    let storm = storm::release(shop, plan, progress).await;
    let evidence = Evidence { storm, lock_use, ..Evidence::new(plan, Race::of(plan), burst) };
    let mut evidence = evidence.audit(shop, progress).await;
    evidence.check_holders(shop, &counters_before).await;
    progress.enter(Phase::Done, 0);
    Ok(evidence)
}
