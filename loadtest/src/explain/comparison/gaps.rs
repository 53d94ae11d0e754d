//! Explains why sides of a comparison failed or have no result, and lists what was not tested.
//!
//! A *side* is one variant of an experiment, such as "lock alone". A *gap* is a part without a conclusive
//! result.

use buyers::judge::CheckId;
use buyers::{SideReport, Verdict};
use ticketing_types::plural;

use crate::explain::caveats::list;
use crate::explain::explanation::{truncate_reason, why_unknown};
use crate::measurements::experiment_report::{ExperimentReport, side_name};

/// The verdicts that need a reason, most important first. `Damage` needs one only if the table does not show
/// it.
const EXPLAINED_VERDICTS: [Verdict; 5] =
    [Verdict::Fail, Verdict::Unknown, Verdict::Skipped, Verdict::Untested, Verdict::Damage];

/// Returns one sentence per distinct reason, listing the affected experiments and sides.
pub(crate) fn reasons(experiments: &[&ExperimentReport]) -> Vec<String> {
    let mut sentences = Vec::new();
    for state in EXPLAINED_VERDICTS {
        for cause in distinct_reasons(experiments, state) {
            let mut affected = Vec::new();
            for experiment in experiments {
                let has_reason = |side: &SideReport| reason(experiment, side, state).as_ref() == Some(&cause);
                affected.extend(label_sides(experiment, has_reason));
            }
            sentences.push(format!("{} ({}): {cause}.", state.name(), affected.join("; ")));
        }
    }
    sentences
}

/// Returns the reasons why sides have the verdict `state`, in order of first appearance.
fn distinct_reasons(experiments: &[&ExperimentReport], state: Verdict) -> Vec<String> {
    let mut reasons = Vec::new();
    for experiment in experiments {
        for side in &experiment.sides {
            if let Some(reason) = reason(experiment, side, state)
                && !reasons.contains(&reason)
            {
                reasons.push(reason);
            }
        }
    }
    reasons
}

/// Describes damage that a side's cell does not count. Extra charges are no fault of the seat strategy that
/// names the side, so their own settings are given.
fn describe_other_damage(side: &SideReport) -> String {
    let rounds = &side.rounds;
    let extra_charges: i64 =
        rounds.iter().flat_map(|round| &round.storm).map(|storm| storm.double_charged).sum();
    if extra_charges > 0 {
        let strategy = rounds[0].charge_strategy;
        return format!(
            "its retry storm made {}, with the charge strategy {strategy} and {} payment keys",
            plural(extra_charges, "extra charge"),
            rounds[0].payment_key
        );
    }
    "the shop's records are wrong in a way that the table does not count".to_owned()
}

/// Names the part of this experiment that has no result.
pub(crate) fn gap(report: &ExperimentReport) -> Option<String> {
    if let Some(curve) = &report.traffic {
        return match report.verdict {
            Verdict::Unknown | Verdict::Untested => Some("everyday traffic".to_owned()),
            _ => curve.gap(),
        };
    }

    let lacks_result = |side: &SideReport| !side.tested.is_tested() && !side.is_lucky;
    let sides = label_sides(report, lacks_result)?;

    // If no protected side has a result, the whole scenario counts as untested.
    let mut protected = report.sides.iter().filter(|side| !report.name.is_unprotected(side.setting));
    Some(if protected.all(lacks_result) { report.scenario.clone() } else { sides })
}

/// Returns the scenario, followed by the matching sides unless all match. Returns `None` if none does.
fn label_sides(report: &ExperimentReport, is_match: impl Fn(&SideReport) -> bool) -> Option<String> {
    let names: Vec<_> = report
        .sides
        .iter()
        .filter(|side| is_match(side))
        .map(|side| side_name(side.setting).to_owned())
        .collect();
    match names.len() {
        0 => None,
        count if count == report.sides.len() => Some(report.scenario.clone()),
        _ => Some(format!("{}, with {}", report.scenario, list(&names))),
    }
}

/// Returns why `side` has the verdict `state`, or `None` if there is nothing to explain.
fn reason(report: &ExperimentReport, side: &SideReport, state: Verdict) -> Option<String> {
    let first_with = |verdict| side.rounds.iter().find(|round| round.verdict == verdict);
    let has_retries = side.rounds.iter().any(|round| round.checks.contains_key(&CheckId::Retries));
    match state {
        _ if state != side.verdict => None,
        Verdict::Damage => report.has_other_damage(side).then(|| describe_other_damage(side)),
        Verdict::Fail => first_with(state).map(|round| truncate_reason(&round.reason)),
        // Extra charges from retries already have a warning, with the total over all sides.
        Verdict::Unknown if has_retries => None,
        Verdict::Unknown => side.rounds.iter().find_map(why_unknown).or(Some(truncate_reason(&side.reason))),
        _ => Some(truncate_reason(&side.reason)),
    }
}
