//! The hints of the exercises.
//!
//! The first hint asks a question about the interleaving (for learners, the *order*) in which the starter
//! program fails. The second explains the cause. Only the third says what to change.

use crate::catalogue::EXERCISES;
use crate::lang::Text;

/// The number of hints for each exercise.
pub const HINTS: usize = 3;

/// The hints, indexed by exercise, then by step, then by language.
pub(crate) static BY_EXERCISE: [[Text; HINTS]; EXERCISES.len()] = [
    // 1. The race
    [
        [
            "Look at the order that the judge shows. What does Ben read, and what has Ana already decided \
             at that moment?",
            "Mira el orden que muestra el juez. ¿Qué lee Ben, y qué ha decidido ya Ana en ese momento?",
        ],
        [
            "Ben can read between Ana's read and her write. A sleep or a second read only moves this gap. \
             Ben must wait until Ana has done both. Which call of the shop makes a buyer wait?",
            "Ben puede leer entre la lectura y la escritura de Ana. Una espera o una segunda lectura solo \
             mueve ese hueco. Ben debe esperar a que Ana termine las dos. ¿Qué llamada de la tienda hace \
             esperar a un comprador?",
        ],
        [
            "Call `lock` before the read and `unlock` after the write. Both buyers must use the same name \
             for the lock.",
            "Llama a `lock` antes de leer y a `unlock` después de escribir. Los dos deben usar el mismo \
             nombre de bloqueo.",
        ],
    ],
    // 2. Released too early
    [
        [
            "Find Ana's read and her write in the order that the judge shows. Who holds the lock between \
             them?",
            "Busca la lectura y la escritura de Ana en el orden que muestra el juez. ¿Quién tiene el \
             bloqueo entre las dos?",
        ],
        [
            "What you have read can change as soon as you release the lock. Taking the lock again does \
             not make the old number true.",
            "Lo que leíste puede cambiar en cuanto liberas el bloqueo. Tomarlo otra vez no hace que el \
             número antiguo vuelva a ser cierto.",
        ],
        [
            "Call `lock` once, before the read. Call `unlock` once, at the end, also if no seat was left.",
            "Llama a `lock` una sola vez, antes de leer. Llama a `unlock` una sola vez, al final, aunque \
             no quedara ningún asiento.",
        ],
    ],
    // 3. The paused holder
    [
        [
            "Ana writes after her lock has expired, and she cannot know that. Who else could notice that \
             her write is late?",
            "Ana escribe cuando su bloqueo ya caducó, y no puede saberlo. ¿Quién más podría notar que su \
             escritura llega tarde?",
        ],
        [
            "No check before the write helps, because the pause can come after the check. The shop must \
             refuse the late write. What did Ana and Ben get with their locks that shows who came later?",
            "Comprobar antes de escribir no sirve, porque la pausa puede llegar después. La tienda debe \
             rechazar la escritura tardía. ¿Qué recibieron Ana y Ben con su bloqueo que indica quién \
             llegó después?",
        ],
        [
            "`lock` returns a fencing token, a number that grows with each grant. Send it with `write`. \
             If the shop refuses the write, begin again with `lock`. The next exercise shows why the token \
             alone is not enough.",
            "`lock` devuelve un fencing token, un número que crece con cada concesión. Envíalo con `write`. \
             Si la tienda rechaza la escritura, empieza otra vez con `lock`. El siguiente ejercicio muestra \
             por qué el token solo no basta.",
        ],
    ],
    // 4. The paused holder who writes first
    [
        [
            "The shop refuses a token only if it has seen a higher one. Which tokens has it seen when Ana \
             writes?",
            "La tienda solo rechaza un token si ya vio uno mayor. ¿Qué tokens ha visto cuando Ana \
             escribe?",
        ],
        [
            "The shop accepts Ana's write, so the number that Ben has read is out of date. The shop must \
             either learn of Ben earlier, or notice that the stock has changed since his read.",
            "La tienda acepta la escritura de Ana, así que el número que leyó Ben ya no vale. La tienda \
             debe saber de Ben antes, o notar que el inventario cambió desde su lectura.",
        ],
        [
            "`read` also returns the version of the stock. Send that version with `write`. Or send your \
             token with `read` too, which works if requests share no token.",
            "`read` también devuelve la versión del inventario. Envía esa versión con `write`. O envía tu \
             token también con `read`: sirve si nadie lo comparte.",
        ],
    ],
    // 5. The double click
    [
        [
            "The card is already charged when the second click looks up the payment. Why does it find \
             none?",
            "La tarjeta ya se cobró cuando el segundo clic consulta el pago. ¿Por qué no lo encuentra?",
        ],
        [
            "This is the same race as before: both copies look before one of them records. The second \
             click must wait for the first. What do the two clicks have in common?",
            "Es la misma carrera de antes: las dos copias consultan antes de que una registre el pago. \
             El segundo clic debe esperar al primero. ¿Qué tienen en común los dos clics?",
        ],
        [
            "Use the id of the purchase as the name of a lock. Hold it around all three calls: the \
             lookup, the charge and the record.",
            "Usa el identificador de la compra como nombre de un bloqueo. Consérvalo durante las tres \
             llamadas: la consulta, el cobro y el registro.",
        ],
    ],
    // 6. The lost reply
    [
        [
            "Ben does nothing in the order that the judge shows. What does Ana's program know after its \
             first charge, and what does the card gateway know?",
            "Ben no hace nada en el orden que muestra el juez. ¿Qué sabe el programa de Ana tras su \
             primer cobro, y qué sabe la pasarela de pago?",
        ],
        [
            "You must retry, and a lock does not protect you from your own retry. The card gateway needs \
             a way to tell a retry from a new payment.",
            "Tienes que reintentar, y un bloqueo no te protege de tu propio reintento. La pasarela de \
             pagos necesita distinguir un reintento de un pago nuevo.",
        ],
        [
            "`charge` takes a key, and charges once for each key. The key must be the same in each \
             attempt, and different for each purchase. The id of the purchase is such a key.",
            "`charge` acepta una clave y cobra una sola vez por clave. La clave debe ser igual en cada \
             intento y distinta para cada compra. El identificador de la compra sirve.",
        ],
    ],
    // 7. Two locks in opposite order
    [
        [
            "Which lock does each buyer hold at the end, and which one is each waiting for?",
            "¿Qué bloqueo tiene cada comprador al final, y cuál está esperando?",
        ],
        [
            "Each buyer waits for the other, because they began with different locks. Find a rule for the \
             first lock that both can follow without knowing of each other.",
            "Cada comprador espera al otro porque empezaron por bloqueos distintos. Busca una regla para \
             el primer bloqueo que los dos puedan seguir sin saber del otro.",
        ],
        [
            "Sort the events by name before you lock them. Then all buyers take their locks in the same \
             order.",
            "Ordena los eventos por nombre antes de bloquearlos. Así todos los compradores toman sus \
             bloqueos en el mismo orden.",
        ],
    ],
];
