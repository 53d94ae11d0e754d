//! `--rounds`: resets the shop and repeats the test, until a round does not pass.
//!
//! Each round is a reset followed by a run of the race script. First, a *reset check* buys the seats
//! sequentially. If it gets too many, the cause is not a race: either the reset left too many seats, or the
//! shop oversells anyway, for example because it caches its stock. A client cannot tell these apart, so the
//! output mentions both, and the shop cannot pass.

use kit_output::outln;
use tokio::process::Command;

use super::reset::Reset;
use super::{Outcome, ROUND_VAR, Verdict, reports, run_once};
use crate::cli::RaceArgs;

/// The round number that tells the script to run the reset check.
const RESET_CHECK_ROUND: u32 = 0;

const MAY_KEEP_TICKETS: &str = "\
Unknown: the reset check failed, so no round was run.
Your shop returns a buyer's existing ticket, so a ticket that survives the reset
would look like a new sale. Make the reset delete all tickets, or add --count.";

const OVERSOLD_ONLY_IN_CHECK: &str = "\
Unknown: the reset check failed, although no round found an oversell.
The reset may be adding to the free seats. It must set them to exactly --seats.";

const OVERSOLD_WITHOUT_RACE: &str = "\
First make sure that the reset leaves no more than --seats free seats: in the
reset check, even sequential purchases got too many tickets, or the same seat.
If the reset is correct, the shop oversells without a race, for example because
it caches its stock.";

const RESET_IS_UNCONFIRMED: &str = "\
The reset check was inconclusive. Make sure that the reset leaves exactly
--seats free seats.";

const THROTTLED_EARLIER: &str = "\
Warning: requests in an earlier round got 429 or 503. A rate limit can hide the
race, because it spaces out buyers who share an IP address. If you have one,
turn it off.";

const SOLD_OUT_TOO_EARLY: &str = "\
In an earlier round, buyers got \"sold out\" although a later purchase got a seat,
which happens with optimistic locking that does not retry, or when a hold is
released.";

/// Returns the outcome of the first round that does not pass, or of the last one.
pub(super) async fn run(args: &RaceArgs, command: &mut Command) -> anyhow::Result<Outcome> {
    let reset = Reset::from_args(args)?;
    if reset.is_none() {
        // The script then fails unless it has its own `reset()`.
        command.env("NEEDS_RESET", "1");
    }
    let mut run_round = async |round: u32| {
        if let Some(reset) = &reset {
            reset.run().await?;
        }
        run_once(args, command.env(ROUND_VAR, round.to_string())).await
    };

    // 1. Check the reset.
    let reset_check = run_round(RESET_CHECK_ROUND).await?;
    if reset_check.remembers_buyers {
        // The shop returns a buyer's existing ticket, so repeat with the same buyers. Tickets that survive
        // the reset then count on top of the new sales, and fail the check.
        let second_check = run_round(RESET_CHECK_ROUND).await?;
        if second_check.verdict != Verdict::Pass {
            return Ok(failed_reset_check(second_check, MAY_KEEP_TICKETS));
        }
    }
    if reset_check.verdict == Verdict::Pass {
        outln!("Reset check passed: sequential purchases got the expected number of seats.");
    }

    // 2. Run the rounds.
    let mut round = 1;
    let mut last_round = run_round(round).await?;
    let mut was_throttled = false;
    let mut sold_out_too_early = false;
    while last_round.verdict == Verdict::Pass && round < args.rounds {
        outln!("Round {round} of {}: no oversell.", args.rounds);
        was_throttled |= last_round.was_throttled;
        sold_out_too_early |= last_round.sold_out_too_early;
        round += 1;
        last_round = run_round(round).await?;
    }
    last_round.report = format!("Round {round} of {}:\n\n{}", args.rounds, last_round.report);

    // 3. Only the last round's report is printed, so add any warnings of earlier rounds that it lacks.
    if was_throttled && !last_round.was_throttled && last_round.verdict != Verdict::Fail {
        last_round = with_remark(last_round, THROTTLED_EARLIER);
    }
    if sold_out_too_early && !last_round.sold_out_too_early {
        last_round = with_remark(last_round, SOLD_OUT_TOO_EARLY);
    }

    // 4. Combine with the reset check. A passing round sold the right number of seats, so it makes up for an
    // inconclusive check.
    Ok(match (reset_check.verdict, last_round.verdict) {
        (Verdict::Fail, Verdict::Pass) => failed_reset_check(reset_check, OVERSOLD_ONLY_IN_CHECK),
        (Verdict::Fail, _) => with_remark(last_round, OVERSOLD_WITHOUT_RACE),
        (Verdict::Unknown, Verdict::Fail) => with_remark(last_round, RESET_IS_UNCONFIRMED),
        _ => last_round,
    })
}

/// Reports the reset check in place of a round, with the verdict "unknown".
fn failed_reset_check(reset_check: Outcome, reason: &str) -> Outcome {
    let report = format!("Reset check:\n\n{}\n{reason}\n", reset_check.report);
    let cases = reports::all_unknown(reset_check.cases, reason);
    Outcome { verdict: Verdict::Unknown, report, cases, ..reset_check }
}

/// Appends a paragraph to a round's report.
fn with_remark(round: Outcome, remark: &str) -> Outcome {
    Outcome { report: format!("{}\n{remark}\n", round.report), ..round }
}
