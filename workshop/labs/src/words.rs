//! Most of the texts that the labs print, in English and Spanish. A `TO_` text is the prompt that leads to
//! the next screen.

/// English and Spanish, in the order of [`exercises::Lang`].
pub(crate) type Text = [&'static str; 2];

/// Defines a [`Text`] constant for each `NAME: "English", "Spanish";`.
macro_rules! words {
    ($($name:ident: $en:literal, $es:literal;)+) => { $(pub(crate) const $name: Text = [$en, $es];)+ };
}
pub(crate) use words;

words! {
    // Before and after a lab
    LAB: "Lab", "Laboratorio";
    START: "Start with:", "Para empezar:";
    YOUR_GUESS: "Your guess?", "¿Qué crees?";
    GUESSED_RIGHT: "Your guess was right. The answer is", "Acertaste. La respuesta es la";
    GUESSED_WRONG: "Your guess was wrong. The right answer is", "No acertaste. La respuesta correcta es la";
    RIGHT_ANSWER: "The right answer is", "La respuesta correcta es la";
    RIGHT_ON_PAGE: "The right answer is:", "La respuesta correcta es:";
    STARTING: "Starting a shop on free ports, with its data in a temporary folder …",
        "Iniciando una tienda en puertos libres, con sus datos en una carpeta temporal …";
    NOT_TARGET: "This lab ends a part of the shop, so it does not use the shop of --target.",
        "Este laboratorio detiene una parte de la tienda, así que no usa la tienda de --target.";
    WATCH:
        "Open this page to show the lab to others:",
        "Abre esta página para mostrar el laboratorio a otros:";
    WATCH_LOG: "Open this page to watch the members:", "Abre esta página para observar a los miembros:";
    START_SALE:
        "The page shows the log of each member: its list of requests for locks. An entry is dashed until a \
         majority has it.\n\
         Press Enter to start the sale.",
        "La página muestra el registro de cada miembro: su lista de peticiones de bloqueo. Una entrada tiene \
         borde discontinuo hasta que la tiene la mayoría.\n\
         Pulsa Enter para empezar la venta.";
    MORE: "Press Enter to read on.", "Pulsa Enter para seguir leyendo.";
    BY_HAND: "By hand, in bash:", "A mano, en bash:";
    AT_THE_END: "At the end:", "Para terminar:";
    CANNOT_RUN: "The lab could not run:", "El laboratorio no pudo ejecutarse:";
    NO_LAB: "there is no lab", "no existe el laboratorio";
    ALL_LABS: "lists all labs", "muestra todos";
    NO_SHOP: "no shop responds there. Start one with `last-ticket`, or leave out --target",
        "ahí no responde ninguna tienda. Inicia una con `last-ticket`, o quita --target";
    NO_FAULTS: "this shop was started without faults, which the labs need",
        "esta tienda se inició sin los fallos simulados que necesitan los laboratorios";
    NEEDS_LOCK_TOKEN:
        "this lab calls the lock cluster, and needs its token in LOCK_CLIENT_TOKEN if it has one",
        "este laboratorio llama al clúster de bloqueo, y necesita su token en LOCK_CLIENT_TOKEN si lo tiene";
    STOPPED: "it was stopped", "se detuvo";

    // Table headers
    OF: "of", "de";
    SEATS: "seats", "asientos";
    SOLD: "sold", "vendidos";
    SOLD_SO_FAR: "sold so far", "total vendido";
    OVERSOLD: "oversold", "vendidos de más";
    TICKETS: "tickets", "boletos";
    SEATS_HELD: "seats reserved", "asientos reservados";
    REFUSED_BY: "refused by", "lo rechaza";
    CHARGES: "charges", "cobros";
    BUYER: "buyer", "comprador";
    RESPONSE: "response", "respuesta";
    BUYERS_SERVED: "buyers served", "atendidos";
    TIME: "time", "tiempo";
    NEXT_WAITS: "the next one waits", "el siguiente espera";
    MEMBER: "member", "miembro";
    TERM: "term", "mandato";
    LAST_ENTRY: "last entry", "última entrada";
    COMMITTED: "committed up to", "confirmado hasta";

    // Row labels
    CUT_OFF: "(isolated)", "(aislado)";
    LEADER: "(leader)", "(líder)";
    NO_LOCK: "without a lock", "sin bloqueo";
    LOCK: "with a distributed lock", "con un bloqueo distribuido";
    RELEASED_EARLY: "lock released before the write", "bloqueo liberado antes de escribir";
    RELEASED_AFTER_WRITE: "lock released after the write", "bloqueo liberado después de escribir";
    ONE_INSTANCE: "a mutex, one instance", "un mutex, una instancia";
    TWO_INSTANCES: "a mutex each, two instances", "un mutex en cada una, dos instancias";
    BEFORE_CUT: "the last one before the cut", "el último antes del corte";
    AFTER_CUT: "the first one after the cut", "el primero tras el corte";
    BEN_FIRST: "no check, Ben writes first", "sin control, Ben escribe antes";
    ANA_FIRST: "no check, Ana writes first", "sin control, Ana escribe antes";
    BEN_FIRST_CHECKED: "checked, Ben writes first", "con control, Ben escribe antes";
    ANA_FIRST_CHECKED: "checked, Ana writes first", "con control, Ana escribe antes";
    KEY_LOCK: "with a lock on the purchase key", "con un bloqueo de la clave de compra";
    FRESH_KEY: "a new payment key for each try", "una clave de pago nueva en cada intento";
    STABLE_KEY: "the same payment key for each try", "la misma clave de pago en cada intento";
    CONDITION: "Ana, with the condition", "Ana, con la condición";
    BEN_LOCKS: "Ben, with lock and check", "Ben, con bloqueo y control";
    RECONNECTED: "the members reconnect", "los miembros se reconectan";
    BEN_AGAIN: "Ben tries again", "Ben lo intenta otra vez";
    ONE_BY_ONE:
        "seats locked one by one, in opposite order",
        "asientos bloqueados uno por uno, en orden contrario";
    TOGETHER: "both seats locked in one request", "los dos asientos bloqueados en una petición";
    LOCK_EACH: "one lock for each event", "un bloqueo por evento";
    LOCK_ALL: "one lock for all events", "un bloqueo para todos los eventos";
    CRASHED: "checkout dies", "checkout muere";
    LATER: "later", "después";
    TRIES_AGAIN: "Ana tries again", "Ana lo intenta otra vez";
    SESSION: "session of", "sesión de";

    // Outcomes and steps
    TICKET: "ticket", "boleto";
    SOLD_OUT: "sold out", "agotado";
    NO_RESPONSE: "no response", "sin respuesta";
    READS: "reads", "lee";
    WRITES: "writes", "escribe";
    NOTHING: "nothing", "nada";
    TOKEN: "the token", "el token";
    VERSION: "the version", "la versión";
    UNKNOWN: "unknown", "desconocido";
    LOCKS: "locks", "recibe el bloqueo";
    FREE: "free", "libre";
    VERSION_IS: "version", "versión";
    EXPIRES: "(paused; her lock expires)", "(en pausa; su bloqueo caduca)";
    ACCEPTED: "→ accepted", "→ aceptada";
    OLD_TOKEN: "→ refused: old token", "→ rechazada: token antiguo";
    OLD_VERSION: "→ refused: old version", "→ rechazada: versión antigua";
    NO_STEP: "unknown: no step was reported", "desconocido: paso sin informe";

    // Lab 5
    STEPS: "The steps that the shop reported", "Los pasos según la tienda";
    TO_CHECKS: "Press Enter to add these two checks.", "Pulsa Enter para añadir estos dos controles.";
    TWO_CHECKS: "Now the database checks each write: it compares the token and the version with those in \
         the event's row.",
        "Ahora la base de datos controla cada escritura: compara el token y la versión con los de la fila \
         del evento.";
    TO_STEPS: "Press Enter to see a checked sale step by step.",
        "Pulsa Enter para ver paso a paso una venta con control.";
    TO_OTHER_STEPS: "Press Enter to see the other one.", "Pulsa Enter para ver la otra.";
    TO_SQL: "Press Enter to see the SQL.", "Pulsa Enter para ver el SQL.";
    SQL_REPORTED: "For your own shop. Ours ran the last two checks:",
        "Para tu tienda. La nuestra usó los dos últimos controles:";
    SQL_UNKNOWN:
        "For your own shop. Whether ours ran the checks is unknown: its inner ports did not report them.",
        "Para tu tienda. No se sabe si la nuestra usó los controles: sus puertos internos no lo dicen.";
    SQL_ADVICE:
        "Copy it with its whole recipe, in docs/repair.md. Every program that writes this row must \
         increment the version, and add to or subtract from the stored stock, never below 0.",
        "Cópialo con su receta completa, en docs/repair.md. Todo programa que escriba esta fila debe \
         incrementar la versión, y sumar o restar al inventario guardado, sin bajar de 0.";

    // Lab 1
    ALL_ORDERS: "The smallest race has one seat and two buyers. Each reads and writes the number of free \
         seats. These are all orders of their steps.",
        "La carrera más pequeña tiene un asiento y dos compradores. Cada uno lee y escribe el número de \
         asientos libres. Estas son todas las secuencias de sus pasos.";
    SELL_TWICE: "orders sell the seat twice: those in which both buyers read before one of them writes. \
         They happen only if the two come at nearly the same moment.",
        "secuencias venden el asiento dos veces: aquellas en las que los dos leen antes de que uno \
         escriba. Solo ocurren si los dos llegan casi a la vez.";

    // Lab 3
    CROWD: "First, 100 buyers come at once. Without a lock, many read the same number of free seats.",
        "Primero llegan 100 compradores a la vez. Sin bloqueo, muchos leen el mismo número de asientos \
         libres.";

    // Lab 4
    BEFORE_RECONNECTING: "Look at the log on the page: the new entry of the isolated member stays dashed.\n\
         Press Enter to reconnect it.",
        "Mira el registro en la página: la entrada nueva del miembro aislado sigue con borde discontinuo.\n\
         Pulsa Enter para reconectarlo.";
    AFTER_RECONNECTING: "An entry of the new leader replaces it.\n\
         Press Enter to show the result on the page.",
        "Una entrada del líder nuevo la reemplaza.\n\
         Pulsa Enter para mostrar el resultado en la página.";
    LOGS_DIFFER: "Each member has a log, its list of requests for locks. An entry is committed when a \
         majority has it, so the isolated member commits nothing. The others continue in a higher term, \
         which is the number of their election.",
        "Cada miembro tiene un registro, su lista de peticiones de bloqueo. Una entrada se confirma cuando \
         la tiene la mayoría, así que el miembro aislado no confirma nada. Los otros siguen en un mandato \
         más alto, que es el número de su elección.";
    TO_RECONNECT: "Press Enter to reconnect the member.", "Pulsa Enter para reconectar el miembro.";
    LOGS_AGREE: "The member has taken the entries of the new leader.",
        "El miembro tomó las entradas del líder nuevo.";

    // Lab 9
    ONE_LOCK: "Second half: one lock for everything", "Segunda parte: un bloqueo para todo";
    FOUR_EVENTS: "One lock for everything also prevents deadlocks, but it has a price. Four buyers want \
         four different events, and each holds a lock for half a second.",
        "Un bloqueo para todo también evita los deadlocks, pero tiene un precio. Cuatro compradores \
         quieren cuatro eventos distintos, y cada uno tiene un bloqueo medio segundo.";
    WHY_ONE_LOCK_IS_SLOW:
        "With one lock for all events, the buyers wait for each other, which takes at least 4 × \
         0.5 = 2 seconds. Lock only what you write.",
        "Con un bloqueo para todos los eventos, cada comprador espera a los demás, y eso tarda al menos 4 \
         × 0.5 = 2 segundos. Pide solo el bloqueo de lo que escribes.";

    // Lab 11
    COMPILING: "Compiling article.go …", "Compilando article.go …";
    GET_GO:
        "Install Go (https://go.dev/dl) to see the same with article.go. The version with etcd is in \
         workshop/labs/en/lab-11.md.",
        "Instala Go (https://go.dev/dl) para ver lo mismo con article.go. La versión con etcd está en \
         workshop/labs/es/lab-11.md.";
}
