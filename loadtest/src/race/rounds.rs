//! `--rounds`: resets the shop and repeats the test, until a round does not pass.
//!
//! First, a *reset check* buys the seats sequentially. If it gets too many, the cause is not a race: either
//! the reset left too many seats, or the shop oversells anyway, for example because it caches its stock. A
//! client cannot tell these apart, so the output mentions both, and the shop cannot pass.

use buyers::Verdict;

use super::finding::{Doubt, Finding, Outcome, Proof, Remark, Skip};
use super::plan::RoundKind;

/// The outcome that stands for a whole run.
pub(super) enum Summary {
    /// The first round that does not pass, or the last one.
    Round(u32, Outcome),
    /// A reset check that has failed, and why that prevents a pass.
    ResetCheck(Outcome, Doubt),
}

/// What has passed so far.
pub(super) enum Progress {
    ResetCheck,
    Round(u32),
}

/// `run_round` also learns whether the round is the last.
pub(super) async fn run(
    rounds: u32,
    mut run_round: impl AsyncFnMut(RoundKind, bool) -> anyhow::Result<Outcome>,
    report: impl Fn(Progress),
) -> anyhow::Result<Summary> {
    let reset_check = run_round(RoundKind::ResetCheck, false).await?;
    if reset_check.remembers_buyers {
        // The shop returns a buyer's existing ticket, so repeat with the same buyers. Tickets that survive
        // the reset then count on top of the new sales, and fail the check.
        let second_check = run_round(RoundKind::ResetCheck, false).await?;
        if second_check.verdict() != Verdict::Pass {
            return Ok(Summary::ResetCheck(second_check, Doubt::MayKeepTickets));
        }
    }
    if reset_check.verdict() == Verdict::Pass {
        report(Progress::ResetCheck);
    }

    let mut number = 1;
    let mut last = run_round(RoundKind::First, rounds == 1).await?;
    while last.verdict() == Verdict::Pass && number < rounds {
        report(Progress::Round(number));
        number += 1;
        let next =
            run_round(if number == 2 { RoundKind::AllSeats } else { RoundKind::Later }, number == rounds)
                .await?;
        last = carry_over(&last, next);
    }

    // A passing round sold the right number of seats, so it makes up for an inconclusive check.
    match (reset_check.verdict(), last.verdict()) {
        (Verdict::Fail, Verdict::Pass) => {
            return Ok(Summary::ResetCheck(reset_check, Doubt::OversoldOnlyInCheck));
        }
        (Verdict::Fail, _) => last.remarks.push(Remark::OversoldWithoutRace),
        (Verdict::Unknown, Verdict::Fail) => last.remarks.push(Remark::ResetUnconfirmed),
        _ => {}
    }
    Ok(Summary::Round(number, last))
}

/// Only the last round is reported, so it inherits what only an earlier one has found.
fn carry_over(earlier: &Outcome, mut next: Outcome) -> Outcome {
    for case in &earlier.cases {
        if *next.finding(case.name) == Finding::Skipped(Skip::OtherRound) {
            let mut finding = case.finding.clone();
            if let Finding::Pass(Proof::LostReplies { is_from_round_1, .. }) = &mut finding {
                *is_from_round_1 = true;
            }
            next.set(case.name, finding);
        }
    }

    let as_earlier = |remark: &Remark| match remark {
        Remark::Throttled { .. } | Remark::ThrottledEarlier => Some(Remark::ThrottledEarlier),
        Remark::SoldOutTooEarly { .. } | Remark::SoldOutTooEarlyEarlier => {
            Some(Remark::SoldOutTooEarlyEarlier)
        }
        _ => None,
    };
    for remark in earlier.remarks.iter().filter_map(as_earlier) {
        let is_needless = remark == Remark::ThrottledEarlier && next.verdict() == Verdict::Fail;
        if !is_needless && !next.remarks.iter().filter_map(as_earlier).any(|own| own == remark) {
            next.remarks.push(remark);
        }
    }
    next
}

impl Summary {
    /// After a failed reset check, no case has a verdict.
    pub(super) fn into_outcome(self) -> Outcome {
        match self {
            Self::Round(_, outcome) => outcome,
            Self::ResetCheck(mut outcome, doubt) => {
                outcome.cases.iter_mut().for_each(|case| case.finding = Finding::unknown(doubt.clone()));
                outcome.sort();
                outcome
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::race::finding::{CaseResult, Fault, Name};

    /// `words` has the verdict, and what else the round has seen.
    fn outcome(words: &str) -> Outcome {
        let finding = match words.split(' ').next() {
            Some("pass") => Finding::Pass(Proof::TicketAfterSellOut),
            Some("fail") => Finding::Fail(Fault::TicketDenied),
            _ => Finding::unknown(Doubt::NoOverlap),
        };
        let lost_replies = if words.contains("persisted") {
            lost_replies(false)
        } else if words.contains("skipped") {
            Finding::Skipped(Skip::NoChargingCall)
        } else {
            Finding::Skipped(Skip::OtherRound)
        };
        let cases = [(Name::Overselling, finding), (Name::LostReplies, lost_replies)];
        Outcome {
            cases: cases.map(|(name, finding)| CaseResult { name, finding, time: Duration::ZERO }).to_vec(),
            remarks: Vec::from_iter(words.contains("early").then_some(Remark::SoldOutTooEarly { buyers: 1 })),
            remembers_buyers: words.contains("remembers"),
            ..Outcome::default()
        }
    }

    fn lost_replies(is_from_round_1: bool) -> Finding {
        Finding::Pass(Proof::LostReplies {
            calls: Vec::new(),
            has_persisted: true,
            has_not_retried: false,
            is_from_round_1,
        })
    }

    /// `runs` has the reset check, and then each round that must run.
    async fn play(runs: &str, rounds: u32) -> Outcome {
        let mut runs = runs.split(',');
        let summary = run(rounds, async |_, _| Ok(outcome(runs.next().unwrap())), drop).await.unwrap();
        assert_eq!(runs.next(), None);
        summary.into_outcome()
    }

    #[tokio::test]
    async fn a_run_passes_only_if_every_round_passed_and_the_reset_check_found_no_fault() {
        let cases = [
            ("pass,pass,pass", Verdict::Pass),
            ("pass,pass,fail", Verdict::Fail),
            ("pass,unknown", Verdict::Unknown),
            ("unknown,pass,pass", Verdict::Pass),
            ("fail,pass,pass", Verdict::Unknown),
            ("fail,fail", Verdict::Fail),
            // Such a shop gets a second reset check.
            ("pass remembers,fail", Verdict::Unknown),
            ("pass remembers,pass,fail", Verdict::Fail),
        ];
        for (runs, verdict) in cases {
            assert_eq!(play(runs, 2).await.verdict(), verdict, "{runs}");
        }
    }

    #[tokio::test]
    async fn the_last_round_keeps_the_limits_and_remarks_of_the_first() {
        let last = play("pass,pass persisted early,pass,pass", 3).await;
        assert_eq!(*last.finding(Name::LostReplies), lost_replies(true));
        assert_eq!(last.remarks, [Remark::SoldOutTooEarlyEarlier]);
        let last = play("pass,pass skipped,pass", 2).await;
        assert_eq!(*last.finding(Name::LostReplies), Finding::Skipped(Skip::NoChargingCall));
    }
}
