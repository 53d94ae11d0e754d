//! Explains to the learner why a program failed, where the failure's table of steps does not show it. For
//! example, the table shows idempotency keys only as numbers.
//!
//! Each `explain_*` function covers one kind of mistake. A *copy* is one of the program's two processes.

use super::table::copy_name;
use crate::judge::{Failure, FoundBy};
use crate::lang::{Lang, tr};
use crate::model::call::{Call, Name, Reply};
use crate::model::interleaving::{Loss, Step};
use crate::model::shop::Violation;
use crate::model::world::Copies;
use crate::model::{BOTH, CopyId};

/// Returns the first explanation that applies to the failure, if any.
pub(super) fn cause(failure: &Failure, lang: Lang) -> Option<String> {
    if failure.found_by == FoundBy::Clock {
        return Some(explain_clock(failure, lang));
    }
    if failure.outputs.iter().any(|(_, output)| reports_missing_await(output)) {
        return Some(tr!(
            lang,
            "An `await` is missing. The output below names the line.",
            "Falta un `await`. La salida de abajo indica la línea."
        ));
    }

    explain_kept_lock(failure, lang)
        .or_else(|| explain_outage(failure, lang))
        .or_else(|| explain_several_tickets(failure, lang))
        .or_else(|| explain_random_lock(failure, lang))
        .or_else(|| explain_carts(failure, lang))
        .or_else(|| explain_keys(failure, lang))
}

/// Whether the output has `shop.mjs`'s message about a missing `await`, in either language, or Python's
/// warning.
pub(super) fn reports_missing_await(output: &str) -> bool {
    ["this call needs \"await\"", "le falta \"await\"", "' was never awaited"]
        .iter()
        .any(|message| output.contains(message))
}

/// Explains a key or lock name that is derived from the clock.
fn explain_clock(failure: &Failure, lang: Lang) -> String {
    match failure.violation {
        Violation::NotCharged { .. } => tr!(
            lang,
            "Two purchases get the same key if they read the clock at the same moment.",
            "Dos compras reciben la misma clave si leen el reloj en el mismo instante."
        ),
        Violation::ChargedTwice { .. } => tr!(
            lang,
            "One request can come at 23:59:59 and the next at 00:00:00. Their keys or lock names then \
             differ, even if you round the time to a day. Make them from the purchase alone.",
            "Una petición puede llegar a las 23:59:59 y la siguiente a las 00:00:00. Entonces sus claves o \
             nombres de bloqueo difieren, aunque redondees la hora a un día. Créalos solo a partir de la \
             compra."
        ),
        _ => tr!(
            lang,
            "One copy can start at 23:59:59 and the other at 00:00:00. Their locks then have different \
             names, so neither waits. Leave the time out of the name.",
            "Una copia puede empezar a las 23:59:59 y la otra a las 00:00:00. Entonces sus bloqueos tienen \
             nombres distintos y ninguna espera. No pongas la hora en el nombre."
        ),
    }
}

fn explain_kept_lock(failure: &Failure, lang: Lang) -> Option<String> {
    if !matches!(failure.violation, Violation::KeptLock { .. }) {
        return None;
    }
    Some(tr!(
        lang,
        "The next buyer must wait until that lock expires. Release it on every path, also before an early \
         return.",
        "El siguiente comprador debe esperar a que caduque. Libéralo siempre, también si el programa sale \
         antes."
    ))
}

/// Explains that the program treated a timed-out charge as paid or failed, or changed its key on a rerun.
fn explain_outage(failure: &Failure, lang: Lang) -> Option<String> {
    if failure.found_by != FoundBy::Outage {
        return None;
    }

    // The second copy runs only if the first one gave up.
    let clicked_again = steps_of(failure, 1).next().is_some();
    Some(match failure.violation {
        Violation::ChargedTwice { .. } if clicked_again => tr!(
            lang,
            "The program gave up, so Ana clicked again. The new run needs the same key: make it from the \
             purchase.",
            "El programa se rindió y Ana hizo otro clic. Hace falta la misma clave: créala a partir de la \
             compra."
        ),
        Violation::ChargedTwice { .. } => tr!(
            lang,
            "No reply does not mean \"failed\". Keep the same key, however many tries it takes.",
            "Sin respuesta no significa «falló». Usa la misma clave en todos los intentos."
        ),
        Violation::NotCharged { .. } => tr!(
            lang,
            "No reply does not mean \"paid\". Retry until a reply comes, or stop and record nothing.",
            "Sin respuesta no significa «pagado». Reintenta hasta recibirla, o termina sin registrar nada."
        ),
        _ => return None,
    })
}

/// Explains a failure with overlapping carts: the program ignores the cart, or the copies share no lock.
fn explain_carts(failure: &Failure, lang: Lang) -> Option<String> {
    if failure.world.copies != Copies::OverlappingCarts {
        return None;
    }

    const BEN: CopyId = 1;
    let calls = |who| steps_of(failure, who).filter_map(Step::call);
    let bens_cart = failure.world.cart(BEN);
    let ignores_cart =
        calls(BEN).any(|call| matches!(call, Call::Write { event, .. } if !bens_cart.contains(event)));
    if ignores_cart {
        return Some(tr!(
            lang,
            "Ben got a ticket that is not in his cart. Take the events from `EVENTS`.",
            "Ben recibió un boleto que no está en su carrito. Toma los eventos de `EVENTS`."
        ));
    }

    let [anas_locks, bens_locks] = BOTH.map(|who| calls(who).flat_map(Call::lock_names).collect::<Vec<_>>());
    let share_a_lock = anas_locks.iter().any(|name| bens_locks.contains(name));
    if anas_locks.is_empty() || share_a_lock {
        return None;
    }
    Some(tr!(
        lang,
        "Both want rock, but their locks have different names, so neither waits. Take one lock for each \
         event.",
        "Los dos quieren rock, pero sus bloqueos tienen nombres distintos y ninguno espera. Toma un bloqueo \
         por evento."
    ))
}

/// Explains that one copy bought several tickets for the same event.
fn explain_several_tickets(failure: &Failure, lang: Lang) -> Option<String> {
    let has_several = |who: CopyId, event_name: &str| {
        let sold = steps_of(failure, who).map(|step| match step {
            Step::Call(Call::Write { event, tickets, .. }, Reply::Done) if *event == event_name => *tickets,
            _ => 0,
        });
        sold.sum::<i32>() > 1
    };
    let events = failure.world.goal.events();
    let who = BOTH.into_iter().find(|&who| events.iter().any(|event| has_several(who, event)))?;

    let buyer = copy_name(failure.world, lang, who);
    Some(tr!(
        lang,
        "{buyer} bought more than once: each write that the shop accepts sells a ticket. Stop after the \
         first accepted write for an event.",
        "{buyer} compró más de una vez: cada escritura que la tienda acepta vende un boleto. Termina tras la \
         primera escritura aceptada de un evento."
    ))
}

/// Explains a lock whose name changes from run to run, so that the copies do not share it.
fn explain_random_lock(failure: &Failure, lang: Lang) -> Option<String> {
    // A lock matters for a payment only if both copies pay for the same purchase.
    if failure.world.goal.is_payment() && failure.world.copies != Copies::DoubleClick {
        return None;
    }
    let calls = failure.steps.iter().filter_map(|(_, step)| step.call());
    let has_random_name = calls.flat_map(Call::lock_names).any(|name| failure.random_names.contains(name));
    if !has_random_name {
        return None;
    }
    Some(tr!(
        lang,
        "The name of a lock differs in each run: it is made from the clock, or from another value that \
         changes.",
        "El nombre de un bloqueo es distinto en cada ejecución: se crea con el reloj, o con otro valor que \
         cambia."
    ))
}

/// Explains a wrong number of charges by the idempotency keys that reached the shop.
fn explain_keys(failure: &Failure, lang: Lang) -> Option<String> {
    Some(match failure.violation {
        Violation::ChargedTwice { purchase } if arrived_keys(failure, purchase).contains(&None) => tr!(
            lang,
            "A charge arrived without a key. If you meant to send one, check that it has a value, and that \
             it is in the parameter `key`.",
            "Un cobro llegó sin clave. Si querías enviar una, comprueba que tiene un valor y que va en el \
             parámetro `key`."
        ),
        Violation::ChargedTwice { .. } => tr!(
            lang,
            "The key has changed between the charges: it is made from the clock, or from another value that \
             changes.",
            "La clave cambió entre los cobros: se crea con el reloj, o con otro valor que cambia."
        ),
        Violation::NotCharged { purchase } if arrived_keys(failure, purchase).is_empty() => tr!(
            lang,
            "No charge for this purchase has arrived at the shop.",
            "Ningún cobro de esta compra llegó a la tienda."
        ),
        // A charge arrived but had no effect, so the other purchase had already used its key.
        Violation::NotCharged { .. } => tr!(
            lang,
            "Both purchases have the same key. A constant, the buyer's name or the clock can be equal for \
             both.",
            "Las dos compras tienen la misma clave. Una constante, el nombre de la persona o el reloj pueden \
             ser iguales en ambas."
        ),
        _ => return None,
    })
}

/// Returns the key of each charge for this purchase that has reached the shop.
fn arrived_keys(failure: &Failure, purchase: usize) -> Vec<Option<&Name>> {
    let payers = BOTH.into_iter().filter(|&who| failure.world.purchase(who) == purchase);
    let keys = payers.flat_map(|who| steps_of(failure, who)).filter_map(|step| match step {
        Step::Call(Call::Charge { key }, _) | Step::Lost(Call::Charge { key }, Loss::Reply) => {
            Some(key.as_ref())
        }
        _ => None,
    });
    keys.collect()
}

fn steps_of(failure: &Failure, who: CopyId) -> impl Iterator<Item = &Step> {
    failure.steps.iter().filter(move |(actor, _)| *actor == who).map(|(_, step)| step)
}
