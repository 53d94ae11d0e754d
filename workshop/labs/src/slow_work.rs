//! The second half of lab 7: with slow work between the read and the write, a lock saves work.
//!
//! The work stands for a paid call to another service. It is a delay at a fault point of inventory, and
//! inventory counts each time that it runs. The delay travels in a header of the lab's purchases, so other
//! buyers of the shop are not delayed.

use futures::{StreamExt as _, stream};
use serde_json::Value;
use ticketing_types::Strategy;

use crate::guess::Effect;
use crate::harness::{self, ATTEMPTS_MAX, Harness, SAME_CHARGE_STRATEGY, fault};
use crate::missed;
use crate::second_half;
use crate::words::{SOLD, Text, UNKNOWN, words};

const LAB_NUMBER: usize = 7;
const FAULT_POINT: &str = "inventory.critical-section";
const WORK_DELAY: &str = "delay=50ms";
/// There is a seat for each buyer.
const BUYERS: u32 = 20;

/// The name of each sale, its strategy, and how many buyers come at once. Each differs from the one before it
/// in one thing.
const SALES: [(Text, Strategy, u32); 3] = [
    (WITH_LOCK, Strategy::Raft, BUYERS),
    (WITH_RETRY, Strategy::Optimistic, BUYERS),
    (ONE_BY_ONE, Strategy::Optimistic, 1),
];

words! {
    TITLE: "Second half: when is a lock worth it?", "Segunda parte: ¿cuándo vale la pena un bloqueo?";
    CALLS: "paid calls", "llamadas";
    WITH_LOCK: "lock and check, all at once", "bloqueo y control, todos a la vez";
    WITH_RETRY: "check only, all at once", "solo control, todos a la vez";
    ONE_BY_ONE: "check only, one by one", "solo control, uno por uno";
    TO_ADVICE: "Press Enter for the advice for your own service.",
        "Pulsa Enter para ver el consejo para tu servicio.";
    ADVICE_CONDITION: "In your own service:\n\
         1. Always change the stored value with a condition, as Ana's `update` does. Add constraints, which \
         are rules that the database enforces. Give each request a key, so that you can recognize its retry. \
         Most shops need no more. The recipe is in docs/sql-shop.md.",
        "En tu servicio:\n\
         1. Cambia siempre el valor guardado con una condición, como el `update` de Ana. Añade \
         restricciones, que son reglas que impone la base de datos. Da una clave a cada petición, para \
         reconocer su reintento. Suele bastar. La receta está en docs/sql-shop.md.";
    ADVICE_ROW_LOCK:
        "2. If you must read first, read with `for update`. This row lock makes the next buyer wait until \
         your transaction ends.",
        "2. Si debes leer antes, lee con `for update`. Este bloqueo de fila hace esperar al siguiente \
         comprador hasta que termina tu transacción.";
    ADVICE_DISTRIBUTED_LOCK:
        "3. Add a distributed lock, such as that of the lock cluster, only if the work is too long for a \
         transaction, or your programs share no database. Such a lock can expire, so check each write, too.",
        "3. Añade un bloqueo distribuido, como el del clúster, solo si el trabajo es demasiado largo para \
         una transacción, o tus programas no comparten base de datos. Ese bloqueo puede caducar, así que \
         controla también cada escritura.";
}

struct Sale {
    sold: i64,
    /// How often the slow work ran. `None` if an instance has not reported its count.
    calls: Option<u64>,
}

impl Sale {
    /// Whether all seats were sold, with one call each.
    fn has_one_call_each(&self) -> bool {
        self.is_sold_out() && self.calls == Some(u64::from(BUYERS))
    }

    /// Whether all seats were sold, with more calls than tickets.
    fn has_extra_calls(&self) -> bool {
        self.is_sold_out() && self.calls.is_some_and(|calls| calls > u64::from(BUYERS))
    }

    fn is_sold_out(&self) -> bool {
        self.sold == i64::from(BUYERS)
    }
}

/// Asks the second question, runs the [`SALES`], and ends with advice on choosing a protection.
pub(crate) async fn lock_saves_calls(harness: &Harness) -> anyhow::Result<Effect> {
    let quiz = second_half::ask(harness, LAB_NUMBER, TITLE).await?;

    let mut rows = vec![vec![String::new(), harness.text(SOLD), harness.text(CALLS)]];
    let mut all_as_expected = true;
    let mut right_option = None;
    for (name, strategy, concurrency) in SALES {
        let expects_extra_calls = !strategy.takes_lock() && concurrency > 1;
        let is_as_expected =
            |sale: &Sale| if expects_extra_calls { sale.has_extra_calls() } else { sale.has_one_call_each() };

        let mut sale = sell(harness, strategy, concurrency).await?;
        // On a busy computer, a request can time out. A sold-out sale with extra calls is not retried,
        // because that could hide a broken lock.
        for _ in 1..ATTEMPTS_MAX {
            if is_as_expected(&sale) || sale.has_extra_calls() {
                break;
            }
            sale = sell(harness, strategy, concurrency).await?;
        }

        all_as_expected &= is_as_expected(&sale);
        if expects_extra_calls {
            right_option = sale.calls.map(guess_for_calls);
        }
        let calls = sale.calls.map_or(harness.text(UNKNOWN), |calls| calls.to_string());
        rows.push(vec![harness.text(name), sale.sold.to_string(), calls]);
    }

    let right_option = right_option.filter(|_| all_as_expected).ok_or(missed::UNEXPECTED_CALLS);
    let effect = quiz.reveal_with_table(&rows, right_option).await?;
    if effect == Effect::Seen {
        // The advice goes here because no later lab in the plan compares protections.
        harness.pager.pause(TO_ADVICE).await?;
        harness.print_text(ADVICE_CONDITION).await?;
        harness.print_text(ADVICE_ROW_LOCK).await?;
        harness.conclude(&harness.text(ADVICE_DISTRIBUTED_LOCK)).await?;
    }
    Ok(effect)
}

/// Returns the option that matches this number of calls: exactly 20, 21 to 40, or more.
fn guess_for_calls(calls: u64) -> usize {
    match calls {
        ..=20 => 1,
        21..=40 => 2,
        _ => 3,
    }
}

async fn sell(harness: &Harness, strategy: Strategy, concurrency: u32) -> anyhow::Result<Sale> {
    let mut plan = harness::sale("slow-work", strategy, BUYERS);
    plan.charge_strategy = Some(SAME_CHARGE_STRATEGY);
    plan.fault = Some(fault(FAULT_POINT, WORK_DELAY)?);
    let plan = harness.create_event(plan).await?;

    let before = harness.shop.faults().await?;
    let buy = async |buyer| drop(harness.buy_with_retries(&plan.burst_order(buyer)).await);
    stream::iter(0..BUYERS).for_each_concurrent(concurrency as usize, &buy).await;
    let sold = harness.audit_at_rest(&plan).await?.sold;
    let after = harness.shop.faults().await?;
    Ok(Sale { sold, calls: calls_between(&before, &after) })
}

/// Returns how often the work ran between two responses to `GET /v1/faults`.
fn calls_between(before: &Value, after: &Value) -> Option<u64> {
    let count = |faults: &Value| {
        let point = faults["points"].as_array()?.iter().find(|point| point["point"] == FAULT_POINT)?;
        point["fired"].as_u64()
    };
    // The sums omit unreachable instances, so they are comparable only if those are the same.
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
        let faults = |fired: u64, unreachable: &[&str]| {
            json!({
                "points": [{ "point": FAULT_POINT, "fired": fired }],
                "unreachable": unreachable
            })
        };
        assert_eq!(calls_between(&faults(7, &[]), &faults(27, &[])), Some(20));
        assert_eq!(calls_between(&faults(7, &[]), &faults(27, &["inventory-2"])), None);
        assert_eq!(calls_between(&faults(7, &[]), &faults(3, &[])), None);

        let unknown = Sale { sold: BUYERS.into(), calls: None };
        assert!(!unknown.has_extra_calls());
        assert!(!unknown.has_one_call_each());
    }
}
