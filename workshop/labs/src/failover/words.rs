//! What the second half of lab 4 prints, in English and Spanish.

use crate::words::{Word, words};

words! {
    TITLE: "Second half: Raft or Redis?", "Segunda parte: ¿Raft o Redis?";
    STEPS: "The lab starts a Redis leader, its follower, and a separate shop. One seat is left. Redis and Raft get the same steps:\n\
            1. The leader loses its link to the followers.\n\
            2. Ana asks for the lock.\n\
            3. When she has her answer, a follower takes over.\n\
            4. Ben asks for the lock, before Ana has written.\n\
            The first sale leaves out step 1. Only the last one checks its write. Please wait …",
        "El laboratorio inicia un líder de Redis, su seguidor y otra tienda. Queda un asiento. Redis y Raft pasan por los mismos pasos:\n\
            1. El líder pierde el enlace con sus seguidores.\n\
            2. Ana pide el bloqueo.\n\
            3. Cuando tiene su respuesta, un seguidor toma el mando.\n\
            4. Ben pide el bloqueo antes de que Ana escriba.\n\
            La primera venta omite el paso 1. Solo la última controla su escritura. Espera …";
    REDIS_INTACT: "Redis, link intact", "Redis, con enlace";
    REDIS_CUT: "Redis, link cut", "Redis, sin enlace";
    RAFT_CUT: "Raft, link cut", "Raft, sin enlace";
    REDIS_CHECKED: "Redis, link cut, with the version check", "Redis, sin enlace, con control de versión";
    GRANTED: "gets the lock", "bloquea";
    TAKEN: "must wait", "debe esperar";
    NOT_GRANTED: "gets no lock", "no bloquea";
    WHY: "Redis grants a lock first, and copies it later, so the new leader granted Ana's lock again. Raft grants a lock only when a majority has it.",
        "Redis concede el bloqueo primero y lo copia después, así que el líder nuevo concedió otra vez el de Ana. Raft solo lo concede cuando lo tiene la mayoría.";
    CHECK: "The check in the write protects the seat: it refused Ben, although he had the lock. Raft needs it, too (lab 5). And no lock helps if the database fails over to an asynchronous copy.",
        "El control en la escritura protege el asiento: rechazó a Ben, aunque tenía el bloqueo. Raft también lo necesita (laboratorio 5). Y ningún bloqueo ayuda si una copia asíncrona reemplaza a la base de datos.";
    REMEDIES: "With WAIT, min-replicas-to-write or Redlock, Redis loses fewer locks.",
        "Con WAIT, min-replicas-to-write o Redlock, Redis pierde menos bloqueos.";
    LEFT_OUT: "Left out: the second half, in which Redis loses its leader, too, and a seat is sold twice. Its page is workshop/labs/en/lab-04.md.",
        "Se omitió la segunda parte, en la que Redis también pierde a su líder y un asiento se vende dos veces. Su página es workshop/labs/es/lab-04.md.";
    GET_REDIS: "To run it, install redis-server (`apt install redis-server` or `brew install redis`), or take the workshop with Docker.",
        "Para ejecutarla, instala redis-server (`apt install redis-server` o `brew install redis`), o haz el taller con Docker.";
    NO_START: "The lab could not start its Redis servers:", "El laboratorio no pudo iniciar sus servidores Redis:";
}
