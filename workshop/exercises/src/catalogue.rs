//! The exercises: their rules, their texts and their programs. All files are embedded, so no checkout is needed.

use crate::model::{Faults, Goal};

/// English and Spanish.
pub(crate) type Text = [&'static str; 2];
/// Python, Rust and JavaScript.
pub(crate) type Code = [&'static str; 3];

pub(crate) struct Exercise {
    pub(crate) number: usize,
    /// The name of the starter, without its extension.
    pub(crate) file: &'static str,
    pub(crate) goal: Goal,
    pub(crate) faults: Faults,
    pub(crate) title: Text,
    pub(crate) task: Text,
    pub(crate) hint: Text,
    pub(crate) starter: Code,
    pub(crate) solution: Code,
}

macro_rules! code {
    ($file:literal) => {
        [
            include_str!(concat!("../python/", $file, ".py")),
            include_str!(concat!("../rust/", $file, ".rs")),
            include_str!(concat!("../javascript/", $file, ".mjs")),
        ]
    };
}

pub(crate) const HELPER: Code = code!("shop");
pub(crate) const CALLS: Text = [include_str!("../calls/en.md"), include_str!("../calls/es.md")];

pub(crate) static EXERCISES: [Exercise; 7] = [
    Exercise {
        number: 1,
        file: "01-race",
        goal: Goal::Seat,
        faults: Faults::None,
        title: ["The race", "La carrera"],
        task: [
            "One seat is left. Ana and Ben each run a copy of this program at the same moment. Each write \
             that the shop accepts sells a ticket. Change the program so that exactly one of them gets a \
             ticket.",
            "Queda un asiento. Ana y Ben ejecutan cada uno una copia de este programa al mismo tiempo. Cada \
             escritura que la tienda acepta vende un boleto. Cambia el programa para que exactamente uno de \
             los dos reciba un boleto.",
        ],
        hint: [
            "Ben can read between Ana's read and her write. A sleep or a second read only moves this gap. \
             Call `lock` before the read and `unlock` after the write. Both buyers must use the same name \
             for the lock.",
            "Ben puede leer entre la lectura y la escritura de Ana. Una espera o una segunda lectura solo \
             mueve ese hueco. Llama a `lock` antes de leer y a `unlock` después de escribir. Los dos deben \
             usar el mismo nombre de bloqueo.",
        ],
        starter: code!("01-race"),
        solution: code!("01-race-solution"),
    },
    Exercise {
        number: 2,
        file: "02-released-early",
        goal: Goal::Seat,
        faults: Faults::None,
        title: ["Released too early", "Liberado demasiado pronto"],
        task: [
            "This program reads under a lock and writes under a lock. Still, Ana and Ben can both get the \
             last seat. Change it so that exactly one of them gets a ticket.",
            "Este programa lee con un bloqueo y escribe con un bloqueo. Aun así, Ana y Ben pueden conseguir \
             los dos el último asiento. Cámbialo para que exactamente uno reciba un boleto.",
        ],
        hint: [
            "What you have read can change as soon as you release the lock. Take the lock once, and keep it \
             for the read, the decision and the write.",
            "Lo que leíste puede cambiar en cuanto liberas el bloqueo. Tómalo una sola vez y consérvalo \
             durante la lectura, la decisión y la escritura.",
        ],
        starter: code!("02-released-early"),
        solution: code!("02-released-early-solution"),
    },
    Exercise {
        number: 3,
        file: "03-paused-holder",
        goal: Goal::Seat,
        faults: Faults::LongPause,
        title: ["The paused holder", "El titular en pausa"],
        task: [
            "Now the holder of a lock can be paused between any two calls. Its lock expires, and the other \
             buyer buys the last seat. Then the first one continues, and does not know of the pause. Sell \
             exactly one ticket.",
            "Ahora el titular de un bloqueo puede quedar en pausa entre dos llamadas cualesquiera. Su \
             bloqueo caduca y el otro comprador se lleva el último asiento. Luego el primero continúa, sin \
             saber de la pausa. Vende exactamente un boleto.",
        ],
        hint: [
            "No check before the write helps, because the pause can come after the check. The shop must \
             refuse the late write. `lock` returns a fencing token, which grows with each grant. Send it \
             with `write`.",
            "Comprobar antes de escribir no sirve, porque la pausa puede llegar después. La tienda debe \
             rechazar la escritura tardía. `lock` devuelve un fencing token, que crece con cada \
             concesión. Envíalo con `write`.",
        ],
        starter: code!("03-paused-holder"),
        solution: code!("03-paused-holder-solution"),
    },
    Exercise {
        number: 4,
        file: "04-writes-first",
        goal: Goal::Seat,
        faults: Faults::AnyPause,
        title: ["The paused holder who writes first", "El titular en pausa que escribe primero"],
        task: [
            "This program sends its fencing token with the write. But now the paused holder can continue at \
             any moment, also before the next holder has written. Sell exactly one ticket.",
            "Este programa envía su fencing token al escribir. Pero ahora el titular en pausa puede \
             continuar en cualquier momento, incluso antes de que escriba el siguiente. Vende exactamente un \
             boleto.",
        ],
        hint: [
            "When Ana writes, the stock has not yet seen Ben's token. Then Ben writes a number that comes \
             from an old read. Either send the version that you read with `write`, or send your token with \
             `read` too, in the same way as with `write`.",
            "Cuando Ana escribe, el inventario aún no ha visto el token de Ben. Luego Ben escribe un número \
             que viene de una lectura antigua. Envía con `write` la versión que leíste, o envía tu token \
             también con `read`, igual que con `write`.",
        ],
        starter: code!("04-writes-first"),
        solution: code!("04-writes-first-solution"),
    },
    Exercise {
        number: 5,
        file: "05-double-click",
        goal: Goal::SamePurchase,
        faults: Faults::None,
        title: ["The double click", "El doble clic"],
        task: [
            "Ana clicks twice, so two copies of this program pay for the same purchase. Charge her card \
             exactly once, and record the payment.",
            "Ana hace clic dos veces, así que dos copias de este programa pagan la misma compra. Cobra a su \
             tarjeta exactamente una vez y registra el pago.",
        ],
        hint: [
            "This is the race of exercise 1: both copies look before one of them records. Both have the same \
             purchase id. Use it as the name of a lock around all three calls.",
            "Es la carrera del ejercicio 1: las dos copias consultan antes de que una registre el pago. \
             Ambas tienen el mismo identificador de compra. Úsalo como nombre de un bloqueo que cubra las \
             tres llamadas.",
        ],
        starter: code!("05-double-click"),
        solution: code!("05-double-click-solution"),
    },
    Exercise {
        number: 6,
        file: "06-lost-reply",
        goal: Goal::OwnPurchase,
        faults: Faults::Losses,
        title: ["The lost reply", "La respuesta perdida"],
        task: [
            "Ana and Ben each pay for their own purchase. Up to two charges end with a timeout: the request \
             or the reply was lost, and you cannot know which. Charge each card exactly once, and record \
             both payments.",
            "Ana y Ben pagan cada uno su propia compra. Hasta dos cobros quedan sin respuesta: se perdió la \
             petición o la respuesta, y no puedes saber cuál. Cobra a cada tarjeta exactamente una vez y \
             registra los dos pagos.",
        ],
        hint: [
            "You must retry, and a lock does not protect you from your own retry. `charge` takes a key, and \
             charges once for each key. The key must be the same in each attempt, and different for each \
             purchase.",
            "Tienes que reintentar, y un bloqueo no te protege de tu propio reintento. `charge` acepta una \
             clave y cobra una sola vez por clave. La clave debe ser igual en cada intento y distinta para \
             cada compra.",
        ],
        starter: code!("06-lost-reply"),
        solution: code!("06-lost-reply-solution"),
    },
    Exercise {
        number: 7,
        file: "07-two-locks",
        goal: Goal::TwoEvents,
        faults: Faults::None,
        title: ["Two locks in opposite order", "Dos bloqueos en orden opuesto"],
        task: [
            "Ana wants rock and jazz. Ben wants jazz and rock. Each event has one seat left. One buyer must \
             get both tickets, the other none, and both programs must end.",
            "Ana quiere rock y jazz. Ben quiere jazz y rock. A cada evento le queda un asiento. Un comprador \
             debe recibir los dos boletos, el otro ninguno, y los dos programas deben terminar.",
        ],
        hint: [
            "Each buyer holds one lock and waits for the other. This cannot happen if all buyers take their \
             locks in the same order, for example that of the alphabet.",
            "Cada comprador tiene un bloqueo y espera el otro. Eso no puede pasar si todos toman sus \
             bloqueos en el mismo orden, por ejemplo el alfabético.",
        ],
        starter: code!("07-two-locks"),
        solution: code!("07-two-locks-solution"),
    },
];
