//! The second half of lab 7: with slow work between the read and the write, a lock saves work.
//!
//! The work is a delay at a fault point of inventory, and inventory counts each time that it runs. The delay travels in a
//! header of the lab's purchases, so other buyers of the shop are not delayed.

use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use serde_json::Value;
use ticketing_types::Strategy;

use crate::bench::{Bench, SAME_CHARGE_STRATEGY, TRIES, fault};
use crate::guess::Effect;
use crate::second_half::{conclude, heading, tell};
use crate::terminal::time;
use crate::words::{SOLD, UNKNOWN, Word, words};

const POINT: &str = "inventory.critical-section";
const WORK: &str = "delay=50ms";
/// There is a seat for each buyer.
const BUYERS: u32 = 20;

/// The name of each sale, its strategy, and how many buyers come at once. Each differs from the one before it in one thing.
const SALES: [(Word, Strategy, u32); 3] = [
    (WITH_LOCK, Strategy::Raft, BUYERS),
    (WITH_RETRY, Strategy::Optimistic, BUYERS),
    (ONE_BY_ONE, Strategy::Optimistic, 1),
];

words! {
    TITLE: "Second half: when is a lock worth it?", "Segunda parte: ¿cuándo vale la pena un bloqueo?";
    SITUATION: "Now each sale reads the stock, makes a paid call of 50 ms to another company, and then writes. 20 buyers want 20 seats. With a lock, they take turns. Without one, a buyer starts again if the stock has changed since the read. How many calls does the shop pay for?",
        "Ahora cada venta lee los asientos libres, paga por una llamada de 50 ms a otra empresa y después escribe. 20 compradores quieren 20 asientos. Con bloqueo, se turnan. Sin él, un comprador empieza de nuevo si los asientos cambiaron desde su lectura. ¿Cuántas llamadas paga la tienda?";
    CALLS: "paid calls", "llamadas";
    WHOLE_SALE: "whole sale", "toda la venta";
    WITH_LOCK: "lock, all at once", "con bloqueo, todos a la vez";
    WITH_RETRY: "no lock, all at once", "sin bloqueo, todos a la vez";
    ONE_BY_ONE: "no lock, one by one", "sin bloqueo, uno por uno";
    WHY: "Without the lock, many buyers make the call, only one can write, and the others pause and call again: at most 20 + 19 + … + 1 = 210 calls. If buyers come one by one, the lock saves nothing.",
        "Sin bloqueo, muchos hacen la llamada, solo uno puede escribir y los demás esperan y llaman otra vez: como máximo 20 + 19 + … + 1 = 210 llamadas. Si llegan uno por uno, el bloqueo no ahorra nada.";
    WHY_TIME: "Each row takes at least 20 × 50 ms = 1 s, because the calls that lead to a ticket cannot overlap. The rest is noise, and the shop's own work, which adds up if buyers come one by one.",
        "Cada fila tarda al menos 20 × 50 ms = 1 s, porque las llamadas que dan un boleto no pueden solaparse. El resto es ruido, y el trabajo de la tienda, que se suma si llegan uno por uno.";
    SEAT_FIRST: "If the write does not need the call's answer, take the seat first, with Ana's `update` and a key for retries. Then call, and return the seat if that fails.",
        "Si la escritura no necesita la respuesta, toma primero el asiento, con el `update` de Ana y una clave para los reintentos. Llama después, y devuélvelo si la llamada falla.";
}

struct Sale {
    sold: i64,
    /// `None` if an instance has not reported its count.
    calls: Option<u64>,
    took: Duration,
}

impl Sale {
    /// Whether all seats were sold, with more calls than sales or with one call each.
    fn shows(&self, repeated_calls: bool) -> bool {
        let once = u64::from(BUYERS);
        self.sold == i64::from(BUYERS)
            && self.calls.is_some_and(|calls| if repeated_calls { calls > once } else { calls == once })
    }
}

pub(crate) async fn lock_saves_calls(bench: &Bench) -> anyhow::Result<Effect> {
    heading(bench, TITLE).await?;
    tell(bench, SITUATION).await?;
    let mut rows = vec![vec![String::new(), bench.say(SOLD), bench.say(CALLS), bench.say(WHOLE_SALE)]];
    let mut effect = Effect::Seen;
    for (name, strategy, at_once) in SALES {
        let repeats_calls = !strategy.takes_lock() && at_once > 1;
        let mut sale = sell(bench, strategy, at_once).await?;
        // On a busy computer, a lock can expire during the call.
        for _ in 1..TRIES {
            if !sale.shows(repeats_calls) {
                sale = sell(bench, strategy, at_once).await?;
            }
        }
        if !sale.shows(repeats_calls) {
            effect = Effect::NotSeen;
        }
        let calls = sale.calls.map_or(bench.say(UNKNOWN), |calls| calls.to_string());
        rows.push(vec![bench.say(name), sale.sold.to_string(), calls, time(sale.took)]);
    }
    bench.pager.let_read().await?;
    bench.table(&rows).await?;
    conclude(bench, effect, &[WHY, WHY_TIME, SEAT_FIRST]).await
}

async fn sell(bench: &Bench, strategy: Strategy, at_once: u32) -> anyhow::Result<Sale> {
    let mut plan = bench.sale(strategy, BUYERS).await?;
    (plan.charge_strategy, plan.fault) = (Some(SAME_CHARGE_STRATEGY), Some(fault(POINT, WORK)?));
    let (before, began) = (bench.shop.faults().await?, Instant::now());
    let buy = async |buyer| drop(bench.buy_to_the_end(&plan.burst_order(buyer)).await);
    stream::iter(0..BUYERS).for_each_concurrent(at_once as usize, &buy).await;
    let took = began.elapsed();
    let sold = bench.audit(&plan).await?.sold;
    Ok(Sale { sold, calls: calls_between(&before, &bench.shop.faults().await?), took })
}

/// Returns how often the work ran between two answers of `GET /v1/faults`.
fn calls_between(before: &Value, after: &Value) -> Option<u64> {
    let count = |faults: &Value| {
        let point = faults["points"].as_array()?.iter().find(|point| point["point"] == POINT)?;
        point["fired"].as_u64()
    };
    // The sum lacks the instances that did not answer.
    if before["unreachable"] != after["unreachable"] {
        return None;
    }
    count(after)?.checked_sub(count(before)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_calls_are_unknown_if_an_instance_falls_silent_or_loses_its_count() {
        let faults = |fired: u64, silent: &[&str]| json!({ "points": [{ "point": POINT, "fired": fired }], "unreachable": silent });
        assert_eq!(calls_between(&faults(7, &[]), &faults(27, &[])), Some(20));
        assert_eq!(calls_between(&faults(7, &[]), &faults(27, &["inventory-2"])), None);
        assert_eq!(calls_between(&faults(7, &[]), &faults(3, &[])), None);
        let unknown = Sale { sold: BUYERS.into(), calls: None, took: Duration::ZERO };
        assert!(!unknown.shows(true) && !unknown.shows(false));
    }
}
