//! Puts findings into words, for a terminal of 80 columns and for the reports.

mod doubts;
mod table;

use buyers::Verdict;
use indexmap::IndexSet;
use ticketing_types::plural;

use self::doubts::{doubt, when};
use super::finding::{Cause, Fault, Finding, Name, Outcome, Proof, Reaction, Remark, Skip};
use super::plan::Plan;
use super::responses::seats::SharedSeat;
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
    let undecided = Vec::from_iter(names_of(Verdict::Unknown).map(|case| name(case.name)));
    // Beside a failure, only the passes of the two basic cases are worth a line.
    let is_worth_a_line = |name| match name {
        Name::Overselling | Name::Repeats => true,
        Name::Charges | Name::LostReplies => outcome.verdict() != Verdict::Fail,
        Name::LateRetry | Name::Carts => false,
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

fn untested(plan: &Plan, outcome: &Outcome) -> Option<String> {
    let skipped = Vec::from_iter(outcome.cases.iter().filter_map(|case| match case.finding {
        Finding::Skipped(why) if why != Skip::NeedsRepeats => {
            Some(format!("{} ({})", name(case.name), skip(plan, why)))
        }
        _ => None,
    }));
    (outcome.verdict() == Verdict::Pass && !skipped.is_empty())
        .then(|| format!("Not tested: {}.", skipped.join("; ")))
}

/// Says what to run next.
fn advice(plan: &Plan, outcome: &Outcome) -> Vec<String> {
    let has_failed = |name| outcome.finding(name).verdict() == Verdict::Fail;
    let text = match (outcome.verdict(), plan.rounds) {
        (Verdict::Pass, None) => "The last seat was contested once. A short race needs several runs.\n\
            To repeat the test, including a burst with several seats free, add --rounds 10 and --reset URL \
            or --reset-command 'COMMAND'."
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
    vec![text]
}

/// Returns the verdict line, and those that explain it.
pub(super) fn finding(plan: &Plan, finding: &Finding) -> Vec<String> {
    match finding {
        Finding::Fail(found) => vec![fault(plan, found), format!("How to fix it: {}", fix(plan, found))],
        Finding::Unknown(doubts) => doubts.iter().map(|it| format!("Unknown: {}", doubt(plan, it))).collect(),
        Finding::Pass(found) => vec![proof(plan, found)],
        Finding::Skipped(why) => vec![format!("Not tested ({}).", skip(plan, *why))],
    }
}

fn fault(plan: &Plan, fault: &Fault) -> String {
    match fault {
        Fault::Oversold { tickets, is_exact, shared_seat, .. } => {
            let bound = when(!is_exact, "at least ");
            format!("Oversold: your shop sold {bound}{}", total(plan, *tickets, shared_seat))
        }
        Fault::Overcharged { charges, purchases, cause: why } => {
            let (kept, why, wait) =
                (charges_for(*charges, *purchases), cause(why), plan.long_wait().as_secs());
            format!(
                "Overcharged: your shop kept {kept} that could have tickets.\n{why}\nIf refunds take more \
                 than {wait} seconds, raise --count-wait."
            )
        }
        Fault::SecondTicket { shows_one_id } => {
            let hint = "\nIts responses show only one. If you counted payments, use --charges.";
            format!("Not idempotent: a repeated purchase gets a second ticket.{}", when(*shows_one_id, hint))
        }
        Fault::TicketDenied => "Ticket denied: a buyer with a ticket retried after the last sale, and \
            got \"sold out\". Look up the idempotency key before you reject a purchase."
            .to_owned(),
    }
}

/// Returns the section of the manual that repairs a fault.
fn fix(plan: &Plan, fault: &Fault) -> &'static str {
    match fault {
        Fault::Oversold { by_carts: true, .. } => "docs/sql-shop.md#2-reserve-the-seats",
        Fault::Overcharged { cause: Cause::LostReply { .. }, .. } => "docs/sql-shop.md#3-pay",
        Fault::Overcharged { .. } => "docs/sql-shop.md#buy-and-retry",
        // The short recipe has neither carts nor payments.
        Fault::SecondTicket { .. } | Fault::TicketDenied if plan.has_carts || plan.charges.is_some() => {
            "docs/sql-shop.md#1-save-the-purchase"
        }
        _ => "docs/strategies.md#you-may-need-no-lock",
    }
}

fn cause(cause: &Cause) -> String {
    match cause {
        Cause::Unexplained => {
            "Buyers were charged twice, or charged without a ticket. The count must omit refunded payments, \
             and have one per purchase, not per seat."
                .to_owned()
        }
        Cause::Repeat => {
            "That was right after the repeated purchases. The total at the end was correct, so a later buyer \
             may not have been charged."
                .to_owned()
        }
        Cause::LostReply { call, reaction } => {
            let reaction = match reaction {
                Reaction::GaveUp => {
                    "gave up: it took a lost reply for a failed payment, but the card was charged"
                }
                Reaction::AnotherKey => "retried with another Idempotency-Key header",
                Reaction::NoKey => {
                    "retried without an Idempotency-Key header. If its key is in the body, check that your \
                     stub honours it"
                }
                Reaction::AnotherCall => "then paid with another call",
            };
            format!("The reply to {call} was lost, and the shop {reaction}.")
        }
    }
}

fn proof(plan: &Plan, proof: &Proof) -> String {
    match proof {
        Proof::NoOversell { tickets, is_exact } => {
            format!(
                "No oversell: your shop sold {}{}",
                if *is_exact { "" } else { "at most " },
                total(plan, *tickets, &None)
            )
        }
        Proof::LostReplies { calls, has_persisted, has_not_retried, is_from_round_1 } => {
            let mut text = match is_from_round_1 {
                true => {
                    format!("Lost payment replies caused no extra charge in round 1 ({}).", calls.join(", "))
                }
                false => format!("A lost payment reply causes no extra charge ({}).", calls.join(", ")),
            };
            let limits = [
                (
                    *has_persisted,
                    "\nThe shop retried until it got a reply, so a call that keeps failing was not tested.",
                ),
                (
                    *has_not_retried,
                    "\nThe shop confirmed a ticket without a reply to the lost call, so a later retry was \
                     not tested. To wait longer for one, raise --count-wait.",
                ),
                (!has_not_retried, "\nA further retry after the run was not tested."),
                (
                    plan.replays_keys,
                    "\n--replay-keys was on, so this holds only for a gateway that honours idempotency keys.",
                ),
            ];
            text.extend(limits.iter().filter(|(applies, _)| *applies).map(|(_, limit)| *limit));
            text
        }
        Proof::ChargedOnce { charges } => {
            format!("No extra charge: your shop kept {}.", charges_for(*charges, *charges))
        }
        Proof::NoSecondTicket { may_charge_twice: true } => {
            "A repeated purchase gets no second ticket.".to_owned()
        }
        Proof::NoSecondTicket { may_charge_twice: false } => "A repeated purchase counts once.".to_owned(),
        Proof::TicketAfterSellOut => "A retry after the sell-out gets its ticket.".to_owned(),
    }
}

fn skip(plan: &Plan, skip: Skip) -> &'static str {
    match skip {
        Skip::NoProxy => "--payment-proxy",
        Skip::NoChargeCount => "--charges",
        Skip::NoRepeats if plan.seats == 1 => "2 seats or more",
        Skip::NoRepeats => "--twice",
        Skip::NeedsRepeats => "needs repeats",
        Skip::HasPrepare => "the script has prepare()",
        Skip::NoRepeatedTicket => "no repeat showed its ticket",
        Skip::NoCarts if plan.has_named_seats => "{quantity} in place of {seat}",
        Skip::NoCarts => "{quantity}",
        Skip::CartRejected => "the shop rejected one",
        Skip::NoCartSold => "none was sold",
        Skip::OtherRound => "not in this round",
    }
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
        Remark::TicketCount { before, after } => {
            &format!("Ticket count: {before} before the run, and {after} after it.")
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

fn total(plan: &Plan, tickets: i64, shared: &Option<SharedSeat>) -> String {
    let shared =
        shared.as_ref().map_or_default(|it| format!(" Seat {} was sold {} times.", it.seat, it.buyers));
    format!("{} for {}.{shared}", plural(tickets, "ticket"), plural(plan.seats, "seat"))
}

fn charges_for(charges: i64, purchases: i64) -> String {
    format!("{} for {}", plural(charges, "charge"), plural(purchases, "purchase"))
}
