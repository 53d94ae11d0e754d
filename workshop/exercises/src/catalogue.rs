//! The exercises: their rules, their texts and their programs. All files are embedded, so no checkout is
//! needed.

use crate::lang::Text;
use crate::model::{Faults, Goal};
use crate::usage::{self, Code, Usage};

/// One exercise: a buggy program, and the rules by which the judge checks the learner's fix.
pub(crate) struct Exercise {
    /// The position in [`EXERCISES`], counted from 1.
    pub(crate) number: usize,
    /// The name of the starter, without its extension.
    pub(crate) file: &'static str,
    pub(crate) goal: Goal,
    pub(crate) faults: Faults,
    pub(crate) title: Text,
    pub(crate) task: Text,
    /// The [`HELPER`] functions and values that the fix needs.
    pub(crate) calls: &'static [Usage],
    /// The buggy program that the learner starts from.
    pub(crate) starter: Code,
    pub(crate) solution: Code,
}

/// Embeds a file in each programming language, as a [`Code`].
macro_rules! code {
    ($file:literal) => {
        [
            include_str!(concat!("../python/", $file, ".py")),
            include_str!(concat!("../rust/", $file, ".rs")),
            include_str!(concat!("../javascript/", $file, ".mjs")),
        ]
    };
}

/// Builds a task's [`Text`], appending the sentence about releasing locks.
macro_rules! task {
    ($en:literal, $es:literal,) => {
        [concat!($en, " Release any lock that you take."), concat!($es, " Libera todo bloqueo que tomes.")]
    };
}

/// The client library that all starters import: `shop.py`, `shop.rs` or `shop.mjs`.
pub(crate) const HELPER: Code = code!("shop");
/// The HTTP API reference that `last-ticket exercise calls` prints.
pub(crate) const CALLS: Text = [include_str!("../calls/en.md"), include_str!("../calls/es.md")];

pub(crate) static EXERCISES: [Exercise; 7] = [
    Exercise {
        number: 1,
        file: "01-race",
        goal: Goal::Seat,
        faults: Faults::None,
        title: ["The race", "La carrera"],
        task: task![
            "One seat is left. Ana and Ben each run a copy of this program at the same moment. Each write \
             that the shop accepts sells a ticket. Change the program so that exactly one of them gets a \
             ticket.",
            "Queda un asiento. Ana y Ben ejecutan cada uno una copia de este programa al mismo tiempo. Cada \
             escritura que la tienda acepta vende un boleto. Cambia el programa para que exactamente uno de \
             los dos reciba un boleto.",
        ],
        calls: &[usage::LOCK, usage::UNLOCK],
        starter: code!("01-race"),
        solution: code!("01-race-solution"),
    },
    Exercise {
        number: 2,
        file: "02-released-early",
        goal: Goal::Seat,
        faults: Faults::None,
        title: ["Released too early", "Liberado demasiado pronto"],
        task: task![
            "This program reads under a lock and writes under a lock. Still, Ana and Ben can both get the \
             last seat. Change it so that exactly one of them gets a ticket.",
            "Este programa lee con un bloqueo y escribe con un bloqueo. Aun así, Ana y Ben pueden conseguir \
             los dos el último asiento. Cámbialo para que exactamente uno reciba un boleto.",
        ],
        calls: &[usage::LOCK, usage::UNLOCK],
        starter: code!("02-released-early"),
        solution: code!("02-released-early-solution"),
    },
    Exercise {
        number: 3,
        file: "03-paused-holder",
        goal: Goal::Seat,
        faults: Faults::LongPause,
        title: ["The paused holder", "El titular en pausa"],
        task: task![
            "Now the holder of a lock can be paused between any two calls. Its lock expires, and the other \
             buyer buys the last seat. Then the first one continues, and does not know of the pause. Sell \
             exactly one ticket.",
            "Ahora el titular de un bloqueo puede quedar en pausa entre dos llamadas cualesquiera. Su \
             bloqueo caduca y el otro comprador se lleva el último asiento. Luego el primero continúa, sin \
             saber de la pausa. Vende exactamente un boleto.",
        ],
        calls: &[usage::TOKEN, usage::WRITE_TOKEN],
        starter: code!("03-paused-holder"),
        solution: code!("03-paused-holder-solution"),
    },
    Exercise {
        number: 4,
        file: "04-writes-first",
        goal: Goal::Seat,
        faults: Faults::AnyPause,
        title: ["The paused holder who writes first", "El titular en pausa que escribe primero"],
        task: task![
            "This program sends its fencing token with the write. But now the paused holder can continue at \
             any moment, also before the next holder has written. Sell exactly one ticket.",
            "Este programa envía su fencing token al escribir. Pero ahora el titular en pausa puede \
             continuar en cualquier momento, incluso antes de que escriba el siguiente. Vende exactamente un \
             boleto.",
        ],
        calls: &[usage::VERSION, usage::WRITE_VERSION],
        starter: code!("04-writes-first"),
        solution: code!("04-writes-first-solution"),
    },
    Exercise {
        number: 5,
        file: "05-double-click",
        goal: Goal::SamePurchase,
        faults: Faults::None,
        title: ["The double click", "El doble clic"],
        task: task![
            "Ana clicks twice, so two copies of this program pay for the same purchase. Charge her card \
             exactly once, and record the payment.",
            "Ana hace clic dos veces, así que dos copias de este programa pagan la misma compra. Cobra a su \
             tarjeta exactamente una vez y registra el pago.",
        ],
        calls: &[usage::LOCK, usage::UNLOCK, usage::PURCHASE],
        starter: code!("05-double-click"),
        solution: code!("05-double-click-solution"),
    },
    Exercise {
        number: 6,
        file: "06-lost-reply",
        goal: Goal::OwnPurchase,
        faults: Faults::Losses,
        title: ["The lost reply", "La respuesta perdida"],
        task: task![
            "Ana and Ben each pay for their own purchase. A charge can end with a timeout: the request \
             or the reply was lost, and you cannot know which. Charge each card exactly once, and record \
             both payments. An outage can last for many tries. After three, you may stop and record \
             nothing: the buyer then runs the program again.",
            "Ana y Ben pagan cada uno su propia compra. Un cobro puede quedar sin respuesta: se perdió la \
             petición o la respuesta, y no puedes saber cuál. Cobra a cada tarjeta exactamente una vez y \
             registra los dos pagos. Una caída puede durar muchos intentos. Tras tres, puedes terminar sin \
             registrar nada: el comprador ejecutará el programa otra vez.",
        ],
        calls: &[usage::CHARGE, usage::PURCHASE],
        starter: code!("06-lost-reply"),
        solution: code!("06-lost-reply-solution"),
    },
    Exercise {
        number: 7,
        file: "07-two-locks",
        goal: Goal::TwoEvents,
        faults: Faults::None,
        title: ["Two locks in opposite order", "Dos bloqueos en orden opuesto"],
        task: task![
            "Ana wants rock and jazz. Ben wants jazz and rock. Each event has one seat left. One buyer must \
             get both tickets, the other none, and both programs must end. The program must also work for \
             carts that share only one event.",
            "Ana quiere rock y jazz. Ben quiere jazz y rock. A cada evento le queda un asiento. Un comprador \
             debe recibir los dos boletos, el otro ninguno, y los dos programas deben terminar. El programa \
             también debe funcionar con carritos que solo tienen un evento en común.",
        ],
        calls: &[usage::LOCK, usage::UNLOCK, usage::EVENTS],
        starter: code!("07-two-locks"),
        solution: code!("07-two-locks-solution"),
    },
];
