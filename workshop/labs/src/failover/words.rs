//! What the second half of lab 4 prints, in English and Spanish.

use crate::words::{Word, words};

words! {
    TITLE: "Second half: why Raft, and not Redis?", "Segunda parte: ¿por qué Raft y no Redis?";
    STEPS: "The lab starts two Redis servers, a leader and its follower, and a separate shop. One seat is left, and only the lock protects it. Redis and Raft get the same steps:\n\
            1. The leader loses its link to the followers.\n\
            2. Ana asks for the lock.\n\
            3. When she has her answer, a follower takes over.\n\
            4. Ben asks for the lock, before Ana has written.\n\
            To compare, Redis also runs without step 1. Please wait …",
        "El laboratorio inicia dos servidores Redis, un líder y su seguidor, y otra tienda. Queda un asiento, y solo lo protege el bloqueo. Redis y Raft pasan por los mismos pasos:\n\
            1. El líder pierde el enlace con sus seguidores.\n\
            2. Ana pide el bloqueo.\n\
            3. Cuando tiene su respuesta, un seguidor toma el mando.\n\
            4. Ben pide el bloqueo antes de que Ana escriba.\n\
            Para comparar, Redis también va sin el paso 1. Espera …";
    REDIS_INTACT: "Redis, link intact", "Redis, con enlace";
    REDIS_CUT: "Redis, link cut", "Redis, sin enlace";
    RAFT_CUT: "Raft, link cut", "Raft, sin enlace";
    GRANTED: "gets the lock", "bloquea";
    TAKEN: "must wait", "debe esperar";
    NOT_GRANTED: "gets no lock", "no bloquea";
    WHY: "Redis grants a lock first, and copies it to the follower later. Without the link, the new leader did not know Ana's lock, and granted it again. Raft grants a lock only when a majority has it, so Ana got an error and can try again.",
        "Redis concede el bloqueo primero y lo copia al seguidor después. Sin el enlace, el líder nuevo no conocía el bloqueo de Ana y lo concedió otra vez. Raft solo lo concede cuando lo tiene la mayoría, así que Ana recibió un error y puede reintentar.";
    WAIT: "Redis has two remedies, and each prevents this double sale. Its command WAIT would tell Ana that no follower has her lock, so she could stop. But with several followers, one without her lock can still take over.",
        "Redis tiene dos remedios, y cada uno evita esta venta doble. Su comando WAIT le diría a Ana que ningún seguidor tiene su bloqueo, y ella podría parar. Pero con varios seguidores, aún puede tomar el mando uno que no lo tiene.";
    REDLOCK: "The method Redlock takes the lock on a majority of independent Redis servers, and relies on their clocks. Neither remedy stops a paused holder from writing late, and Raft alone does not either: see lab 5.",
        "El método Redlock toma el bloqueo en la mayoría de varios servidores Redis independientes, y depende de sus relojes. Ningún remedio impide que un titular en pausa escriba tarde, y Raft por sí solo tampoco: lo muestra el laboratorio 5.";
    LEFT_OUT: "Left out: the second half, in which Redis loses its leader, too, and a seat is sold twice. Its page is workshop/labs/en/lab-04.md.",
        "Se omitió la segunda parte, en la que Redis también pierde a su líder y un asiento se vende dos veces. Su página es workshop/labs/es/lab-04.md.";
    GET_REDIS: "To run it, install redis-server (`apt install redis-server` or `brew install redis`), or take the workshop with Docker.",
        "Para ejecutarla, instala redis-server (`apt install redis-server` o `brew install redis`), o haz el taller con Docker.";
    NO_START: "The lab could not start its Redis servers:", "El laboratorio no pudo iniciar sus servidores Redis:";
}
