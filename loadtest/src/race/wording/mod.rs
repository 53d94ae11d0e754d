//! Puts findings into words, for a terminal of 80 columns and for the reports.

mod doubts;
mod findings;
mod table;

use buyers::Verdict;
use indexmap::{IndexMap, IndexSet};
use ticketing_types::plural;

use self::doubts::{doubt, when};
pub(super) use self::findings::finding;
use self::findings::{skip, total};
use super::finding::{Fault, Finding, Name, Outcome, Remark, Skip};
use super::plan::Plan;
use super::rounds::{Progress, Summary};
use crate::report::wrap::wrap;

const RATE_LIMIT: &str =
    "A rate limit can hide the race, because it spaces out buyers who share an IP address.";
const TOO_EARLY: &str = "got \"sold out\" although a later purchase got a seat, which happens with \
    optimistic locking that does not retry, or when a hold is released.";

pub(super) fn name(name: Name) -> &'static str {
    match name {
        Name::Overselling => "overselling",
        Name::LostReplies => "lost payment replies",
        Name::Charges => "charges",
        Name::Repeats => "repeats",
        Name::LateRetry => "a retry after the sell-out",
        Name::Carts => "carts",
        Name::SecondClick => "a second click in flight",
        Name::PaymentTimeout => "a payment timeout",
        Name::Confirmation => "a repeated confirmation",
        Name::Cancellation => "a repeated cancellation",
        Name::Expiry => "an expired hold",
        Name::LatePayment => "a late payment",
        Name::Limit => "a buyer's limit",
    }
}

/// Returns a name for the terminal's lists.
fn short_name(case: Name) -> &'static str {
    match case {
        Name::LostReplies => "lost replies",
        Name::SecondClick => "second clicks",
        Name::PaymentTimeout => "timeouts",
        Name::LateRetry => "late retries",
        Name::Confirmation => "confirmations",
        Name::Cancellation => "cancellations",
        Name::Expiry => "expiry",
        Name::LatePayment => "late payments",
        Name::Limit => "limits",
        _ => name(case),
    }
}

pub(super) fn progress(passed: &Progress, rounds: u32) -> String {
    match passed {
        Progress::ResetCheck => {
            "Reset check passed: sequential purchases got the expected number of seats.".to_owned()
        }
        Progress::Round(number) => format!("Round {number} of {rounds}: no oversell."),
    }
}

/// Returns the text for the terminal: the responses, what the round did, and the findings.
pub(super) fn report(plan: &Plan, summary: &Summary) -> String {
    let (Summary::Round(_, outcome) | Summary::ResetCheck(outcome, _)) = summary;
    let (about_round, others): (Vec<_>, Vec<_>) = outcome.remarks.iter().partition(|it| describes_round(it));
    let [mut about_round, others] =
        [about_round, others].map(|some| Vec::from_iter(some.iter().map(|it| remark(it))));

    let (title, findings) = match summary {
        Summary::Round(number, _) => {
            let title = plan.rounds.map(|rounds| format!("Round {number} of {rounds}:\n"));
            (title, [verdict_lines(plan, outcome), others, advice(plan, outcome)].concat())
        }
        // It gives no verdict on the shop.
        Summary::ResetCheck(_, why) => {
            let found = outcome.finding(Name::Overselling);
            if let Finding::Fail(Fault::Oversold { tickets, shared_seat, .. }) = found {
                about_round.push(format!("Sequential purchases got {}", total(plan, *tickets, shared_seat)));
            }
            about_round.extend(found.doubts().iter().map(|it| doubt(plan, it)).chain(others));
            (Some("Reset check:\n".to_owned()), finding(plan, &Finding::unknown(why.clone())))
        }
    };
    let [about_round, findings] =
        [about_round, findings].map(|lines| lines.iter().map(|line| wrap(line, 0)).collect());
    let paragraphs = [title.unwrap_or_default(), table::table(&outcome.readings), about_round, findings];
    Vec::from_iter(paragraphs.into_iter().filter(|text: &String| !text.is_empty())).join("\n")
}

/// Returns the findings' lines, worst first. Several cases can have one cause, which is shown once.
fn verdict_lines(plan: &Plan, outcome: &Outcome) -> Vec<String> {
    let names_of = |verdict| outcome.cases.iter().filter(move |case| case.finding.verdict() == verdict);
    let lines_of = |verdict, is_shown: &dyn Fn(Name) -> bool| {
        Vec::from_iter(
            names_of(verdict)
                .filter(|case| is_shown(case.name))
                .flat_map(|case| finding(plan, &case.finding)),
        )
    };
    let undecided = Vec::from_iter(names_of(Verdict::Unknown).map(|case| short_name(case.name)));
    // Beside a failure, only the passes of the two basic cases are worth a line.
    let is_worth_a_line = |name| match name {
        Name::Overselling | Name::Repeats => true,
        Name::SecondClick | Name::LateRetry | Name::Carts => false,
        _ => outcome.verdict() != Verdict::Fail,
    };
    let lines = [
        lines_of(Verdict::Fail, &|_| true),
        lines_of(Verdict::Unknown, &|_| true),
        Vec::from_iter((!undecided.is_empty()).then(|| format!("Not decided: {}.", undecided.join(", ")))),
        lines_of(Verdict::Pass, &is_worth_a_line),
        Vec::from_iter(untested(plan, outcome)),
    ];
    Vec::from_iter(IndexSet::<String>::from_iter(lines.concat()))
}

/// Lists the skipped cases, grouped by what they need.
fn untested(plan: &Plan, outcome: &Outcome) -> Option<String> {
    let mut groups = IndexMap::<_, Vec<_>>::new();
    for case in &outcome.cases {
        if let Finding::Skipped(why) = case.finding {
            groups.entry(skip(plan, why)).or_default().push(short_name(case.name));
        }
    }
    // Only the last request of a purchase is repeated.
    if plan.script.prepare {
        groups.entry(skip(plan, Skip::HasPrepare)).or_default().push("repeated steps");
    }
    let groups = Vec::from_iter(groups.iter().map(|(why, names)| format!("{} ({why})", names.join(", "))));
    (outcome.verdict() == Verdict::Pass && !groups.is_empty())
        .then(|| format!("Not tested: {}.", groups.join("; ")))
}

/// Says what to run next.
fn advice(plan: &Plan, outcome: &Outcome) -> Vec<String> {
    let has_failed = |name| outcome.finding(name).verdict() == Verdict::Fail;
    let text = match (outcome.verdict(), plan.rounds) {
        (Verdict::Pass, None) => "The last seat was contested once. A short race needs several rounds: add \
            --rounds 10 and --reset URL or --reset-command 'COMMAND'."
            .to_owned(),
        (Verdict::Pass, Some(rounds)) => {
            // Round 2 does not count: its burst competes for all remaining seats, not just the last.
            let contests = rounds - u32::from(rounds > 1 && plan.seats > 1);
            let times = if contests == 1 { "once".to_owned() } else { format!("{contests} times") };
            format!("The last seat was contested {times}. A short race needs several rounds.")
        }
        // The payment proxy needs the repeats.
        _ if plan.proxy_url.is_none() && (has_failed(Name::Repeats) || has_failed(Name::LateRetry)) => {
            "To skip the test of repeated purchases, add --twice 0.".to_owned()
        }
        _ => return Vec::new(),
    };
    let limits = "No case covers crashes or refunds: docs/reference/race.md#what-no-case-covers";
    [text].into_iter().chain((outcome.verdict() == Verdict::Pass).then(|| limits.to_owned())).collect()
}

fn describes_round(remark: &Remark) -> bool {
    use Remark::{AllRejected, Burst, BuyersCameLate, Disagreement, MissingText, NoBurst, TicketCount};
    matches!(
        remark,
        NoBurst
            | Burst { .. }
            | TicketCount { .. }
            | BuyersCameLate
            | AllRejected
            | MissingText { .. }
            | Disagreement(_)
    )
}

fn remark(remark: &Remark) -> String {
    let text: &str = match remark {
        Remark::NoBurst => "No buyer reached the final burst.",
        Remark::Burst { buyers, quantity, spread, competitors, redirected } => {
            let who = if *quantity > 1 { &format!("carts of {quantity}") } else { "buyers" };
            let what = if *quantity > 1 { "free seats" } else { "a free seat" };
            let time =
                spread.map_or_default(|spread| format!(" within {:.1} ms", spread.as_secs_f64() * 1000.0));
            match redirected {
                0 => {
                    &format!("Final burst: {buyers} {who}{time}. {competitors} of them competed for {what}.")
                }
                _ => &format!(
                    "Final burst: {buyers} {who}. {redirected} of them were redirected to another URL."
                ),
            }
        }
        Remark::TicketCount { before, after, has_unpaid_order } => {
            let unpaid = when(*has_unpaid_order, " One order was not confirmed.");
            &format!("Ticket count: {before} before the run, and {after} after it.{unpaid}")
        }
        Remark::BuyersCameLate => "Warning: some buyers were too slow to join the final burst.",
        Remark::AllRejected => "Warning: the shop rejected every buyer in the final burst.",
        Remark::MissingText { flag } => &format!("No response contains the text of {flag}."),
        Remark::Disagreement(disagreement) => &doubts::disagreement(*disagreement),
        Remark::SoldTextMatchesShapes => {
            "Warning: --sold-text matched responses of different shapes, and no buyer got \"sold out\". If \
             one of the examples above is not a sale, choose a text that only sales contain."
        }
        Remark::Throttled { requests, statuses } => {
            let statuses = Vec::from_iter(statuses.iter().map(u16::to_string)).join(" or ");
            &format!(
                "Warning: {} got {statuses}. {RATE_LIMIT} If you have one, turn it off.",
                plural(requests, "request")
            )
        }
        Remark::ThrottledEarlier => &format!(
            "Warning: requests in an earlier round got 429 or 503. {RATE_LIMIT} If you have one, turn it off."
        ),
        Remark::SoldOutTooEarly { buyers } => &format!("{} {TOO_EARLY}", plural(buyers, "buyer")),
        Remark::SoldOutTooEarlyEarlier => &format!("In an earlier round, buyers {TOO_EARLY}"),
        Remark::ComparedSeats { field: Some(field) } => &format!("No two buyers got the same \"{field}\"."),
        Remark::ComparedSeats { field: None } => {
            "Seat numbers were not compared. If responses include one, add --seat-field."
        }
        Remark::CountedResponses => {
            "This run counted responses, which can mislead if the shop queues its orders.\n\
            To count the tickets, add --count URL or --count-command 'COMMAND'."
        }
        Remark::FewSeats => "With so few seats, a lost update can go undetected. Use more seats.",
        Remark::OversoldWithoutRace => {
            "First make sure that the reset leaves no more than --seats free seats: in the reset check, even \
             sequential purchases got too many tickets, or the same seat. If the reset is correct, the shop \
             oversells without a race, for example because it caches its stock."
        }
        Remark::ResetUnconfirmed => {
            "The reset check was inconclusive. Make sure that the reset leaves exactly --seats free seats."
        }
    };
    text.to_owned()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::cli::{Args, Command};
    use crate::race::cases;
    use crate::race::finding::{CaseResult, Proof};
    use crate::race::plan::{RoundKind, ScriptSteps};
    use crate::race::template::Template;

    #[test]
    fn a_pass_lists_each_skipped_case_in_at_most_four_lines() {
        let flags = [
            "--data={seat}",
            "--twice=0",
            "--queued",
            "--confirm=GET /",
            "--cancel=GET /",
            "--hold-seconds=1",
            "--max-per-buyer=1",
            "--count=localhost:1",
        ];
        // Each bit of the mask selects a flag, and the last one a script with `prepare`.
        for (mask, seats) in
            (0..2 << flags.len()).flat_map(|mask| [(mask, "--seats=1"), (mask, "--seats=30")])
        {
            let selected =
                flags.iter().enumerate().filter(|(bit, _)| mask >> bit & 1 == 1).map(|(_, flag)| *flag);
            let words =
                Vec::from_iter(["loadtest", "race", "localhost:1", seats].into_iter().chain(selected));
            let Command::Race(args) = testkit::parse_flags::<Args>(words.clone()).command else {
                panic!("{words:?}")
            };
            let mut steps = ScriptSteps::default();
            steps.prepare = mask >> flags.len() == 1;
            // Some flags need another one.
            let Ok(plan) = Plan::new(&args, Template::from_args(&args).unwrap(), steps, None) else {
                assert!(
                    words.iter().any(|it| it.starts_with("--hold") || it.starts_with("--max")),
                    "{words:?}"
                );
                continue;
            };
            let cases = cases::table_for(&plan, RoundKind::First, true).map(|row| {
                let finding = row.skip.map_or(Finding::Pass(Proof::SecondClick), Finding::Skipped);
                CaseResult { name: row.name, finding, time: Duration::ZERO }
            });
            let mut outcome = Outcome { cases: cases.to_vec(), ..Outcome::default() };
            outcome.sort();

            let text = untested(&plan, &outcome).unwrap();
            assert!(wrap(&text, 0).lines().count() <= 4, "{words:?}: {text}");
            let mut skipped = cases.iter().filter(|case| matches!(case.finding, Finding::Skipped(_)));
            assert!(skipped.all(|case| text.contains(short_name(case.name))), "{words:?}: {text}");
        }
    }
}
