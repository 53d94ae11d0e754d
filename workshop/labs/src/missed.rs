//! The reasons why an experiment did not show its expected effect. The learner sees one instead of the
//! answer. An `UNEXPECTED_` reason means that a result differs from what the lab's page describes.

use exercises::{Lang, tr};

use crate::words::{Text, words};

/// Returns the text that takes the place of the right answer.
pub(crate) fn explain(reason: Text, lang: Lang) -> String {
    // A lost lock is a bug even if the next run succeeds, so do not suggest one.
    if reason == LOCK_LOST {
        return reason[lang as usize].to_owned();
    }
    let reason = reason[lang as usize];
    tr!(
        lang,
        "The lab did not show its effect this time.\n{reason}\nRun it again.",
        "Esta vez el laboratorio no mostró su efecto.\n{reason}\nRepítelo."
    )
}

/// Fails with this reason unless the result is as expected.
pub(crate) fn ensure(is_as_expected: bool, reason: Text) -> Result<(), Text> {
    if is_as_expected { Ok(()) } else { Err(reason) }
}

words! {
    NO_RACE:
        "No seat was sold twice in any try. A race needs two buyers who both read before one writes, and \
         that depends on chance.",
        "Ningún intento vendió un asiento dos veces. Una carrera necesita que dos compradores lean antes \
         de que uno escriba, y eso depende del azar.";
    NOT_TEN:
        "The protected sale should have ended with exactly 10 seats taken, and the table shows another \
         number.",
        "La venta protegida debía terminar con exactamente 10 asientos ocupados, y la tabla muestra otro \
         número.";
    NO_PASS:
        "The protected sale did not pass its checks. On a busy computer, a purchase can time out.",
        "La venta protegida no superó sus comprobaciones. En una computadora ocupada, una compra puede \
         agotar su tiempo.";
    LOCK_FAILED:
        "The lock did not prevent the race: the last row has too many tickets. Either the lock expired \
         while its holder was stalled, or it is broken.",
        "El bloqueo no evitó la carrera: la última fila tiene boletos de más. O el bloqueo caducó mientras \
         su titular estaba detenido, o no funciona.";
    NO_TICKET:
        "Each buyer should have got a ticket, but at least one did not. On a busy computer, a purchase can \
         time out.",
        "Cada comprador debía recibir un boleto, pero al menos uno no lo recibió. En una computadora \
         ocupada, una compra puede agotar su tiempo.";
    CONTROL_CHANGED:
        "To compare, it also timed a purchase without locks, which distance does not affect. That time \
         changed, too, so the computer is busy. The difference in the table may be chance, even if it \
         matches an answer.",
        "Para comparar, también midió una compra sin bloqueos, a la que no afecta la distancia. Ese tiempo \
         también cambió, así que la computadora está ocupada. La diferencia de la tabla puede ser casual, \
         aunque coincida con una respuesta.";
    UNEXPECTED_DIFFERENCE:
        "The difference in the table is too far from three round trips. Other work on this computer can \
         change the times that much.",
        "La diferencia de la tabla se aleja demasiado de tres idas y vueltas. Otro trabajo en esta \
         computadora puede cambiar así los tiempos.";
    NO_NEW_LEADER:
        "The other two members did not elect a new leader in time.",
        "Los otros dos miembros no eligieron a tiempo un líder nuevo.";
    LOCK_LOST:
        "The Raft lock failed: the new leader granted it to Ben while Ana still held it. Her lock had not \
         expired, so this is a bug.",
        "El bloqueo de Raft falló: el líder nuevo se lo concedió a Ben mientras Ana aún lo tenía. Su \
         bloqueo no había caducado, así que es un error del programa.";
    UNEXPECTED_FAILOVER:
        "Only Redis with a lost link should have granted the lock twice, and sold two tickets if it had no \
         check. A row of the table differs from that, or is unknown.",
        "Solo Redis con el enlace cortado debía conceder el bloqueo dos veces, y vender dos boletos si no \
         tenía control. Una fila de la tabla es distinta, o se desconoce.";
    UNEXPECTED_WRITES:
        "Without the check, both writes should have been accepted, and with it only the first. At least \
         one of the four sales went differently, or the shop did not report its steps.",
        "Sin el control debían aceptarse las dos escrituras, y con él solo la primera. Al menos una de las \
         cuatro ventas fue distinta, o la tienda no informó de sus pasos.";
    UNEXPECTED_CHARGES:
        "The first row should have two charges, and the second row one. On a busy computer, a request can \
         come too late, or time out and be repeated.",
        "La primera fila debía tener dos cobros, y la segunda uno. En una computadora ocupada, una \
         petición puede llegar tarde, o agotar su tiempo y repetirse.";
    NOT_RESUMED:
        "Ana should have got her ticket at once, and Ben only after the members had reconnected. If their \
         election takes too long, the shop gives his purchase up.",
        "Ana debía recibir su boleto enseguida, y Ben solo al reconectarse los miembros. Si su elección \
         tarda demasiado, la tienda abandona la compra de Ben.";
    UNEXPECTED_CALLS:
        "Each row should have 20 sales, and only the second one more than 20 calls. On a busy computer, a \
         lock can expire during a call, which is then repeated.",
        "Cada fila debía tener 20 ventas, y solo la segunda más de 20 llamadas. En una computadora \
         ocupada, un bloqueo puede caducar durante una llamada, que entonces se repite.";
    NO_DEADLOCK:
        "No buyer should have been served in the first row, and both in the second. On a busy computer, a \
         lock can expire or come too late.",
        "La primera fila no debía tener compradores atendidos, y la segunda debía tener dos. En una \
         computadora ocupada, un bloqueo puede caducar o llegar tarde.";
    NOT_SLOWER:
        "The sale with one lock for all events was not the slower one. Other work on this computer can \
         hide the difference.",
        "La venta con un bloqueo para todos los eventos no fue la más lenta. Otro trabajo en esta \
         computadora puede ocultar la diferencia.";
    NOT_RECOVERED:
        "Right after the crash, Ana should have had no response and no ticket, and later one ticket and one \
         charge. The table differs from that.",
        "Justo tras la caída, Ana no debía tener respuesta ni boleto, y después debía tener un boleto y un \
         cobro. La tabla muestra otra cosa.";
    UNEXPECTED_WAITS:
        "Each wait should have been about as long as its session. Other work on this computer can change \
         these times.",
        "Cada espera debía durar más o menos lo que su sesión. Otro trabajo en esta computadora puede \
         cambiar estos tiempos.";
    UNEXPECTED_SQLITE:
        "SQLite should have sold one ticket and refused the second write, but it did not.",
        "SQLite debía vender un boleto y rechazar la segunda escritura, pero no lo hizo.";
    UNEXPECTED_POSTGRES:
        "In at least one sale, this PostgreSQL sold another number of tickets than the lab's page \
         describes.",
        "En al menos una venta, este PostgreSQL vendió un número de boletos distinto del que describe la \
         página del laboratorio.";
}
