//! The words of lab 13, in English and Spanish.

use crate::words::{Word, words};

words! {
    ORDER: "Each sale has the same order of steps: Ana buys, Ben buys, Ana commits, Ben commits. If the database \
         makes Ben wait, he continues after Ana's commit. There are three usual ways to buy.",
        "Cada venta sigue el mismo orden: compra Ana, compra Ben, commit de Ana, commit de Ben. Si la base de \
         datos hace esperar a Ben, él sigue tras el commit de Ana. Hay tres formas usuales de comprar.";
    COUNTER: "counter: read the free seats, then write one less",
        "contador: leer los asientos libres y escribir uno menos";
    COUNT: "count: count the tickets, then insert the next one",
        "conteo: contar los boletos e insertar el siguiente";
    STATEMENT: "statement: count and insert in one statement",
        "sentencia: contar e insertar en una sola sentencia";
    TICKETS: "The isolation level says how strictly the database separates transactions. The default is read \
         committed. Tickets sold for 1 seat:",
        "El nivel de aislamiento dice cuánto separa la base de datos las transacciones. El nivel por defecto \
         es read committed. Boletos vendidos para 1 asiento:";
    ERROR_40001: "40001 is the error with which PostgreSQL refused Ben. He retried his whole transaction, and found \
         the seat sold.",
        "40001 es el error con el que PostgreSQL rechazó a Ben. Él repitió toda su transacción y encontró el \
         asiento vendido.";
    TO_REPAIRS: "Press Enter to repair the code.",
        "Pulsa Enter para reparar el código.";
    CONDITION: "Always subtract from the stored value, with a condition. Sell only if this has changed a row.",
        "Resta siempre del valor guardado, con una condición. Vende solo si esto cambió una fila.";
    CONSTRAINT: "Add a constraint. Both buyers choose seat number 1, and the database refuses the second ticket.",
        "Añade una restricción. Los dos eligen el asiento número 1, y la base de datos rechaza el segundo boleto.";
    ROW_LOCK: "If you must read first, also lock the row that you change. Ben's read waits for Ana's \
         commit.",
        "Si debes leer antes, bloquea además la fila que cambias. La lectura de Ben espera el \
         commit de Ana.";
    REPAIRED: "Tickets sold for 1 seat, with these repairs:",
        "Boletos vendidos para 1 asiento, con estos arreglos:";
    ERROR_23505: "23505 is the error of the unique constraint.",
        "23505 es el error de la restricción unique.";
    TO_MISTAKES: "Press Enter to see repairs that only look right.",
        "Pulsa Enter para ver arreglos que solo parecen correctos.";
    MISTAKES: "These repairs can still sell 2 tickets:",
        "Estos arreglos aún pueden vender 2 boletos:";
    WHY_MISTAKES: "counter: `check (available >= 0)` has nothing to refuse, because both buyers write 0.\n\n\
         count: each buyer first locks the event's row, but does not change it. Under repeatable read, Ben \
         waits, and then counts the tickets as they were before his wait.\n\n\
         statement: with the lock inside the same statement, that also happens under read committed.",
        "contador: `check (available >= 0)` no rechaza nada, porque los dos escriben 0.\n\n\
         conteo: cada uno bloquea primero la fila del evento, pero no la cambia. Con repeatable read, Ben \
         espera y luego cuenta los boletos como estaban antes de su espera.\n\n\
         sentencia: con el bloqueo dentro de la misma sentencia, eso también pasa con read committed.";
    NOT_INSTALLED: "The lab found no PostgreSQL, so it ran only on SQLite.",
        "El laboratorio no encontró PostgreSQL, así que solo usó SQLite.";
    NOT_STARTED: "The lab ran only on SQLite, because the installed PostgreSQL did not start:",
        "El laboratorio solo usó SQLite, porque el PostgreSQL instalado no arrancó:";
    NOT_MEASURED: "This table was NOT measured now. It has the tickets that PostgreSQL sold for 1 seat in our tests, \
         under each isolation level. The default is read committed.",
        "Esta tabla NO se midió ahora. Tiene los boletos que PostgreSQL vendió para 1 asiento en nuestras \
         pruebas, con cada nivel de aislamiento. El nivel por defecto es read committed.";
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
