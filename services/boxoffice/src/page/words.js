// Translates the page. The code and the HTML contain the English texts; the table has the Spanish ones.

const SPANISH = {
  // the stage
  "Seats": "Asientos",
  "Buyers": "Compradores",
  "Your guess: tickets sold without a lock": "Tu apuesta: boletos vendidos sin bloqueo",
  "Send the buyers": "¡A comprar!",
  "Only this one": "Solo este",
  "seats left": "libres",
  "sold": "vendidos",
  "oversold": "vendidos de más",
  "Not run yet.": "Todavía sin compradores.",
  "Waiting for the other round…": "Espera a la otra ronda…",
  "Creating the event…": "Se crea el evento…",
  "{0} of {1} buyers have an answer": "{0} de {1} compradores tienen respuesta",
  "Waiting for unfinished purchases…": "Esperando compras sin terminar…",
  "Running the audit…": "Auditando…",
  "{0} tickets for {1} seats.": "{0} boletos para {1} asientos.",
  "Every ticket has its own seat.": "Cada boleto tiene su propio asiento.",
  "Your guess: {0}.": "Tu apuesta: {0}.",
  "Seat {0} was sold {1} times: {2}": "El asiento {0} se vendió {1} veces: {2}",
  "{0} and {1} more": "{0} y {1} más",
  "The room buys.": "La sala compra.",
  "Strategy": "Estrategia",
  "Switch between light and dark": "Cambiar entre claro y oscuro",
  "Workbench": "Panel",
  "Lab": "Laboratorio",
  "Scores": "Marcador",
  "Time line": "Línea de tiempo",
  "Lock cluster": "Clúster de bloqueo",
  "Faults": "Fallos",
  "Phones": "Teléfonos",
  // the scoreboard
  "No round yet. Send the buyers, or start a round from a shell.": "Aún no hay rondas. Envía a los compradores o inicia una ronda desde la terminal.",
  "strategy": "estrategia",
  "buyers": "compradores",
  "seats": "asientos",
  "answers per second": "respuestas por segundo",
  "running": "en curso",
  "Audit": "Auditoría",
  // the time line
  "Slow motion": "Cámara lenta",
  "waits for the lock": "espera el bloqueo",
  "reads the free seats": "lee los asientos libres",
  "writes one less": "escribe uno menos",
  "the same number: the same seat": "el mismo número: el mismo asiento",
  "Send the buyers to see their race.": "Envía a los compradores para ver su carrera.",
  // lock cluster and faults
  "Node {0}": "Nodo {0}",
  "inside {0}": "dentro de {0}",
  "with all services": "con los servicios",
  "in its own process": "proceso propio",
  "leader": "líder",
  "follower": "seguidor",
  "candidate": "candidato",
  "leader of an old term": "líder de un mandato anterior",
  "term {0}": "mandato {0}",
  "no answer": "sin respuesta",
  "Isolate": "Aislar",
  "Reconnect": "Reconectar",
  "No lock is held.": "No hay bloqueos.",
  "no holder yet": "aún sin dueño",
  "{0} waiting": "{0} en espera",
  "and {0} more": "y {0} más",
  "token {0}": "token {0}",
  "node {0} leads in term {1}": "líder: nodo {0}, mandato {1}",
  "electing a leader…": "eligiendo líder…",
  "{0} of {1} instances up": "{0} de {1} instancias",
  "live": "en vivo",
  "reconnecting…": "reconectando…",
  "Slow purchases: each waits 0.1 s between reading and writing the stock. The race is easier to hit.":
    "Compras lentas: cada una espera 0.1 s entre leer y escribir. La carrera ocurre más fácilmente.",
  "Lost replies: inventory reserves the seat, but its reply is lost. Checkout sends the same request again.":
    "Respuestas perdidas: el inventario reserva el asiento, pero su respuesta se pierde. Se envía la misma petición otra vez.",
  "Slow bank: each payment takes one second longer. The seats stay reserved meanwhile.":
    "Banco lento: cada pago tarda un segundo más. Mientras tanto, los asientos siguen reservados.",
  "Slow lock cluster: each change of a lock takes 0.1 s longer.": "Clúster lento: cada cambio de un bloqueo tarda 0.1 s más.",
  "Faults are turned off in this shop.": "Los fallos están desactivados en esta tienda.",
  // phones
  "Scan the code, or open this address:": "Escanea el código o abre esta dirección:",
  "Show a large code": "Mostrar un código grande",
  "Sell to the room without a lock": "Vender a la sala sin bloqueo",
  "Sell to the room with the lock": "Vender a la sala con bloqueo",
  "Each purchase takes one second between reading and writing, so that thumbs are fast enough for the race.":
    "Cada compra tarda un segundo entre leer y escribir, para que los pulgares alcancen a competir.",
  "Phones cannot reach this address. Start the shop with this command, and open the page that it prints:":
    "Los teléfonos no llegan a esta dirección. Inicia la tienda con este comando y abre la página que muestra:",
  "Your name": "Tu nombre",
  "Buy a ticket": "Comprar un boleto",
  "Buying…": "Comprando…",
  "The sale has not started yet.": "La venta aún no ha empezado.",
  "{0} seats, {1} sold": "{0} asientos, {1} vendidos",
  "You have seat {0}.": "Tienes el asiento {0}.",
  "You have a ticket.": "Tienes un boleto.",
  "Sold out. You have paid nothing.": "Agotado. No has pagado nada.",
  "No answer. Is the shop still running?": "Sin respuesta. ¿Sigue abierta la tienda?",
  // the workbench
  "Stage": "Escenario",
  "Skip to the sale": "Ir a la venta",
  "Sale": "Venta",
  "Lock": "Bloqueo",
  "The sale": "La venta",
  "Event on sale": "Evento en venta",
  "No events yet. Create one.": "Aún no hay eventos. Crea uno.",
  "Create an event first.": "Primero crea un evento.",
  "Create an event": "Crear un evento",
  "Create the event": "Crear el evento",
  "Name": "Nombre",
  "Price": "Precio",
  "Write the price as a number of 0 or more, such as 49.90.": "Escribe el precio como un número de 0 o más, por ejemplo 49,90.",
  "{0} can be read in two ways. If you mean {1}, write it like that.": "{0} se puede leer de dos maneras. Si quieres decir {1}, escríbelo así.",
  "{0} has {1} decimal places.": "{0} tiene {1} decimales.",
  "This price is too high.": "Este precio es demasiado alto.",
  "Write a whole number without separators, such as 1000.": "Escribe un número entero sin separadores, por ejemplo 1000.",
  "Currency": "Moneda",
  "Limit per buyer": "Límite por comprador",
  "Buyer": "Comprador",
  "Tickets": "Boletos",
  "Card": "Tarjeta",
  "card_ok: accepted": "card_ok: aceptada",
  "card_declined: declined": "card_declined: rechazada",
  "card_slow: the answer is late": "card_slow: la respuesta llega tarde",
  "card_lost_reply: charged, but the answer is lost": "card_lost_reply: cobrada, pero se pierde la respuesta",
  "card_flaky: the first try fails": "card_flaky: falla el primer intento",
  "card_expiring: the money cannot be taken": "card_expiring: no se puede cobrar",
  "New key": "Nueva clave",
  "Buy": "Comprar",
  "Send again with the same key": "Enviar otra vez con la misma clave",
  "Send 3 at once": "Enviar 3 a la vez",
  "of {0} left": "de {0} libres",
  "Sold": "Vendidos",
  "On hold": "Reservados",
  "Available": "Libres",
  "Oversold": "Sobrevendidos",
  "Answers": "Respuestas",
  "No answers yet.": "Aún no hay respuestas.",
  "{0} ms waiting for locks": "{0} ms esperando bloqueos",
  "Not finished yet. The shop continues. Send it again with the same key to see the result.":
    "Aún sin terminar. La tienda continúa. Envíalo otra vez con la misma clave para ver el resultado.",
  "The lock": "El bloqueo",
  "Cluster": "Clúster",
  "Services": "Servicios",
  "Locks": "Bloqueos",
  "The audit": "La auditoría",
  "Event": "Evento",
  "Run the audit": "Auditar",
  "Reading the databases…": "Leyendo las bases de datos…",
  "Checked only in rounds, by the buyers.": "Solo se comprueba en las rondas.",
  "Promise": "Promesa",
  "Verdict": "Veredicto",
  "Details": "Detalles",
  "The seats add up": "Los asientos cuadran",
  "No seat is sold twice": "Ningún asiento se vende dos veces",
  "Each purchase is charged once": "Cada compra se cobra una vez",
  "One purchase per key": "Una compra por clave",
  "No refund is too high": "Ningún reembolso es demasiado alto",
  "Nothing stays unfinished": "Nada queda sin terminar",
  "Each hold ends once": "Cada reserva termina una vez",
  "Fencing tokens never decrease": "Los fencing tokens nunca disminuyen",
  "No errors under load": "Sin errores bajo carga",
  "No free seat is refused": "No se niega ningún asiento libre",
  "sold, of seats": "vendidos, de asientos",
  "undersold": "sin vender",
  "completed": "completadas",
  "declined": "rechazadas",
  "sold out": "agotado",
  "pending": "pendientes",
  "charged": "cobradas",
  "charged twice": "cobradas dos veces",
  "charged, no ticket": "cobradas sin boleto",
  "ticket, no charge": "boleto sin cobro",
  "stale tokens refused": "tokens antiguos rechazados",
  "All numbers come from the services over HTTP.": "Todos los números vienen de los servicios por HTTP.",
  // strategies
  "none: no protection": "none: sin protección",
  "process: a mutex in each process": "process: un mutex en cada proceso",
  "raft: the lock cluster": "raft: el clúster de bloqueo",
  "raft-unfenced: the lock cluster without fencing tokens": "raft-unfenced: el clúster, sin fencing tokens",
  "atomic: one conditional update": "atomic: un solo update condicional",
  "optimistic: compare a version, retry": "optimistic: compara la versión y reintenta",
  "raft-early: releases the lock before it writes": "raft-early: libera el bloqueo antes de escribir",
  "raft-global: one lock for the whole shop": "raft-global: un bloqueo para toda la tienda",
};

const chosen = new URLSearchParams(location.search).get("lang");
if (chosen) localStorage.setItem("lang", chosen);
const isSpanish = (chosen ?? localStorage.getItem("lang") ?? navigator.language).startsWith("es");

/** Returns the text in the language of the page, with the values in place of {0}, {1} and so on. */
export function t(text, ...values) {
  return ((isSpanish && SPANISH[text]) || text).replace(/\{(\d)\}/g, (_, at) => values[at]);
}

/** Translates the HTML, and prepares the link to the other language. */
export function translate() {
  document.documentElement.lang = isSpanish ? "es" : "en";
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    const text = texts.currentNode.data.trim();
    if (text) texts.currentNode.data = texts.currentNode.data.replace(text, () => t(text));
  }
  for (const element of document.querySelectorAll("[aria-label]")) element.ariaLabel = t(element.ariaLabel);
  const other = document.getElementById("language");
  other.lang = isSpanish ? "en" : "es";
  other.textContent = other.lang.toUpperCase();
  other.title = isSpanish ? "English" : "Español";
  other.href = `?lang=${other.lang}`;
}

const NAMES = `Ana Ben Carla Dan Eva Finn Gina Hugo Ines Jan Kira Leo Mia Nico Olga Paul Rosa Sam Tina Uma Vera Will Xenia
  Yuri Zoe Abel Bea Ciro Dora Emil Flor Gael Hana Ivan Juna Karl Lia Max Nora Omar`.split(/\s+/);

/** Returns the name of a buyer. The buyers of a round have numbers (`burst-17-…`), and get names that people can read. */
export function nameOf(buyer) {
  const number = /^burst-(\d+)-/.exec(buyer)?.[1];
  if (!number) return buyer;
  const again = Math.floor(number / NAMES.length);
  return NAMES[number % NAMES.length] + (again ? ` ${again + 1}` : "");
}
