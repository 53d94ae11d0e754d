//! The texts of lab 13 (isolation levels), in English and Spanish. A `TO_` text is the prompt that leads to
//! the next screen.

use crate::words::{Text, words};

words! {
    // The sale that answers the question
    ORDER: "Ana runs this code, and then Ben does, before her commit. A buyer who reads a free seat gets a \
         ticket, and writes one less.",
        "Ana ejecuta este código, y después Ben, antes del commit de ella. Quien lee un asiento libre \
         recibe un boleto, y escribe uno menos.";
    ONE_SEAT: "1 seat, 2 buyers", "1 asiento, 2 compradores";

    // The isolation levels
    TO_LEVELS: "Press Enter to try stricter settings.", "Pulsa Enter para probar ajustes más estrictos.";
    LEVELS: "The isolation level says what a transaction sees of the others:\n\
         - read committed (the default): each statement sees what was committed before it began.\n\
         - repeatable read: all statements see the same data as the first one. It is an error to change a \
         row that another transaction has changed since then.\n\
         - serializable: it is also an error if the result could not happen with one buyer after the \
         other.",
        "El nivel de aislamiento dice qué ve una transacción de las otras:\n\
         - read committed (por defecto): cada sentencia ve los commits anteriores a su inicio.\n\
         - repeatable read: todas las sentencias ven los mismos datos que la primera. Es un error cambiar \
         una fila que otra transacción cambió desde entonces.\n\
         - serializable: también es un error si el resultado no podría darse con un comprador tras otro.";
    COUNTER: "Call the code above \"counter\". These are its tickets for 1 seat:",
        "Llamemos «contador» al código anterior. Estos son sus boletos para 1 asiento:";
    ERROR_40001: "Ben changes the row that Ana has changed, so both stricter levels stop him with the \
         error 40001. He retries his whole transaction, and finds the seat sold.",
        "Ben cambia la fila que cambió Ana, así que los dos niveles más estrictos lo detienen con el error \
         40001. Repite toda su transacción y encuentra el asiento vendido.";

    // Two other ways to buy
    TO_COUNTING: "Press Enter to try two other ways to buy.",
        "Pulsa Enter para probar otras dos formas de comprar.";
    COUNT: "Other shops have no counter. The code \"count\" counts the tickets, and inserts one if a seat \
         is left:",
        "Otras tiendas no tienen contador. El código «conteo» cuenta los boletos, e inserta uno si queda \
         un asiento:";
    STATEMENT: "The code \"statement\" does both in one statement:",
        "El código «sentencia» hace las dos cosas en una sola sentencia:";
    SOLD: "Tickets sold for 1 seat:", "Boletos vendidos para 1 asiento:";
    WHY_COUNTING: "Ben cannot see Ana's ticket before her commit, even with one statement. Each inserts a \
         new row, so repeatable read finds no conflict. Only serializable notices that each has missed the \
         other's ticket.",
        "Ben no ve el boleto de Ana antes de su commit, ni con una sola sentencia. Cada uno inserta una \
         fila nueva, así que repeatable read no ve un conflicto. Solo serializable nota que ninguno vio el \
         boleto del otro.";

    // The repairs
    TO_REPAIRS: "Press Enter to repair the code.",
        "Pulsa Enter para reparar el código.";
    CONDITION: "Three repairs work at the default level. The first subtracts from the stored value, with a \
         condition. Sell only if this has changed a row.",
        "Tres arreglos funcionan en el nivel por defecto. El primero resta del valor guardado, con una \
         condición. Vende solo si esto cambió una fila.";
    CONSTRAINT: "The second is a constraint, a rule that the database enforces. This one allows only one \
         ticket for each seat number.",
        "El segundo es una restricción, una regla que impone la base de datos. Esta solo permite un boleto \
         por número de asiento.";
    ROW_LOCK: "The third is a row lock: the read locks the counter's row until the commit, so the next \
         buyer's read must wait.",
        "El tercero es un bloqueo de fila: la lectura retiene la fila del contador hasta el commit, y la \
         lectura del siguiente comprador debe esperar.";
    TO_RESULT: "Press Enter to see their results.", "Pulsa Enter para ver sus resultados.";
    ERROR_23505: "With the condition or `for update`, Ben waits for Ana's commit. After such a wait, \
         PostgreSQL makes an exception: it reads that row again, and finds 0 free seats. With `unique`, \
         both choose seat number 1, so Ben gets the error 23505. He retries, and finds the seat sold. That \
         works only if each ticket has the number of a real seat.",
        "Con la condición o con `for update`, Ben espera el commit de Ana. Tras esa espera, PostgreSQL hace \
         una excepción: relee esa fila, y encuentra 0 asientos libres. Con `unique`, los dos eligen el \
         asiento número 1, y Ben recibe el error 23505. Reintenta, y encuentra el asiento vendido. Eso solo \
         funciona si cada boleto tiene el número de un asiento real.";
    SEE_PAGE: "Some similar repairs only look right: see workshop/labs/en/lab-13.md.",
        "Otros arreglos solo parecen correctos: mira workshop/labs/es/lab-13.md.";

    // Only with `--details`
    REPAIRED: "The three repairs at each level:", "Los tres arreglos en cada nivel:";
    WHY_REPAIRED: "At the stricter levels, Ben may not change or lock the row that Ana has changed, so he \
         must retry. Serializable also reports the error of the constraint as 40001.",
        "En los niveles más estrictos, Ben no puede cambiar la fila que cambió Ana ni pedir su bloqueo, \
         así que debe reintentar. Serializable también informa el error de la restricción como 40001.";
    TO_MISTAKES: "Press Enter to see repairs that only look right.",
        "Pulsa Enter para ver arreglos que solo parecen correctos.";
    MISTAKES: "These repairs can still sell 2 tickets:",
        "Estos arreglos aún pueden vender 2 boletos:";
    WHY_MISTAKES:
        "counter: the constraint `check (available >= 0)` refuses nothing, because both buyers write 0.\n\n\
         count: each buyer first locks the event's row, but does not change it. Ben waits, and then counts. \
         Under read committed, he sees Ana's ticket. Under repeatable read, he sees the data from before his \
         wait.\n\n\
         statement: the lock and the count are one statement, which sees the data from before its wait.",
        "contador: la restricción `check (available >= 0)` no rechaza nada, porque los dos escriben 0.\n\n\
         conteo: cada uno toma primero el bloqueo de la fila del evento, pero no la cambia. Ben espera y \
         luego cuenta. Con read committed, ve el boleto de Ana. Con repeatable read, ve los datos de antes \
         de su espera.\n\n\
         sentencia: el bloqueo y el conteo son una sola sentencia, que ve los datos de antes de su espera.";

    // When PostgreSQL is unavailable
    NOT_INSTALLED: "The lab found no PostgreSQL, so it ran only on SQLite.",
        "El laboratorio no encontró PostgreSQL, así que solo usó SQLite.";
    NOT_STARTED: "The lab ran only on SQLite, because the installed PostgreSQL did not start:",
        "El laboratorio solo usó SQLite, porque el PostgreSQL instalado no arrancó:";
    NOT_MEASURED: "The lab could not use PostgreSQL, so its tables were NOT measured now. They come from \
         our tests.",
        "El laboratorio no pudo usar PostgreSQL, así que sus tablas NO se midieron ahora. Vienen de \
         nuestras pruebas.";
    RECORDED: "PostgreSQL (recorded)",
        "PostgreSQL (guardado)";
    GET_POSTGRES: "To measure the tables on PostgreSQL, do one of these:\n\
         - install it: sudo apt install postgresql\n\
         - or on a Mac: brew install postgresql@17\n\
         - add --database-url postgres://USER@HOST/DATABASE\n\
         - run docker compose run --rm workshop lab 13",
        "Para medir las tablas en PostgreSQL, elige una opción:\n\
         - instálalo: sudo apt install postgresql\n\
         - o en una Mac: brew install postgresql@17\n\
         - añade --database-url postgres://USUARIO@HOST/BASE\n\
         - ejecuta docker compose run --rm workshop lab 13 --lang es";
    NOT_POSTGRES: "the URL must begin with postgres://",
        "la URL debe empezar con postgres://";
}
