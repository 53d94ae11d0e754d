//! The second half of lab 3: the cost of network latency between the lock cluster's members.
//!
//! A fault delays only the messages between the members. The same sale runs at two latencies, with and
//! without locks. The purchase without locks is the control, and is not printed: if it also slows down, the
//! machine is busy, and the lab gives no answer.

use std::ops::Range;
use std::time::Duration;

use buyers::{Plan, Shop};
use ticketing_types::Strategy;

use crate::guess::Effect;
use crate::harness::{ATTEMPTS_MAX, Harness, sale};
use crate::terminal::format_duration;
use crate::words::{Text, UNKNOWN, words};
use crate::{RightGuess, missed, second_half};

const LAB_NUMBER: usize = 3;
/// The round trips between the members: in one building, and on two continents.
const NEAR: Duration = Duration::from_millis(2);
const FAR: Duration = Duration::from_millis(80);
/// The strategy with three locks, and the control with none.
const STRATEGIES: [Strategy; 2] = [Strategy::Raft, Strategy::Atomic];
/// Indexes into [`STRATEGIES`].
const WITH_LOCKS: usize = 0;
const CONTROL: usize = 1;
/// The control counts as unchanged if it differs by less than this many round trips.
const CONTROL_TOLERANCE: f64 = 0.5;
/// The buyers of a sale, who come one by one. There is a seat for each.
const BUYERS: u32 = 5;
/// The minimum number of passes. The first opens connections, which would make nearby members look slow.
const PASSES_MIN: u32 = 3;
/// Three locks should add three round trips. A result in this range ends the measurement early.
const CLEARLY_THREE: Range<f64> = 2.8..3.3;
/// The range that the final result must be in. It extends halfway to the quiz options 1 and 6.
const ABOUT_THREE: Range<f64> = 2.0..4.5;
/// The right option of the quiz: "one round trip for each lock".
const GUESS_ONE_TRIP_PER_LOCK: usize = 3;

words! {
    TITLE: "Second half: what does distance cost?", "Segunda parte: ¿cuánto cuesta la distancia?";
    MEMBERS_IN: "members in", "miembros en";
    ROUND_TRIP: "round trip", "ida y vuelta";
    PURCHASE: "fastest purchase", "compra más rápida";
    BUILDING: "one building", "un edificio";
    CONTINENTS: "two continents", "dos continentes";
    DIFFERENCE: "difference", "diferencia";
    LEFT_OUT:
        "Left out: the second half, because this shop cannot delay the messages inside its lock cluster. Run \
         the lab without --target to see it.",
        "Se omitió la segunda parte, porque esta tienda no puede retrasar los mensajes dentro de su clúster. \
         Para verla, ejecuta el laboratorio sin --target.";
}

/// The fastest purchases: a row for [`NEAR`] and [`FAR`], and a column for each of [`STRATEGIES`].
/// A time is `None` if, in every pass, some buyer got no ticket.
type Times = [[Option<Duration>; 2]; 2];

/// Asks the second question, measures, and reveals the answer.
pub(crate) async fn distant_members(harness: &Harness) -> anyhow::Result<Effect> {
    if !can_delay(&harness.shop).await? {
        harness.conclude(&harness.text(LEFT_OUT)).await?;
        return Ok(Effect::Seen);
    }

    let quiz = second_half::ask(harness, LAB_NUMBER, TITLE).await?;
    let times = measure(harness).await?;
    let right = right_guess(&times, ABOUT_THREE);
    quiz.reveal_with_table(&rows(harness, &times), right).await
}

/// Whether the shop has the fault point for member latency. It lists only the fault points of the
/// instances that respond.
async fn can_delay(shop: &Shop) -> anyhow::Result<bool> {
    let faults = shop.faults().await?;
    let mut points = faults["points"].as_array().into_iter().flatten();
    Ok(points.any(|point| point["point"] == Shop::ROUND_TRIP))
}

/// Runs each strategy at each latency in several passes, and keeps the fastest times.
async fn measure(harness: &Harness) -> anyhow::Result<Times> {
    // Register as the fault's owner, so that the shop removes the delay if the lab is killed.
    let owner = harness.shop.fault_owner().await.ok();
    let mut times = Times::default();

    for pass in 1..=ATTEMPTS_MAX {
        for (round_trip, row) in [NEAR, FAR].into_iter().zip(&mut times) {
            harness.delay_members(round_trip, owner.as_ref()).await?;
            for (strategy, best) in STRATEGIES.into_iter().zip(row) {
                // Background load only adds time, so the minimum is the least noisy measurement.
                let fastest = fastest_purchase(harness, strategy).await?;
                *best = [*best, fastest].into_iter().flatten().min();
            }
        }
        if pass >= PASSES_MIN && right_guess(&times, CLEARLY_THREE).is_ok() {
            break;
        }
    }

    harness.end_delay().await?;
    Ok(times)
}

/// Runs one sale. Returns its lowest latency, or `None` if a buyer got no ticket.
async fn fastest_purchase(harness: &Harness, strategy: Strategy) -> anyhow::Result<Option<Duration>> {
    // All three services take a lock, or none does, whatever the shop's default is.
    let charge_strategy = Some(strategy.default_charge_strategy());
    let plan = harness.create_event(Plan { charge_strategy, ..sale("speed", strategy, BUYERS) }).await?;

    let mut times = Vec::new();
    for buyer in 0..BUYERS {
        let (response, latency) = harness.buy(&plan.burst_order(buyer)).await;
        if !response.is_completed() {
            return Ok(None);
        }
        // Truncate to milliseconds, so that the printed difference matches the printed times.
        times.push(Duration::from_millis(latency.as_millis().try_into()?));
    }

    // Payments are captured after the response. The audit waits for that, so that sales do not overlap.
    harness.audit_at_rest(&plan).await?;
    Ok(times.into_iter().min())
}

/// Checks that latency added the `expected` number of round trips with locks, and none to the control.
fn right_guess([near, far]: &Times, expected: Range<f64>) -> RightGuess {
    let added_round_trips = |column: usize| {
        let added = far[column]?.as_secs_f64() - near[column]?.as_secs_f64();
        Some(added / (FAR.as_secs_f64() - NEAR.as_secs_f64()))
    };
    let with_locks = added_round_trips(WITH_LOCKS).ok_or(missed::NO_TICKET)?;
    let control = added_round_trips(CONTROL).ok_or(missed::NO_TICKET)?;

    missed::ensure(control.abs() < CONTROL_TOLERANCE, missed::CONTROL_CHANGED)?;
    missed::ensure(expected.contains(&with_locks), missed::UNEXPECTED_DIFFERENCE)?;
    Ok(GUESS_ONE_TRIP_PER_LOCK)
}

/// Builds the result table, which leaves out the control.
fn rows(harness: &Harness, times: &Times) -> Vec<Vec<String>> {
    let row = |name, round_trip: Duration, purchase: Option<Duration>| {
        let purchase = purchase.map_or(harness.text(UNKNOWN), format_duration);
        vec![harness.text(name), format!("{} ms", round_trip.as_millis()), purchase]
    };
    let [[near, _], [far, _]] = *times;
    let difference = far.zip(near).and_then(|(far, near)| far.checked_sub(near));
    vec![
        vec![harness.text(MEMBERS_IN), harness.text(ROUND_TRIP), harness.text(PURCHASE)],
        row(BUILDING, NEAR, near),
        row(CONTINENTS, FAR, far),
        row(DIFFERENCE, FAR.saturating_sub(NEAR), difference),
    ]
}

#[cfg(test)]
mod tests {
    use exercises::Lang;

    use super::*;
    use crate::page::Page;

    /// Builds the times from the milliseconds at [`FAR`], with locks and without. At [`NEAR`], they are 56
    /// and 30.
    fn times(far: [u64; 2]) -> Times {
        [[56, 30], far].map(|row| row.map(|ms| Some(Duration::from_millis(ms))))
    }

    #[test]
    fn the_answer_needs_three_more_round_trips_and_an_unchanged_control() {
        // Each round trip adds 78 ms, so three make about 56 + 234 ms.
        assert_eq!(right_guess(&times([285, 33]), ABOUT_THREE), Ok(GUESS_ONE_TRIP_PER_LOCK));
        assert_eq!(right_guess(&times([285, 260]), ABOUT_THREE), Err(missed::CONTROL_CHANGED));

        // Zero, one and six added round trips.
        for far in [[56, 30], [134, 30], [524, 30]] {
            assert_eq!(right_guess(&times(far), ABOUT_THREE), Err(missed::UNEXPECTED_DIFFERENCE), "{far:?}");
        }
    }

    #[test]
    fn there_is_no_answer_if_a_buyer_got_no_ticket() {
        let mut times = times([285, 33]);
        let [_, far] = &mut times;
        far[WITH_LOCKS] = None;
        assert_eq!(right_guess(&times, ABOUT_THREE), Err(missed::NO_TICKET));
    }

    #[test]
    fn both_pages_have_the_second_question_within_the_limits_of_a_poll() {
        for lang in [Lang::En, Lang::Es] {
            let page = Page::second_half(LAB_NUMBER, lang);
            assert!(page.question.ends_with('?'), "{}", page.question);
            assert!(page.question.len() <= 500, "{}", page.question);
            assert_eq!(page.guesses.len(), 4);
            assert!(page.guesses[GUESS_ONE_TRIP_PER_LOCK - 1].contains("240 ms"));
            assert!((1..=700).contains(&page.why.len()), "{}", page.why);
        }
    }
}
