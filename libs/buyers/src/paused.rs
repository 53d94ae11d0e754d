//! A round that shows why writes need fencing: it plays the scene [`PausedHolder`], and judges it.

use crate::scene::{BEN, PausedHolder};
use crate::{Evidence, Plan, Progress, Race, RoundReport, Shop, ShopError, judge};

/// Runs and judges a round for each plan. Each plan must have one seat, and the shop must allow faults.
pub async fn run(shop: &Shop, plans: &[Plan], progress: &Progress) -> Result<Vec<RoundReport>, ShopError> {
    for plan in plans {
        shop.probe(plan).await?;
        shop.prepare_as("paused-holder", plan).await?;
    }

    let plans = Vec::from_iter(plans.iter().map(|plan| (plan.clone(), BEN)));
    let mut reports = Vec::new();
    for scene in PausedHolder::play(shop, &plans).await.map_err(into_skip_reason)? {
        let was_overtaken = scene.was_overtaken && scene.columns[BEN].answer.as_deref() == Some("ticket");
        let evidence = Evidence { race: Race::PausedHolder { was_overtaken }, ..scene.evidence() };
        let mut evidence = evidence.audit(shop, progress).await;
        // Use the event's audit, because an instance's counters also include the concurrent rounds.
        let refused = evidence.increase(|audit| audit.stale_tokens_rejected);
        evidence.lock_use.refused_writes.insert("inventory", refused.unsigned_abs());

        let mut report = judge::round(&evidence);
        if !report.is_counted() {
            // The audit is incomplete, so its count is unreliable.
            report.refused_writes.clear();
        }
        reports.push(report);
    }
    Ok(reports)
}

/// Turns a rejected breakpoint into the reason for skipping the round.
fn into_skip_reason(error: ShopError) -> ShopError {
    let detail = match error {
        ShopError::Rejected { status: 403, .. } => {
            "this shop does not allow faults, so it cannot pause a lock holder"
        }
        ShopError::Rejected { status: 404 | 405, .. } => {
            "this shop has no breakpoints, so it cannot pause a lock holder"
        }
        error => return error,
    };
    ShopError::StrategyUnavailable { detail: detail.to_owned() }
}
