//! The words of lab 13, in English and Spanish.

use crate::words::{Word, words};

words! {
    ORDER: "The order is always: Ana buys, Ben buys, Ana commits, Ben commits. If Ben must wait, he continues \
         after Ana's commit. There are three usual ways to buy.",
        "El orden es siempre: compra Ana, compra Ben, commit de Ana, commit de Ben. Si Ben debe esperar, \
         sigue tras el commit de Ana. Hay tres formas usuales de comprar.";
    COUNTER: "counter: read the free seats, then write one less",
        "contador: leer los asientos libres y escribir uno menos";
    COUNT: "count: count the tickets, then insert the next one",
        "conteo: contar los boletos e insertar el siguiente";
    STATEMENT: "statement: count and insert in one statement",
        "sentencia: contar e insertar en una sola sentencia";
    LEVELS: "The isolation level says what a transaction sees of the others:\n\
         - read committed (default): each statement sees what was committed before it. To change or lock a \
         row that another transaction is changing, it waits, and then reads that row again, but no other.\n\
         - repeatable read: all statements see the same data as the first one. To change or lock a row that \
         another transaction has changed since then is an error.\n\
         - serializable: it is also an error if the result could not happen with one buyer after \
         the other.",
        "El nivel de aislamiento dice qué ve una transacción de las otras:\n\
         - read committed (por defecto): cada sentencia ve los commits anteriores a ella. Para cambiar una \
         fila que otra está cambiando, o pedir su bloqueo, espera y relee esa fila, pero ninguna otra.\n\
         - repeatable read: todas las sentencias ven los mismos datos que la primera. Si otra transacción \
         cambió una fila desde entonces, cambiarla o pedir su bloqueo es un error.\n\
         - serializable: también es un error si el resultado no podría darse con un comprador tras otro.";
    TICKETS: "Tickets sold for 1 seat, and Ben's error:",
        "Boletos vendidos para 1 asiento, y el error de Ben:";
    ERROR_40001: "With 2 tickets, both saw the seat free. Repeatable read stops only the counter, because only there \
         do both change the same row. After the error 40001, Ben retried his whole transaction, and found \
         the seat sold.",
        "Con 2 boletos, los dos vieron el asiento libre. Repeatable read solo detiene al contador, porque \
         solo ahí los dos cambian la misma fila. Tras el error 40001, Ben repitió toda su transacción y \
         encontró el asiento vendido.";
    TO_REPAIRS: "Press Enter to repair the code.",
        "Pulsa Enter para reparar el código.";
    CONDITION: "Always subtract from the stored value, with a condition. Sell only if this has changed a row.",
        "Resta siempre del valor guardado, con una condición. Vende solo si esto cambió una fila.";
    CONSTRAINT: "Add a constraint, a rule that the database enforces. Both buyers choose seat number 1, and this \
         rule refuses the second ticket.",
        "Añade una restricción, una regla que impone la base de datos. Los dos eligen el asiento número 1, \
         y esta regla rechaza el segundo boleto.";
    ROW_LOCK: "If you must read first, add a row lock on the row that you change. The next buyer's \
         read waits for it.",
        "Si debes leer antes, añade un bloqueo de fila sobre la fila que cambias. La lectura del siguiente \
         comprador lo espera.";
    REPAIRED: "Tickets sold for 1 seat, with these repairs:",
        "Boletos vendidos para 1 asiento, con estos arreglos:";
    ERROR_23505: "Where Ben has no error, he waited for Ana's commit, and then saw 0 free seats. 23505 is \
         the error of the constraint; serializable reports it as 40001 here. After either error, retry the \
         whole transaction with its read, as Ben did.",
        "Donde Ben no tiene error, esperó el commit de Ana y después vio 0 asientos libres. 23505 es el \
         error de la restricción; aquí serializable lo informa como 40001. Tras cualquiera de los dos \
         errores, repite toda la transacción con su lectura, como hizo Ben.";
    TO_MISTAKES: "Press Enter to see repairs that only look right.",
        "Pulsa Enter para ver arreglos que solo parecen correctos.";
    MISTAKES: "These repairs can still sell 2 tickets:",
        "Estos arreglos aún pueden vender 2 boletos:";
    WHY_MISTAKES: "counter: the constraint `check (available >= 0)` refuses nothing, because both buyers write 0.\n\n\
         count: each buyer first locks the event's row, but does not change it. Ben waits, and then counts. \
         Under read committed, he sees Ana's ticket. Under repeatable read, he sees the data from before \
         his wait.\n\n\
         statement: the lock and the count are one statement, which sees the data from before its wait.",
        "contador: la restricción `check (available >= 0)` no rechaza nada, porque los dos escriben 0.\n\n\
         conteo: cada uno toma primero el bloqueo de la fila del evento, pero no la cambia. Ben espera y \
         luego cuenta. Con read committed, ve el boleto de Ana. Con repeatable read, ve los datos de antes \
         de su espera.\n\n\
         sentencia: el bloqueo y el conteo son una sola sentencia, que ve los datos de antes de su espera.";
    NOT_INSTALLED: "The lab found no PostgreSQL, so it ran only on SQLite.",
        "El laboratorio no encontró PostgreSQL, así que solo usó SQLite.";
    NOT_STARTED: "The lab ran only on SQLite, because the installed PostgreSQL did not start:",
        "El laboratorio solo usó SQLite, porque el PostgreSQL instalado no arrancó:";
    NOT_MEASURED: "This table was NOT measured now. It has the tickets that PostgreSQL sold for 1 seat in our tests.",
        "Esta tabla NO se midió ahora. Tiene los boletos que PostgreSQL vendió para 1 asiento en nuestras \
         pruebas.";
    RECORDED: "PostgreSQL (recorded)",
        "PostgreSQL (guardado)";
    GET_POSTGRES: "To measure it and see the repairs, do one of these:\n\
         - install it: sudo apt install postgresql\n\
         - or on a Mac: brew install postgresql@17\n\
         - add --database-url postgres://USER@HOST/DATABASE\n\
         - run docker compose run --rm workshop lab 13",
        "Para medirla y ver los arreglos, elige una opción:\n\
         - instálalo: sudo apt install postgresql\n\
         - o en una Mac: brew install postgresql@17\n\
         - añade --database-url postgres://USUARIO@HOST/BASE\n\
         - ejecuta docker compose run --rm workshop lab 13 --lang es";
    NOT_POSTGRES: "the URL must begin with postgres://",
        "la URL debe empezar con postgres://";
}
