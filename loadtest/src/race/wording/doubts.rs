//! Words each [`Doubt`]: first what was seen, then whether the shop may be at fault, and then what to change.

use regex::regex;
use ticketing_types::plural;

use super::RATE_LIMIT;
use crate::race::cases::CALLS_MAX;
use crate::race::finding::{Disagreement, Doubt, Redirected};
use crate::race::plan::{Plan, SeatFields};
use crate::race::responses::seats::SharedSeat;
use crate::race::responses::{Move, Reason, one_line};

const SEVERAL_SEATS: &str = "If a purchase is for several seats, replace their number with {quantity}.";
const REPLAY: &str =
    "Add --replay-keys, or make the stub replay a key's first reply, as a payment gateway does.";

pub(super) fn doubt(plan: &Plan, doubt: &Doubt) -> String {
    let wait = plan.long_wait().as_secs();
    let tell_apart = match plan.sold_text.is_empty() {
        true => "Identify sales with --sold-text TEXT, or rejections with --refused-text TEXT.",
        false => {
            "Compare --sold-text with the examples above, or identify rejections with --refused-text TEXT."
        }
    };
    let use_proxy = format!(
        "Set the shop's payment URL to {}, in every instance.",
        plan.proxy_url.as_deref().unwrap_or_default()
    );

    let text: &str = match doubt {
        Doubt::StepFailed(error) => &format!("A step failed: {error}"),
        Doubt::TimedOut => "A purchase timed out, but the shop may still issue its ticket.",
        Doubt::StoppedResponding(text) => {
            &format!("The shop stopped responding. The last purchase got: {text}")
        }
        Doubt::Redirected(what, to) => &redirected(plan, *what, to),
        Doubt::OwnSeats => {
            "Each buyer requested a different seat, so none competed. Use {seat} for the seat number."
        }
        Doubt::SeveralTickets { rise } => &format!(
            "One purchase raised the ticket count by {rise}. The shop may be issuing too many tickets. \
             {SEVERAL_SEATS}"
        ),
        Doubt::CartCountedAs { rise } => &format!(
            "A cart of 2 seats raised the ticket count by {rise}. Check that the shop reads the quantity, \
             and that you count seats, as with sum(quantity), and not orders."
        ),
        Doubt::NoResponse => "The shop did not respond. Check the URL, and that every instance is running.",
        Doubt::TooLarge { limit } => &format!("A response exceeded the limit of {limit}. Check the URL."),
        Doubt::NoSuccess { buyer, status, text, reason, lost_buyers } => {
            let login = when(
                *reason == Some(Reason::Login),
                "The shop requires a login. If that page confirms a sale, add --sold-text TEXT.\n",
            );
            let endpoint = when(
                matches!(status, 404 | 405),
                "Use the purchase request's URL from your browser's network tab, not the page's.\n",
            );
            let check = format!(
                "{} the URL, -d and -H. For a login or a cart, see `loadtest race --init`.",
                check_stock(plan)
            );
            &format!(
                "No purchase succeeded. Buyer {buyer} received:\n{text}\n{login}{endpoint}{}",
                lost_buyers.map_or(check, unknown_outcomes)
            )
        }

        Doubt::UnknownOutcomes { buyers } => &unknown_outcomes(*buyers),
        Doubt::Unclassified => &format!("Some responses could not be classified. {tell_apart}"),
        Doubt::DecidesLater => "The shop may decide later who gets a ticket.",
        Doubt::NeverSoldOut => &format!("The shop never seemed to sell out. {tell_apart}"),
        Doubt::TooFewSales { tickets, declined } => {
            // The last sale may have the text of a refusal, too.
            let may_be_misread = !plan.refused_text.is_empty() && plan.sold_text.is_empty();
            let advice = if may_be_misread { tell_apart } else { &check_seats(plan) };
            let (tickets, seats) = (plural(tickets, "ticket"), plural(plan.seats, "seat"));
            &format!("The responses show only {tickets} for {seats}. {} {advice}", may_lose_seats(*declined))
        }
        Doubt::CartTooLarge { seats_wanted } => &format!(
            "The shop accepted a cart that was larger than the stock: its sales asked for {seats_wanted} of \
             {} seats. Unless it fills carts in part, that is an oversell.",
            plan.seats
        ),
        Doubt::NoId => {
            "No id shows whether a repeated purchase took a seat. Reset the stock, and add --twice 0."
        }
        Doubt::CountFell => "The count went down. It must be the number of tickets, not of free seats.",
        Doubt::CountTooLow { rise, misses_sales, may_be_queued, declined } => {
            let advice = match misses_sales {
                true => {
                    "The shop may be losing tickets that it has confirmed. Check that the count includes \
                     these tickets."
                }
                false => &format!("{} {}", may_lose_seats(*declined), check_seats(plan)),
            };
            &format!(
                "The count rose by only {rise}. {advice}{}",
                when(*may_be_queued, " For a slow queue, add --count-wait 10.")
            )
        }
        Doubt::CountTooHigh(found) if found.tickets > plan.seats => &format!(
            "{} Unless the count includes a waiting list, that is an oversell.",
            disagreement(*found)
        ),
        Doubt::CountTooHigh(found) => {
            &format!("{} The shop may be issuing too many tickets. {SEVERAL_SEATS}", disagreement(*found))
        }
        Doubt::CountDiffers { disagreement: found, was_late, unclear } => {
            let advice = match unclear {
                _ if *was_late => {
                    "Tickets appeared after the responses. If your shop queues its orders, add --queued."
                }
                Some(unclear) => &self::doubt(plan, unclear),
                None => "See docs/your-service.md#count-the-tickets.",
            };
            &format!("{} {advice}", disagreement(*found))
        }
        Doubt::HeldSeats { purchases } => &format!(
            "After a lost payment reply, {} got no ticket, and no other buyer got the seat. If the shop \
             reconciles such payments later, {}raise --count-wait.",
            plural(purchases, "purchase"),
            when(plan.tickets.is_none(), "count the tickets, and ")
        ),
        Doubt::OversoldInexactly => "The exact number of purchases with tickets is not known.",

        Doubt::RateLimited { buyers } => &format!(
            "{} in the final burst got 429. {RATE_LIMIT} Turn it off for this test.",
            plural(buyers, "buyer")
        ),
        Doubt::UserLimit => {
            "All buyers sent the same request, so a per-user limit can hide the race. Use {buyer} to make \
             them different users, or use more seats than one user may buy."
        }
        Doubt::NotRepeated => "The shop rejected the first buyers, so no purchase could be repeated.",
        Doubt::RepeatTookLastSeat => "Overselling was not tested: a repeated purchase took the last seat.",
        Doubt::WrongFreeSeats { found, planned, may_be_misread } => &format!(
            "The final burst found {found} free seats instead of {planned}.{}",
            when(*may_be_misread, &format!(" {tell_apart}"))
        ),
        Doubt::CartsRejected => {
            "The shop rejected carts although their seats were free, so none met the last seat."
        }
        Doubt::NoCompetition { text, reason } => {
            let looks = match reason {
                Some(Reason::Login) => "That looks like a login. ",
                Some(Reason::RateLimit) => "That looks like a rate limit. ",
                _ => "",
            };
            &format!(
                "Too few buyers got a ticket or \"sold out\". Others got:\n{text}\n{looks}If this response \
                 means \"sold out\", identify it with --refused-text TEXT."
            )
        }
        Doubt::NoOverlap => {
            "The purchases did not overlap. If an earlier step reserves the seat, give it the tag `together`."
        }
        Doubt::LateFirstSale => {
            "The first sale came after the final burst. Does the reset return too early? If not, use more \
             seats."
        }

        Doubt::SameSeat(shared) => &same_seat(plan, shared),
        Doubt::NoHolders => {
            "The responses do not show which buyers have a ticket, so --seat-field cannot work."
        }
        Doubt::SeatFieldMissing(fields) => &format!(
            "--seat-field {fields} does not match exactly one JSON value in each sale. Check that each field \
             exists, and give its full path, such as ticket.seat."
        ),

        Doubt::ChargesNotCounted(error) => &format!("The charges could not be counted: {error}"),
        Doubt::ChargesDiffer { charges, least, most, is_too_low } => {
            let purchases = if least == most {
                &plural(most, "purchase")
            } else {
                &format!("{least} to {most} purchases")
            };
            let advice = match is_too_low {
                true => &format!(
                    "The shop may be issuing tickets without a charge. Check that the count includes their \
                     payments. If those take more than {wait} seconds, raise --count-wait."
                ),
                false if plan.hold.is_some() => {
                    "One order was never confirmed. For an exact number, omit --hold-seconds."
                }
                false => "For an exact number, count the tickets, and buy one seat per purchase.",
            };
            &format!("The charge count rose by {charges}, for {purchases} with tickets. {advice}")
        }
        Doubt::NoCall => {
            &format!("No payment reply was lost, because no call reached the proxy. {use_proxy}")
        }
        Doubt::RepeatsFailed => "No payment reply was lost, because each retry would get another ticket.",
        Doubt::CallFailed { call, status } => &format!("The shop's payment call {call} got status {status}."),
        Doubt::FirstNotCharged => &format!(
            "The charge count did not rise within {wait} seconds of the first purchase, so a later payment \
             call may be untested. Check the count, or raise --count-wait."
        ),
        Doubt::TooManyCalls { calls } => {
            &format!("A purchase made {calls} payment calls, but only {CALLS_MAX} can be tested.")
        }
        Doubt::NotLost { call, has_other_calls } => {
            let advice =
                if *has_other_calls { "Does each purchase make the same calls?" } else { &use_proxy };
            &format!("The reply to {call} could not be lost. {advice}")
        }
        Doubt::NoLostCallCharged => {
            "No call that lost its reply raised the charge count. If a redirect or a link leads the shop \
             around the proxy, make the stub use the proxy's URL in it. If the stub counts a charge late, \
             raise --count-wait."
        }
        Doubt::NoReaction(call) => &format!(
            "The reply to {call} was lost, and the shop made no further call within {wait} seconds. A later \
             retry could charge again. To wait for it, raise --count-wait."
        ),
        Doubt::StubIgnoresKeys(call) => &format!(
            "The stub ignores idempotency keys: the shop repeated {call} with the same key, and the stub \
             charged again. {REPLAY}"
        ),
        Doubt::StubRejectsRepeat { call, status } => &format!(
            "The stub ignores idempotency keys: the shop repeated {call} with the same key and body, and the \
             stub rejected that with {status}. {REPLAY}"
        ),
        Doubt::Backlog => {
            "After a lost reply, the charge count rose too far. The shop may have charged twice, or an \
             earlier purchase's charge came late. To tell these apart, raise --count-wait."
        }
        Doubt::OverchargedElsewhere => {
            "No extra charge followed a lost reply at once, but a late retry may have caused one."
        }

        Doubt::Rejected { request, text } => &format!(
            "The shop did not accept an order's first {request}:\n{text}\nCheck that request. If it needs a \
             payment or a signature, use a script."
        ),
        Doubt::NoTicket { request, text } => &format!(
            "The ticket count did not rise after {request}, which got:\n{text}\nThe shop may be losing \
             tickets. Check the request and the count."
        ),
        Doubt::SecondOrder => {
            "The response to a repeated purchase looks like a second order, but confirming it added no \
             ticket. Check whether that order exists and holds a seat."
        }
        Doubt::LateRelease => {
            "A released seat did not come back in time, and may explain a later ticket. If the shop releases \
             seats in the background, raise --count-wait."
        }
        Doubt::HoldTooShort => {
            "A buyer got a seat after the final burst, whose holds may have expired by then. That may be an \
             oversell. Make the shop's holds longer, and raise --hold-seconds."
        }
        Doubt::NotSoldOutAgain(text) => {
            &format!("After a seat was released, a buyer got neither a ticket nor \"sold out\":\n{text}")
        }
        Doubt::OutOfBuyers => "The buyer numbers ran out before the shop was sold out again. Use more seats.",

        Doubt::MayKeepTickets => {
            "the reset check failed, so no round was run.\nYour shop returns a buyer's existing ticket, so a \
             ticket that survives the reset would look like a new sale. Make the reset delete all tickets, \
             or add --count."
        }
        Doubt::OversoldOnlyInCheck => {
            "the reset check failed, although no round found an oversell.\nThe reset may be adding to the \
             free seats. It must set them to exactly --seats."
        }
    };
    text.to_owned()
}

pub(super) fn disagreement(found: Disagreement) -> String {
    let Disagreement { tickets, sales, seats_wanted, unclear_buyers } = found;
    let mut text = format!(
        "The ticket count and the responses disagree: {}, but {}",
        plural(tickets, "ticket"),
        plural(sales, "sale")
    );
    text += when(seats_wanted > sales, &format!(" that asked for {seats_wanted} seats"));
    text + when(unclear_buyers > 0, &format!(" and {unclear_buyers} unclear")) + "."
}

pub(super) fn when(applies: bool, text: &str) -> &str {
    if applies { text } else { "" }
}

fn unknown_outcomes(buyers: i64) -> String {
    format!("{} had an unknown outcome, and may have created a ticket.", plural(buyers, "purchase"))
}

fn may_lose_seats(declined: i64) -> String {
    match declined {
        0 => "The shop may be losing seats.".to_owned(),
        _ => format!(
            "{} got 402, so the shop may be keeping the seats of declined cards.",
            plural(declined, "buyer")
        ),
    }
}

fn check_stock(plan: &Plan) -> &'static str {
    match plan.rounds {
        Some(_) => "Check that the reset restores the seats and clears all caches. Also check",
        None => "Reset the stock, and check",
    }
}

fn check_seats(plan: &Plan) -> String {
    let one_user =
        when(!plan.template.has("{buyer}"), " If each user may buy only once, use {buyer} in the request.");
    format!("{} --seats.{one_user}", check_stock(plan))
}

fn redirected(plan: &Plan, what: Redirected, Move { status, url }: &Move) -> String {
    let what =
        if what == Redirected::Purchases { "the purchases" } else { "the steps with the tag `together`" };
    let effect = match status {
        301 => "which repeats each as a GET, without its body",
        _ => "so they were sent again, and no longer together",
    };
    let own = when(
        plan.template.urls.iter().any(|url| url.contains(['?', '{'])),
        ", with your query and placeholders",
    );
    format!(
        "The shop redirected {what} with {status}, {effect}. That is no evidence for a pass. Reset the \
         stock, and use the URL that it redirects to{own}:\n{url}\n\
         If that is the page after a finished purchase, redirect with 303 instead."
    )
}

fn same_seat(plan: &Plan, SharedSeat { field, seat, buyers }: &SharedSeat) -> String {
    let found = format!(
        "{buyers} buyers got the same seat: \"{}\" is {seat} in their responses.",
        one_line(field, 60)
    );
    if matches!(plan.seat_fields, SeatFields::Named(_)) {
        return format!("{found} If these are sales, identify them with --sold-text TEXT.");
    }
    // The name comes from the shop, and the user may paste it into a shell.
    let name = regex!("[^0-9A-Za-z_.,]+").replace_all(field, "_");
    format!(
        "{found}\nIf that alone identifies a seat, add --seat-field {name}\n\
         If it also needs a field such as row, add --seat-field row,{name}\n\
         If your seats are unnumbered, add --seat-field none"
    )
}
