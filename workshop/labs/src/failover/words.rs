//! What the second half of lab 4 prints, in English and Spanish.

use crate::words::{Text, words};

words! {
    TITLE: "Second half: Raft or Redis?", "Segunda parte: ¿Raft o Redis?";
    STEPS:
        "Many teams keep their locks in the data store Redis. Its leader copies each lock to a follower. One \
         seat is left, and Redis and Raft get these steps:\n\
         1. In some sales, all links between the lock servers are cut.\n\
         2. Ana asks for the lock, once.\n\
         3. When she has her response, the leader fails, and a follower takes over. Raft's followers can now \
         reach each other.\n\
         4. Ben asks for the lock, before Ana has written. Then each holder who saw the seat free writes.\n\
         The database accepts every write. Please wait …",
        "Muchos equipos guardan sus bloqueos en el almacén de datos Redis. Su líder copia cada bloqueo a un \
         seguidor. Queda un asiento, y Redis y Raft pasan por estos pasos:\n\
         1. En algunas ventas, se cortan todos los enlaces entre los servidores de bloqueo.\n\
         2. Ana pide el bloqueo, una sola vez.\n\
         3. Cuando tiene su respuesta, el líder falla y un seguidor lo sustituye. Los seguidores de Raft \
         ya pueden comunicarse.\n\
         4. Ben pide el bloqueo antes de que Ana escriba. Después escribe cada titular que vio el asiento \
         libre.\n\
         La base de datos acepta toda escritura. Espera …";
    TO_RESULT: "Press Enter to see the result.", "Pulsa Enter para ver el resultado.";

    // Row labels and cells
    REDIS_INTACT: "Redis, link intact", "Redis, con enlace";
    REDIS_CUT: "Redis, link cut", "Redis, sin enlace";
    RAFT_INTACT: "Raft, links intact", "Raft, con enlaces";
    RAFT_CUT: "Raft, all links cut", "Raft, sin ningún enlace";
    REDIS_CHECKED: "Redis, link cut, checked write", "Redis, sin enlace, con control";
    GRANTED: "gets the lock", "recibe el bloqueo";
    TAKEN: "must wait", "debe esperar";
    NOT_GRANTED: "gets an error", "recibe un error";

    // The explanation
    WHY: "Redis grants a lock first, and copies it later. With the link, the copy arrived in time, so Ben \
         had to wait. Without it, the new leader did not know Ana's lock, and granted it again.",
        "Redis concede el bloqueo primero y lo copia después. Con el enlace, la copia llegó a tiempo, y \
         Ben tuvo que esperar. Sin él, el líder nuevo no conocía el bloqueo de Ana, y lo concedió otra \
         vez.";
    WHY_RAFT: "Raft grants a lock only when a majority has it, and only a member that has it can win the \
         election. So the new leader knew Ana's lock, and Ben had to wait.",
        "Raft solo concede un bloqueo cuando lo tiene la mayoría, y solo un miembro que lo tiene puede ganar \
         la elección. Por eso, el líder nuevo conocía el de Ana, y Ben tuvo que esperar.";
    WHY_ERROR: "With all links cut, there was no majority, so Ana's request gave up after 4 seconds. Ben was \
         then the only holder.",
        "Sin ningún enlace no había mayoría, así que la petición de Ana se rindió a los 4 segundos. Después, \
         Ben fue el único titular.";

    // The sale with a checked write
    TO_CHECK: "Press Enter to repair the sale with Redis.", "Pulsa Enter para reparar la venta con Redis.";
    CHECK: "Now the database checks each write, and refuses it if the seat has changed since the read.",
        "Ahora la base de datos controla cada escritura, y la rechaza si el asiento cambió desde la \
         lectura.";
    WHY_CHECK: "Both still got the lock, but the database refused Ben's write. Raft needs this check, \
         too, because a lock can expire.",
        "Los dos recibieron el bloqueo, pero la base de datos rechazó la escritura de Ben. Raft también \
         necesita este control, porque un bloqueo puede caducar.";

    // When Redis is unavailable
    LEFT_OUT:
        "Left out: the second half, in which Raft and Redis lose their leaders while a buyer holds a lock. \
         Its page is workshop/labs/en/lab-04.md.",
        "Se omitió la segunda parte, en la que Raft y Redis pierden a su líder mientras alguien tiene un \
         bloqueo. Su página es workshop/labs/es/lab-04.md.";
    GET_REDIS:
        "To run it, install redis-server (`apt install redis-server` or `brew install redis`), or take the \
         workshop with Docker.",
        "Para ejecutarla, instala redis-server (`apt install redis-server` o `brew install redis`), o haz el \
         taller con Docker.";
    NO_START:
        "The lab could not start its Redis servers:",
        "El laboratorio no pudo iniciar sus servidores Redis:";
}
