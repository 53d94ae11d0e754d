// The talk in Spanish. It has the same beats, frames and options as `en.js`.

const LATE_WRITE = ["Sí, se rechaza", "No, se vende dos veces"];

/** @type {import("../beats/index.js").Script} */
export default {
  "opening": {
    entry: "",
    question: "Last Ticket: ¿quién lo consigue y quién paga?",
    minutes: 0,
    frames: [
      {
        line: "Mira cómo una tienda real vende sus asientos dos veces, y qué lo evita.",
        notes:
          "Ana y Ben pulsan «Comprar» en el último boleto al mismo tiempo. Nada es fingido: detrás de esta página funciona una tienda real. La carrera muestra en segundos qué sale mal, y el recorrido lo explica. Pulsa → o la barra espaciadora para cada paso del recorrido, y ← para volver.",
      },
    ],
  },
  "purchase": {
    entry: "Recorrido de 10 minutos",
    question: "¿Qué pasa cuando Ana pulsa «Comprar»?",
    minutes: 2,
    frames: [
      {
        line: "Tres servicios se reparten el trabajo.",
        key: "Ana compra",
        notes:
          "Caja recibe el pedido, inventario cuenta los asientos y cobros hace el cargo a la tarjeta. Cada servicio se ejecuta varias veces, y a cada copia la llamamos instancia. Las instancias de un servicio comparten una base de datos. Aún no usamos los candados dorados.",
      },
      {
        line: "Con un comprador a la vez, toda tienda funciona.",
        notes:
          "Caja pidió a inventario que reservara un asiento, y a cobros que cobrara a la tarjeta. Después, una auditoría comparó todas las bases de datos y encontró un boleto y un cargo. La mayoría de las pruebas solo comprueban este caso.",
      },
    ],
  },
  "guess": {
    entry: "Añadir 99 más",
    question: "Sin bloqueo, ¿cuántos boletos se venden?",
    minutes: 1,
    frames: [
      {
        line: "Haz tu apuesta.",
        poll: "100 compradores, 10 asientos, sin bloqueo. ¿Cuántos boletos se venderán?",
        options: ["Hasta 10", "De 11 a 20", "Más de 20"],
        notes:
          "El código parece correcto. Lee cuántos asientos quedan libres. Si queda alguno, escribe uno menos y entrega un boleto. Ahora 100 compradores hacen clic al mismo tiempo.",
      },
    ],
  },
  "oversold": {
    entry: "Enviar compradores",
    question: "¿Cuántos boletos se vendieron?",
    minutes: 2,
    frames: [
      {
        line: "100 compradores quieren 10 asientos.",
        key: "Enviar compradores",
        notes:
          "Son 100 compras reales, enviadas todas al mismo tiempo. Ningún retraso artificial las ayuda a chocar.",
      },
      {
        line: "Más boletos que asientos: una condición de carrera.",
        key: "Activar el bloqueo",
        meanwhile: "Vuelven los mismos compradores.",
        notes:
          "Cada figura roja pagó por un asiento que también tiene otra persona, y otros asientos pueden quedar vacíos. Cada instancia de caja dejó competir hasta 32 compras a la vez. Se llama carrera porque el resultado depende de qué petición es más rápida. Ahora añadimos un bloqueo: solo su dueño puede tomar un asiento.",
      },
      {
        line: "El mismo código, pero el bloqueo impone turnos.",
        notes:
          "Con el bloqueo, los compradores se turnan para leer y escribir los asientos, aunque pagan en paralelo. Diez reciben un boleto, y a los demás se les dice «agotado», lo cual no requiere bloqueo. Pero ¿qué salió mal exactamente sin el bloqueo?",
      },
    ],
  },
  "race": {
    entry: "A cámara lenta",
    question: "¿Y si dos peticiones se solapan?",
    minutes: 3,
    frames: [
      {
        line: "Un asiento, dos compradores, sin bloqueo.",
        key: "Ana lee",
        notes:
          "Enviamos dos peticiones reales y las detenemos dentro de inventario tras cada paso. El tiempo corre hacia abajo. En el centro está la fila de la base de datos que cuenta los asientos libres.",
      },
      {
        line: "Ana ve un asiento libre.",
        key: "Ben lee",
        notes:
          "La petición de Ana leyó que queda un asiento libre, y recuerda ese número. Todavía no ha escrito nada.",
      },
      {
        line: "Ben ve el mismo asiento libre.",
        key: "Ben compra",
        notes:
          "Leer no cambia nada, así que Ben lee el mismo número. Las dos peticiones deciden que pueden comprar.",
      },
      {
        line: "¿Detendrá la base de datos la escritura de Ana?",
        key: "Ana escribe",
        options: LATE_WRITE,
        notes:
          "Ben compró el asiento. Lo que Ana leyó ya no es cierto, y su petición no lo sabe. El recuadro discontinuo muestra la sentencia que va a ejecutar.",
      },
      {
        line: "Ana pisó el cambio de Ben: una actualización perdida.",
        notes:
          "La sentencia de Ana no comprobó lo que ella había leído, y la base de datos la aceptó. La fila dice «0 libres» y parece correcta, pero hay dos boletos. Entre leer y escribir, la verdad puede cambiar.",
      },
    ],
  },
  "room": {
    entry: "Turno de la sala",
    question: "¿Puede romperla esta sala?",
    minutes: 3,
    frames: [
      {
        line: "Hay un asiento. Preparen sus teléfonos.",
        key: "Abrir la venta",
        notes:
          "Ahora compran ustedes. Los dedos son más lentos que los programas, así que cada compra espera dos segundos entre leer y escribir. Esta parte necesita al menos dos teléfonos.",
      },
      {
        line: "Sin bloqueo. Tres, dos, uno: ¡compren!",
        key: "Contar los boletos",
        notes:
          "Esperen a que todos vean el botón, cuenten hasta tres y pulsen a la vez. Cada teléfono que lea antes de que el primero escriba verá un asiento libre.",
      },
      {
        line: "El mismo asiento se vendió más de una vez.",
        key: "Activar el bloqueo",
        notes:
          "Levanten el teléfono si está en rojo: todos tienen el mismo asiento. Repetimos con los mismos dos segundos, y con el bloqueo.",
      },
      {
        line: "Con el bloqueo. Tres, dos, uno: ¡compren!",
        key: "Contar los boletos",
        notes: "Pulsen otra vez todos juntos. Ahora las compras esperan en una cola.",
      },
      {
        line: "Con el bloqueo, un asiento tiene un comprador.",
        notes:
          "La primera compra tuvo el bloqueo desde que leyó hasta que escribió. Al agotarse el asiento, las demás dejaron de esperar el bloqueo, y no pagaron nada.",
      },
    ],
  },
  "mutex": {
    entry: "Probar un mutex",
    question: "¿Sirve un mutex?",
    minutes: 2,
    frames: [
      {
        line: "Con un mutex, ¿se venderán solo 10 boletos?",
        key: "Enviar compradores",
        options: ["Sí, 10 como máximo", "No, más de 10"],
        notes:
          "Un mutex es el bloqueo que trae tu lenguaje de programación. Vive en la memoria de una instancia. Lo ponemos alrededor de la lectura y la escritura, y enviamos otra vez 100 compradores para 10 asientos.",
      },
      {
        line: "Cada instancia tiene su propio mutex.",
        notes:
          "Cada mutex deja pasar a un comprador, así que con dos instancias hay dos dentro al mismo tiempo. Este código es correcto en un portátil, y falla al arrancar una segunda instancia. Un bloqueo solo sirve si todas las instancias usan el mismo. Se llama bloqueo distribuido.",
      },
    ],
  },
  "transaction": {
    entry: "Probar una transacción",
    question: "¿Basta una transacción?",
    minutes: 2,
    frames: [
      {
        line: "Sin bloqueo, pero cada uno con su transacción.",
        key: "Repetir la carrera",
        notes:
          "Una transacción une las sentencias entre «begin» y «commit»: se guardan todas o ninguna. Su nivel de aislamiento dice cuánto la protege la base de datos de otras transacciones. Ponemos dentro la misma lectura y escritura, con el nivel por defecto de PostgreSQL: «read committed».",
      },
      {
        line: "¿Detendrá la transacción la escritura de Ana?",
        key: "Ana escribe",
        options: LATE_WRITE,
        notes:
          "Ana empezó su transacción y leyó que queda un asiento libre. Su transacción sigue abierta, pero Ben no tuvo que esperar: compró el asiento e hizo commit.",
      },
      {
        line: "Por defecto, una transacción no evita la carrera.",
        key: "Usar «serializable»",
        meanwhile: "Los mismos pasos, con el nivel más estricto…",
        notes:
          "Las dos transacciones terminaron sin error. Una lectura normal no bloquea nada, y este nivel no comprueba si lo leído sigue siendo cierto. Ahora solo cambiamos el nivel al más estricto: «serializable».",
      },
      {
        line: "«Serializable» rechaza su escritura, y ella reintenta.",
        key: "Comparar niveles",
        notes:
          "PostgreSQL notó que la fila cambió después de la lectura de Ana, y terminó su transacción con el error 40001. Tu código debe repetir entonces toda la transacción. La petición de Ana lo hizo, y ya no encontró asiento.",
      },
      {
        line: "Por defecto, no. Solo «serializable» evita los tres.",
        notes:
          "Una transacción guarda todo o nada. Que evite una carrera depende de su nivel de aislamiento, y el habitual de PostgreSQL no evita estas. Usa «serializable» y reintenta, o lee el contador con «select … for update». SQLite puede rechazar al segundo escritor, y ocultar así el fallo.",
      },
    ],
  },
  "statement": {
    entry: "Probar de otra forma",
    question: "¿Basta una sola sentencia?",
    minutes: 2,
    frames: [
      {
        line: "Sin bloqueo, pero la escritura tiene una condición.",
        key: "Repetir la carrera",
        notes:
          "La sentencia única de esa tabla falló porque contaba otras filas. Esta comprueba la fila que modifica: resta un asiento, pero solo si aún queda alguno. Primero lee Ana, y después compra Ben.",
      },
      {
        line: "¿Se detendrá ahora la escritura de Ana?",
        key: "Ana escribe",
        options: LATE_WRITE,
        notes:
          "Otra vez Ben tiene el asiento, y lo que Ana leyó ya no es cierto. Mira el final de su sentencia.",
      },
      {
        line: "Sí, si su condición es sobre la fila que modifica.",
        notes:
          "Las escrituras de una fila van por turnos, así que comprobar y restar es un solo paso. Se llama escritura atómica, y no necesitas un bloqueo propio. Una restricción de número de asiento único es igual de segura. Contar otras filas no lo es: ambos pueden contar cero.",
      },
    ],
  },
  "double-click": {
    entry: "Seguir el dinero",
    question: "¿Y si Ana hace doble clic?",
    minutes: 2,
    frames: [
      {
        line: "16 personas hacen doble clic. ¿Pagan una sola vez?",
        key: "Enviar los clics",
        poll: "Sin bloqueo, 16 personas hacen doble clic. ¿Pagan una sola vez?",
        options: ["Sí, todas pagan una vez", "No, algunas pagan dos"],
        notes:
          "Los dos clics de una persona llevan el mismo número aleatorio: la clave de compra. Caja lee si ya conoce esa clave, y solo si no la conoce guarda una compra nueva. Las tarjetas muestran lo que cobró el banco.",
      },
      {
        line: "Los dos clics leen: «esta compra es nueva».",
        key: "Activar el bloqueo",
        notes:
          "En cada tarjeta roja, el segundo clic leyó antes de que el primero escribiera. Así, dos clics se volvieron dos compras. Ahora caja toma primero un bloqueo sobre la clave de compra.",
      },
      {
        line: "Lo evita una clave, con bloqueo o restricción única.",
        notes:
          "Es la misma carrera de los asientos, pero aquí se bloquea la clave de compra. El segundo clic espera, y después encuentra la primera compra. Con una clave nueva por clic, Ana pagaría dos veces con cualquier bloqueo. Con una restricción única sobre la clave, la base de datos rechaza la segunda compra sin bloqueo.",
      },
    ],
  },
  "paused": {
    entry: "Probar el bloqueo",
    question: "¿Basta con el bloqueo?",
    minutes: 3,
    frames: [
      {
        line: "Un asiento, dos compradores y el bloqueo.",
        key: "Enviar a Ana y Ben",
        notes:
          "Pocas tiendas necesitan un bloqueo distribuido: por ejemplo, si el trabajo es demasiado largo para una transacción. Aquí confiamos solo en el bloqueo. Un dueño caído no debe frenar a los demás, así que el bloqueo caduca tras unos segundos sin señales de vida.",
      },
      {
        line: "Ana tiene el bloqueo, y Ben espera.",
        key: "Pausar a Ana",
        meanwhile: "Ana está en pausa y no da señales de vida…",
        notes:
          "Hasta aquí el bloqueo funciona. Pero cualquier proceso puede quedar en pausa, por ejemplo por el recolector de basura o por una máquina saturada. Desde fuera, una pausa larga parece una caída.",
      },
      {
        line: "Ana despierta. ¿Algo detendrá su escritura?",
        key: "Ana escribe",
        options: LATE_WRITE,
        notes:
          "El bloqueo de Ana caducó. Ben lo recibió y compró el asiento. La petición de Ana sigue justo donde se detuvo, y cree que aún tiene el bloqueo.",
      },
      {
        line: "Un bloqueo puede caducar sin que su dueño lo note.",
        notes:
          "El asiento se vendió dos veces, aunque ambos tomaron el bloqueo. Comprobarlo justo antes de escribir no serviría, porque la pausa puede llegar después de comprobarlo. Solo la base de datos puede rechazar la escritura tardía.",
      },
    ],
  },
  "token": {
    entry: "Añadir un número",
    question: "¿Sirve un número?",
    minutes: 4,
    frames: [
      {
        line: "Cada concesión del bloqueo tiene un número.",
        key: "Pausar a Ana",
        meanwhile: "Ana está en pausa hasta que caduque su bloqueo…",
        notes:
          "Cada vez que se concede el bloqueo, su número aumenta. Para ahorrar tiempo, una instancia puede pasar el bloqueo de los asientos a sus siguientes compradores, que comparten el número. Ahora cada escritura lleva ese número, y la fila recuerda el mayor que ha visto.",
      },
      {
        line: "¿Detendrá la base de datos la escritura de Ana?",
        key: "Ana escribe",
        options: LATE_WRITE,
        notes:
          "Ben compró el asiento, y su número ya está en la fila. Ana despierta con su número, que es más antiguo.",
      },
      {
        line: "Su número es antiguo. Se llama token de fencing.",
        key: "Invertir el orden",
        meanwhile: "Ana está en pausa hasta que caduque su bloqueo…",
        notes:
          "La base de datos rechaza una escritura cuyo token es más antiguo que el de la fila. Pero ¿y si Ana despierta un poco antes, cuando Ben ya leyó y aún no ha escrito?",
      },
      {
        question: "¿Y si la escritura tardía llega primero?",
        line: "Ana escribió primero. ¿Algo detendrá a Ben?",
        key: "Ben escribe",
        options: LATE_WRITE,
        notes:
          "La fila aún no había visto el token de Ben, así que aceptó la escritura de Ana. Ben tiene el bloqueo y el token más nuevo. Pero ahora es su lectura la que ya no es cierta.",
      },
      {
        question: "¿Y si la escritura tardía llega primero?",
        line: "Lo detiene la versión. Se llama bloqueo optimista.",
        notes:
          "Cada escritura sube la versión de la fila. La de Ben exige la versión que él leyó, y se rechaza. Para los asientos bastaría la versión, en ambos órdenes. ¿Y el token? Ayuda donde una escritura no puede comprobar nada más. Lo usamos al crear compras y pagos, aunque allí bastaría un índice único.",
      },
    ],
  },
  "leader": {
    entry: "Mirar dentro",
    question: "¿Y si el líder del bloqueo queda aislado?",
    minutes: 3,
    frames: [
      {
        line: "Un clúster de tres miembros guarda el bloqueo.",
        key: "Ana compra",
        notes:
          "Si un solo servidor guardara el bloqueo, su caída pararía la tienda. Por eso lo guardan tres servidores, los miembros del clúster, que eligen a un líder. El líder escribe cada cambio en una lista, el registro, y los otros dos lo copian.",
      },
      {
        line: "Aislamos al líder. ¿Conseguirá Ben un boleto?",
        key: "Cortar la red",
        meanwhile: "Ben pide el bloqueo…",
        options: ["Sí, lo consigue", "No, la tienda se para"],
        notes:
          "Ana compró uno de dos asientos, y los tres registros tienen su turno con el bloqueo. Ahora cortamos la conexión del líder con los otros miembros, justo cuando Ben quiere el segundo asiento.",
      },
      {
        line: "Los otros dos eligen líder. Ben tiene su boleto.",
        key: "Reconectar",
        notes:
          "El líder anterior aún puede escribir en su registro, pero una sola copia no cuenta. Los otros dos forman una mayoría, llamada quórum, y siguen adelante. No puede haber dos mayorías, así que dos líderes no pueden entregar ambos el bloqueo.",
      },
      {
        line: "En Raft, una entrada necesita quórum: dos de tres.",
        notes:
          "El líder anterior descartó la entrada que solo él tenía. Esta forma de acordar un registro se llama Raft. ¿Y Redis? En el laboratorio 4, con enlaces, ambos conservan el bloqueo de Ana cuando falla su líder. Sin enlaces, Redis se lo concede y luego lo pierde; Raft se niega a concederlo. Raft sacrifica disponibilidad por seguridad.",
      },
    ],
  },
  "lost-reply": {
    entry: "Llamar al banco",
    question: "¿Y si se pierde la respuesta del banco?",
    minutes: 2,
    frames: [
      {
        line: "Con todos los bloqueos, ¿cuántas veces paga Ana?",
        key: "Perder la respuesta",
        poll: "La respuesta del banco se pierde. La tienda reintenta con otra clave de pago. ¿Cuántas veces paga Ana?",
        options: ["Una vez", "Dos veces"],
        notes:
          "Ana hace un solo clic. El banco cobra, pero su respuesta se pierde, así que cobros debe reintentar. Cada llamada al banco lleva un número: la clave de pago. Primero, cobros crea una clave de pago nueva para cada llamada.",
      },
      {
        line: "Para el banco, una clave nueva es un pago nuevo.",
        key: "Conservar la clave",
        notes:
          "Ana pagó dos veces, aunque no hubo carrera: una llamada vino después de la otra. Sin respuesta, cobros no puede saber si la primera funcionó. Solo el banco lo sabe. El bloqueo del pago ni siquiera cubre esta llamada: cobros lo libera antes.",
      },
      {
        line: "Bloquear no ayuda. Repite la clave de idempotencia.",
        notes:
          "El banco reconoce la clave de pago, y repite su respuesta sin cobrar otra vez. Una clave así, que permite reintentar sin riesgo, es una clave de idempotencia. La clave de compra hace lo mismo entre Ana y la tienda.",
      },
    ],
  },
  "closing": {
    entry: "Resumir",
    question: "¿Cómo proteges una escritura?",
    minutes: 1,
    frames: [
      {
        line: "Véndelo una vez, cóbralo una vez.",
        key: "Pruébalo tú",
        list: [
          [
            "Siempre: restricciones, condición y clave",
            "Resta del valor guardado, con la condición sobre esa misma fila.",
            "Repite la clave en cada reintento. Casi siempre basta con esto.",
          ],
          [
            "Añade bloqueo de fila, o «serializable»",
            "Hazlo si debes leer antes de decidir.",
            "El primero es «select … for update». El segundo exige reintentar.",
          ],
          [
            "Rara vez: añade un bloqueo distribuido",
            "Solo si una transacción duraría demasiado, o no hay base de datos común.",
            "El bloqueo puede caducar: controla cada escritura, por ejemplo con la versión.",
          ],
        ],
        notes:
          "Toda tienda necesita el punto 1. Con una base de datos y una API de pagos, no hace falta un bloqueo distribuido. Un token reemplaza a la versión solo si cada petición tiene el suyo y lo guarda en la fila antes de leer. Ningún bloqueo vuelve atómicas las escrituras en dos lugares. Usa una saga: pasos reversibles, como en docs/sql-shop.md.",
      },
      {
        question: "Por dónde seguir",
        line: "Usa el comando de cargo, o el de Docker.",
        list: [
          ["Elige tú el orden", "En «Explorar», tú decides si avanza Ana o Ben."],
          ["Arregla una carrera en tu lenguaje", "El taller tiene laboratorios breves y siete ejercicios."],
          ["Prueba tu propia tienda", "La prueba de carga envía compradores a la vez y cuenta los boletos."],
        ],
        notes:
          "Todo lo que viste funciona en una sola computadora. Escribe los comandos en otra terminal, en la carpeta del proyecto. Para un solo laboratorio, ejecuta «cargo run -- lab 1», o lee docs/your-service.md para probar tu tienda.",
      },
    ],
  },
};
