//! Words each finding.

use ticketing_types::plural;

use super::doubts::{doubt, when};
use crate::race::finding::{Cause, Fault, Finding, Proof, Reaction, Release, Sent, Skip};
use crate::race::plan::Plan;
use crate::race::responses::seats::SharedSeat;

const HAS_PERSISTED: &str =
    "\nThe shop retried until it got a reply, so a call that keeps failing was not tested.";

/// Returns the verdict line, and those that explain it.
pub(in crate::race) fn finding(plan: &Plan, finding: &Finding) -> Vec<String> {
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
        Fault::SecondTicket { shows_one_id, was_in_flight } => {
            let hint =
                when(*shows_one_id, "\nIts responses show only one. If you counted payments, use --charges.");
            let time = when(*was_in_flight, "\nIt came while the first request was still in progress.");
            format!("Not idempotent: a repeated purchase gets a second ticket.{time}{hint}")
        }
        Fault::FulfilledTwice { tickets, requests } => format!(
            "Fulfilled twice: Repeating the confirmation of 1 seat ({}) issued {tickets} tickets.",
            requests.join(", ")
        ),
        Fault::ReleasedTwice { by, had, freed, is_exact } => {
            let what = match by {
                Release::Cancellation => format!("Cancelling {}", plural(had, "ticket")),
                Release::Expiry => format!("An expired hold of {}", plural(had, "seat")),
            };
            format!("Released twice: {what} freed {}{freed} seats.", when(!is_exact, "at least "))
        }
        Fault::LateTicket { tickets } => format!(
            "Ticket without a seat: Confirming released orders added {}, although their seats had been sold \
             to other buyers.",
            plural(tickets, "ticket")
        ),
        Fault::OverTheLimit { purchases, tickets } => {
            format!("Over the limit: {}", tabs(plan, *purchases, *tickets))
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
        Fault::Overcharged { cause: Cause::Confirmation, .. } => "docs/sql-checkout.md#hold-the-seats",
        Fault::Overcharged { .. } => "docs/sql-shop.md#buy-and-retry",
        Fault::FulfilledTwice { .. } => "docs/sql-checkout.md#fulfil-the-order-once",
        Fault::ReleasedTwice { by: Release::Cancellation, .. } => "docs/sql-shop.md#cancel",
        Fault::ReleasedTwice { by: Release::Expiry, .. } => "docs/sql-checkout.md#let-holds-expire",
        Fault::LateTicket { .. } => "docs/sql-checkout.md#refund-a-late-payment",
        Fault::OverTheLimit { .. } => "docs/sql-checkout.md#limit-each-buyer",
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
        Cause::SecondClick => {
            "A copy of a purchase came while the first was still in progress, and both were charged."
                .to_owned()
        }
        Cause::Confirmation => {
            "One order was confirmed several times, and charged more than once.".to_owned()
        }
        Cause::LostReply { call, reaction, is_timeout } => {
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
            format!(
                "The reply to {call} {}, and the shop {reaction}.",
                if *is_timeout { "timed out" } else { "was lost" }
            )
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
                (*has_persisted, HAS_PERSISTED),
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
        Proof::NoSecondTicket { may_charge_twice } => {
            let result = if *may_charge_twice { "gets no second ticket" } else { "counts once" };
            format!("A repeated purchase {result}. The request was {}.", plan.template.name())
        }
        Proof::SecondClick => "A copy that comes while its purchase is in progress adds nothing.".to_owned(),
        Proof::PaymentTimeout { call, has_persisted } => {
            format!("A timeout causes no extra charge ({call}).{}", when(*has_persisted, HAS_PERSISTED))
        }
        Proof::ConfirmedOnce { requests, was_counted_earlier } => {
            let limit = when(
                *was_counted_earlier,
                "\nThe count had that ticket before its confirmation, so it may not show a second \
                 fulfilment.",
            );
            format!("A repeated confirmation issues one ticket ({}).{limit}", list(requests))
        }
        Proof::CancelledOnce { requests, freed: 0 } => format!(
            "A repeated cancellation frees no seat for sale within {} seconds ({}), so a second release \
             could not show.",
            plan.long_wait().as_secs(),
            list(requests)
        ),
        Proof::CancelledOnce { requests, .. } => {
            format!("A repeated cancellation frees its seat once ({}).", list(requests))
        }
        Proof::ExpiredOnce { freed } => format!(
            "An expired hold frees its {} once. A short race between two expiry jobs may not show in one \
             hold.",
            if *freed == 1 { "seat" } else { "seats" }
        ),
        Proof::NoLateTicket { requests, was_paid_before: false } => {
            format!("A late payment gets no ticket ({}). Its refund was not checked.", list(requests))
        }
        Proof::NoLateTicket { was_paid_before: true, .. } => {
            "A cancelled order that is confirmed again gets no ticket. A first payment after the release was \
             not tested."
                .to_owned()
        }
        Proof::WithinLimit { purchases, tickets } => tabs(plan, *purchases, *tickets),
        Proof::TicketAfterSellOut => "A retry after the sell-out gets its ticket.".to_owned(),
    }
}

fn list(requests: &[Sent]) -> String {
    let describe = |Sent { request, only_status }: &Sent| {
        only_status.map_or(request.clone(), |status| format!("{request}, which got only {status}"))
    };
    Vec::from_iter(requests.iter().map(describe)).join("; ")
}

pub(super) fn skip(plan: &Plan, skip: Skip) -> &'static str {
    match skip {
        Skip::Flag(flag) => flag,
        Skip::MoreSeats => "more seats",
        Skip::NamedSeats => "without {seat}",
        Skip::AfterFailure => "another case has failed",
        Skip::AfterExtraCharge => "an earlier buyer had an extra charge",
        Skip::NoChargingCall => "no call of the shop charged",
        Skip::NoTimeout => "a payment timeout under 5 × --count-wait",
        Skip::NeverSoldOut => "no queue",
        Skip::CountHasHolds => "a count of confirmed tickets",
        Skip::NothingExpired => "no seat came back",
        Skip::NothingResold => "no seat was sold again",
        Skip::CannotPayLate => "confirm() failed for a released order",
        Skip::NoRepeats if plan.seats == 1 => "more seats",
        Skip::NoRepeats => "--twice",
        Skip::HasPrepare => "prepare",
        Skip::NoRepeatedTicket => "no repeat showed its ticket",
        Skip::NoCarts if plan.has_named_seats => "without {seat}",
        Skip::NoCarts => "{quantity}",
        Skip::CartRejected => "the shop rejected one",
        Skip::NoCartSold => "none was sold",
        Skip::OtherRound => "not in this round",
    }
}

pub(super) fn total(plan: &Plan, tickets: i64, shared: &Option<SharedSeat>) -> String {
    let shared =
        shared.as_ref().map_or_default(|it| format!(" Seat {} was sold {} times.", it.seat, it.buyers));
    format!("{} for {}.{shared}", plural(tickets, "ticket"), plural(plan.seats, "seat"))
}

fn tabs(plan: &Plan, purchases: i64, tickets: i64) -> String {
    let (tickets, limit) = (plural(tickets, "ticket"), plan.max_per_buyer.unwrap_or_default());
    format!("One buyer's {purchases} simultaneous purchases got {tickets}, for a limit of {limit}.")
}

fn charges_for(charges: i64, purchases: i64) -> String {
    format!("{} for {}", plural(charges, "charge"), plural(purchases, "purchase"))
}
