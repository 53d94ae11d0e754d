//! The second half of lab 3: what the distance between the members costs.
//!
//! A fault delays the messages between the members, and nothing else. The same buyers come at three distances,
//! with the locks and without them. The sale without locks is the control: if it is slower, too, then the
//! computer is busy, and the lab names no answer. The control also shows the noise in the sales per second.

use std::time::{Duration, Instant};

use buyers::{Answer, Plan, Shop};
use exercises::{Lang, tr};
use futures::future::join_all;
use ticketing_types::Strategy;

use crate::bench::{Bench, TRIES};
use crate::guess::{self, Effect, LAST_ROWS};
use crate::page::Page;
use crate::projector::{Findings, Part};
use crate::second_half::{heading, tell};
use crate::terminal::{paragraph, time};
use crate::words::{UNKNOWN, Word, words};

const NEAR: Duration = Duration::from_millis(2);
const FAR: Duration = Duration::from_millis(80);
/// Where the members are, and the round trip between them.
const PLACES: [(Word, Duration); 3] =
    [(BUILDING, NEAR), (REGION, Duration::from_millis(30)), (CONTINENTS, FAR)];
/// The strategy with three locks, and the control with none.
const STRATEGIES: [Strategy; 2] = [Strategy::Raft, Strategy::Atomic];
/// The buyers who come one by one, and those who come at once. There is a seat for each.
const ONE_BY_ONE: u32 = 3;
const AT_ONCE: u32 = 30;
/// The first pass opens connections, which would make the nearest members look slow.
const PASSES_MIN: u32 = 2;
/// The least factor by which two measurements of the same sale are assumed to differ.
const NOISE_MIN: f64 = 1.2;
/// The number of the guess "one round trip for each lock".
const ONE_FOR_EACH_LOCK: usize = 3;

words! {
    TITLE: "Second half: what does distance cost?", "Segunda parte: ¿cuánto cuesta la distancia?";
    METHOD: "The lab delays the messages between the members. `raft` is a purchase with the three locks, and `atomic` is one with none. The lab times single purchases. Then 30 buyers come at once, which gives the sales per second. It keeps the best of several tries. Measuring …",
        "El laboratorio retrasa los mensajes entre los miembros. `raft` es una compra con los tres bloqueos, y `atomic` una sin ninguno. Mide compras sueltas. Después llegan 30 compradores a la vez, lo que da las ventas por segundo. Guarda el mejor de varios intentos. Midiendo …";
    NODES_IN: "members in", "miembros en";
    PURCHASE: "purchase", "compra";
    SALES_PER_S: "sales/s", "ventas/s";
    BUILDING: "one building", "un edificio";
    REGION: "one region", "una región";
    CONTINENTS: "two continents", "dos continentes";
    SALES_FALL: "The sales of `raft` fall by much more, because each buyer waits for the round trips, and for the buyers ahead. An instance passes the lock on between its own buyers, so it can sell more than one ticket in a round trip.",
        "Las ventas de `raft` bajan mucho más, porque cada comprador espera las idas y vueltas, y a los que van delante. Una instancia pasa el bloqueo entre sus propios compradores, así que puede vender más de un boleto por ida y vuelta.";
    TOO_NOISY: "The sales of `raft` do not fall by clearly more than this noise, so this run does not show whether distance lowers them.",
        "Las ventas de `raft` no bajan claramente más que este ruido, así que esta ejecución no muestra si la distancia las reduce.";
    LEFT_OUT: "Left out: the second half, because this shop cannot delay the messages inside its lock cluster. Run the lab without --target to see it.",
        "Se omitió la segunda parte, porque esta tienda no puede retrasar los mensajes dentro de su clúster. Para verla, ejecuta el laboratorio sin --target.";
}

/// The result of one strategy at one distance. A figure is `None` if a buyer got no ticket.
#[derive(Clone, Copy, Default)]
struct Speed {
    purchase: Option<Duration>,
    sales_per_s: Option<f64>,
}

/// A row for each of [`PLACES`], and a column for each of [`STRATEGIES`].
type Speeds = [[Speed; 2]; 3];

pub(crate) async fn far_nodes(bench: &Bench) -> anyhow::Result<Effect> {
    if !can_delay(&bench.shop).await? {
        bench.pager.print_above(&paragraph(&bench.say(LEFT_OUT)), LAST_ROWS).await?;
        return Ok(Effect::Seen);
    }
    let (title, page) = (bench.say(TITLE), Page::second_half(3, bench.lang));
    let findings = Findings::default();
    heading(bench, TITLE).await?;
    bench.show_with(&findings, &title, &page, Part::Question).await?;
    let guess = guess::ask_below(bench, &page).await?;

    bench.show_with(&findings, &title, &page, Part::Experiment { shows_log: false }).await?;
    tell(bench, METHOD).await?;
    let speeds = measure(bench).await?;
    let right = shows_effect(&speeds).then_some(ONE_FOR_EACH_LOCK);

    let rows = findings.table.get_or_init(|| rows(bench, &speeds));
    bench.show_with(&findings, &title, &page, Part::Result(right)).await?;
    bench.table(rows).await?;
    if let Some(text) = about_sales(&speeds, bench.lang) {
        bench.pager.print(&paragraph(&text)).await?;
    }
    guess::explain(bench, &page, guess, right).await?;
    Ok(if right.is_some() { Effect::Seen } else { Effect::NotSeen })
}

/// Whether the shop has the fault. An older one does not.
async fn can_delay(shop: &Shop) -> anyhow::Result<bool> {
    let faults = shop.faults().await?;
    Ok(faults["points"].as_array().into_iter().flatten().any(|point| point["point"] == Shop::ROUND_TRIP))
}

async fn measure(bench: &Bench) -> anyhow::Result<Speeds> {
    // With an owner, the shop itself ends the delay if the lab is killed.
    let owner = bench.shop.cut_owner().await.ok();
    let mut speeds = Speeds::default();
    for pass in 1..=TRIES {
        for ((_, round_trip), row) in PLACES.into_iter().zip(&mut speeds) {
            bench.delay_nodes(round_trip, owner.as_ref()).await?;
            for (strategy, speed) in STRATEGIES.into_iter().zip(row) {
                // Other work on the computer only adds time, so the best figure is the least disturbed.
                let fastest = fastest_purchase(bench, strategy).await?;
                speed.purchase = fastest.into_iter().chain(speed.purchase).min();
                let sales = sales_per_s(bench, strategy).await?;
                speed.sales_per_s = sales.into_iter().chain(speed.sales_per_s).reduce(f64::max);
            }
        }
        if pass >= PASSES_MIN && shows_effect(&speeds) {
            break;
        }
    }
    bench.end_delay().await?;
    Ok(speeds)
}

async fn fastest_purchase(bench: &Bench, strategy: Strategy) -> anyhow::Result<Option<Duration>> {
    let (plan, mut times) = (sale(bench, strategy, ONE_BY_ONE).await?, Vec::new());
    for buyer in 0..ONE_BY_ONE {
        let (answer, took) = bench.buy(&plan.burst_order(buyer)).await;
        if !answer.is_completed() {
            return Ok(None);
        }
        times.push(took);
    }
    Ok(times.into_iter().min())
}

async fn sales_per_s(bench: &Bench, strategy: Strategy) -> anyhow::Result<Option<f64>> {
    let (plan, began) = (sale(bench, strategy, AT_ONCE).await?, Instant::now());
    let buyers = (0..AT_ONCE).map(async |buyer| bench.buy_to_the_end(&plan.burst_order(buyer)).await);
    let all_have_tickets = join_all(buyers).await.iter().all(Answer::is_completed);
    let took = began.elapsed();
    // The shop takes the money after its answers. The audit waits for that, so the next sale is not disturbed.
    let is_sold_out = bench.audit(&plan).await?.sold == i64::from(AT_ONCE);
    Ok((all_have_tickets && is_sold_out).then(|| f64::from(AT_ONCE) / took.as_secs_f64()))
}

/// Creates a sale in which all three services take a lock, or none does, whatever the shop's default is.
async fn sale(bench: &Bench, strategy: Strategy, seats: u32) -> anyhow::Result<Plan> {
    let charge_strategy = Some(strategy.default_charge_strategy());
    Ok(Plan { charge_strategy, ..bench.sale(strategy, seats).await? })
}

/// Whether all figures are known, and distance has added about three round trips with the locks and none
/// without.
fn shows_effect(speeds: &Speeds) -> bool {
    let [near, _, far] = speeds;
    let added_round_trips = |column: usize| {
        let added = far[column].purchase?.as_secs_f64() - near[column].purchase?.as_secs_f64();
        Some(added / (FAR.as_secs_f64() - NEAR.as_secs_f64()))
    };
    // The limits are halfway to the neighbouring guesses, which are 1 and 6 round trips.
    added_round_trips(0).is_some_and(|with_locks| (2.0..4.5).contains(&with_locks))
        && added_round_trips(1).is_some_and(|control| control.abs() < 0.5)
        && speeds.iter().flatten().all(|speed| speed.purchase.is_some() && speed.sales_per_s.is_some())
}

/// Says how much noise the control shows, and whether the sales with locks have fallen by clearly more.
/// Returns `None` if a figure is unknown.
fn about_sales(speeds: &Speeds, lang: Lang) -> Option<String> {
    let [near, region, far] = speeds.map(|row| row.map(|speed| speed.sales_per_s));
    let mut control = [near[1]?, region[1]?, far[1]?];
    control.sort_by(f64::total_cmp);
    let [least, _, most] = control;
    // Three figures can agree by chance. So assume some noise in any case, and allow for it at both ends.
    let noise = (most / least).max(NOISE_MIN);
    let verdict = if near[0]? / noise > far[0]? * noise { SALES_FALL } else { TOO_NOISY }[lang as usize];
    Some(tr!(
        lang,
        "Distance does not affect `atomic`, so its differences are noise: {least:.0} to {most:.0} sales/s. {verdict}",
        "La distancia no afecta a `atomic`, así que sus diferencias son ruido: de {least:.0} a {most:.0} \
         ventas/s. {verdict}"
    ))
}

fn rows(bench: &Bench, speeds: &Speeds) -> Vec<Vec<String>> {
    let mut heads = vec![bench.say(NODES_IN)];
    for figure in [PURCHASE, SALES_PER_S] {
        heads.extend(STRATEGIES.map(|strategy| format!("{}\n{strategy}", bench.say(figure))));
    }
    let mut rows = vec![heads];
    for ((place, round_trip), speeds) in PLACES.into_iter().zip(speeds) {
        let mut row = vec![format!("{}, {} ms", bench.say(place), round_trip.as_millis())];
        let purchases = speeds.map(|speed| speed.purchase.map(time));
        let sales = speeds.map(|speed| speed.sales_per_s.map(|sales| format!("{sales:.0}")));
        row.extend(purchases.into_iter().chain(sales).map(|cell| cell.unwrap_or_else(|| bench.say(UNKNOWN))));
        rows.push(row);
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the milliseconds of a purchase on two continents, with the locks and without.
    fn speeds(far: [u64; 2]) -> Speeds {
        let speed = |ms: u64| Speed {
            purchase: Some(Duration::from_millis(ms)),
            sales_per_s: Some(5000.0 / ms as f64),
        };
        [[56, 30], [138, 30], far].map(|row| row.map(speed))
    }

    #[test]
    fn the_answer_needs_three_more_round_trips_and_an_unchanged_control() {
        assert!(shows_effect(&speeds([285, 33])));
        for far in [[56, 30], [134, 30], [524, 30], [285, 260]] {
            assert!(!shows_effect(&speeds(far)), "{far:?}");
        }
    }

    #[test]
    fn there_is_no_answer_if_a_buyer_got_no_ticket() {
        let mut speeds = speeds([285, 33]);
        speeds[2][0].sales_per_s = None;
        assert!(!shows_effect(&speeds) && about_sales(&speeds, Lang::En).is_none());
    }

    /// Takes the sales per second at the three distances, with the locks and without.
    fn said_about(raft: [f64; 3], control: [f64; 3]) -> String {
        let speed = |sales| Speed { purchase: None, sales_per_s: Some(sales) };
        about_sales(&[0, 1, 2].map(|row| [raft[row], control[row]].map(speed)), Lang::En).unwrap()
    }

    #[test]
    fn a_fall_of_the_sales_counts_only_if_it_is_much_larger_than_the_noise() {
        let said = said_about([110.0, 83.0, 47.0], [359.0, 227.0, 396.0]);
        assert!(said.contains("227 to 396") && said.ends_with(TOO_NOISY[0]), "{said}");
        // Each of the six figures is too low, right or too high, in all combinations.
        for case in 0..3_usize.pow(6) {
            let noisy = |at: u32, sales: f64| sales * [0.85, 1.0, 1.15][case / 3_usize.pow(at) % 3];
            let control = [0, 1, 2].map(|at| noisy(at, 200.0));
            for (far, verdict) in [(100.0, TOO_NOISY), (35.0, SALES_FALL)] {
                let said = said_about([noisy(3, 100.0), noisy(4, 100.0), noisy(5, far)], control);
                assert!(said.ends_with(verdict[0]), "case {case}: {said}");
            }
        }
    }

    #[test]
    fn both_pages_have_the_second_question_within_the_limits_of_a_poll() {
        for lang in [Lang::En, Lang::Es] {
            let page = Page::second_half(3, lang);
            assert!(page.question.ends_with('?') && page.question.len() <= 500, "{}", page.question);
            assert!(page.guesses.len() == 4 && page.guesses[ONE_FOR_EACH_LOCK - 1].contains("240 ms"));
            assert!((1..=700).contains(&page.why.len()), "{}", page.why);
        }
    }
}
