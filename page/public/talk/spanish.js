// The Spanish words of the talk's controls, and of the pictures that only the talk uses. `script/es.js` has
// the beats.

/** @type {Record<string, string>} */
export default {
  // controls
  "Menu": "Menú",
  "Explanation": "Explicación",
  "Presenter's notes": "Notas para presentar",
  "Full screen": "Pantalla completa",
  "Explore": "Explorar",
  "Parts of the talk": "Partes de la charla",
  "Enter the token": "Escribir el token",
  "Running…": "En marcha…",
  "Try again": "Reintentar",
  "Skip this part": "Saltar esta parte",
  "{0} of {1}": "{0} de {1}",
  "have answered": "respondieron",
  "guessed right": "acertaron",
  "Another tab has the talk": "Otra pestaña tiene la charla",
  "Only one tab can present at a time.": "Solo una pestaña puede presentar a la vez.",
  "Present here": "Presentar aquí",

  // trouble
  "To begin, open the link “for the presenter” in the shop’s output; with Docker, “docker compose restart boxoffice” writes a new one there.":
    "Para empezar, abre el enlace del presentador en la salida de la tienda; con Docker, «docker compose restart boxoffice» escribe allí uno nuevo.",
  "The page has failed.": "La página falló.",
  "The shop did something else than this part of the talk describes.":
    "La tienda hizo algo distinto de lo que describe esta parte de la charla.",
  "The shop took too long, so the result is unknown.":
    "La tienda tardó demasiado, así que no se conoce el resultado.",
  "The race did no harm this time. It depends on timing, and that is why tests miss it.":
    "Esta vez la carrera no hizo daño. Depende del momento, y por eso las pruebas no la ven.",
  "Some buyers or records are without a response, so the result is unknown.":
    "Faltan respuestas o registros, así que no se conoce el resultado.",
  "No phone has bought the seat.": "Ningún teléfono compró el asiento.",
  "Only one phone was fast enough. Count down, and tap together.":
    "Solo un teléfono llegó a tiempo. Cuenten hasta tres y pulsen a la vez.",
  "This part was interrupted: by a restart, by another tab, or by a long wait.":
    "Esta parte se interrumpió: por un reinicio, otra pestaña o una espera larga.",
  "The connection to the shop was lost during this step.":
    "Se perdió la conexión con la tienda durante este paso.",
  "This part needs a lock cluster of three members.":
    "Esta parte necesita un clúster de bloqueo de tres miembros.",

  // the notes
  "Open the talk in another window.": "Abre la charla en otra ventana.",
  "The talk is not on the screen.": "La charla no está en la pantalla.",
  "The race, without and with the lock": "La carrera, sin y con el bloqueo",
  "Both halls get the same buyers, all at the same moment. Each red figure has paid for a seat that another buyer also has. On the left, nothing protects the seats. On the right, a lock makes the buyers take turns. The tour explains why this matters.":
    "Las dos salas reciben los mismos compradores, todos a la vez. Cada figura roja pagó por un asiento que también tiene otra persona. A la izquierda, nada protege los asientos. A la derecha, un bloqueo impone turnos. El recorrido explica por qué importa.",
  "The result of “Show me the race”": "El resultado de «Muéstrame la carrera»",
  "Start the tour": "Empezar el recorrido",
  "The screen is black. Press any key.": "La pantalla está en negro. Pulsa cualquier tecla.",
  "Say": "Di",
  "On the screen": "En la pantalla",
  "← repeats or goes back. S skips. On the title, R resets the timer.":
    "← repite o vuelve. S salta. En la portada, R reinicia el reloj.",
  "Part {0} of {1} · picture {2} of {3}": "Parte {0} de {1} · imagen {2} de {3}",
  "Then: {0}": "Después: {0}",
  "Phones: {0}": "Teléfonos: {0}",
  "Phones: {0} · answers: {1}": "Teléfonos: {0} · respuestas: {1}",
  "On time": "A tiempo",
  "{0} min late": "{0} min tarde",
  "{0} min early": "{0} min antes",
  "of {0}:00": "de {0}:00",

  // the lobby
  "One ticket. Two buyers. The same instant.": "Un boleto. Dos personas. El mismo instante.",
  "Buy!": "¡Comprar!",
  "Show me the race": "Muéstrame la carrera",
  "Open “Step by step”": "Abrir «Paso a paso»",
  "Play along": "Participa",
  "{0} joined": "{0} en la sala",

  // the map
  "Checkout": "Caja",
  "Inventory": "Inventario",
  "Billing": "Cobros",
  "Bank": "Banco",
  "takes the order": "recibe el pedido",
  "counts the seats": "cuenta los asientos",
  "charges the card": "cobra a la tarjeta",
  "orders": "pedidos",
  "seats": "asientos",
  "payments": "pagos",
  "instance {0}": "instancia {0}",
  "{0} more": "{0} más",
  "One lock cluster with {0} members.": "Un clúster de bloqueo con {0} miembros.",
  "Here, all parts run in one process.": "Aquí todo corre en un solo proceso.",
  "They run inside the services.": "Corren dentro de los servicios.",
  "One buyer, no lock": "Ana sola, sin bloqueo",
  "Buy": "Comprar",
  "Hold a seat": "Reservar",
  "Charge the card": "Cobrar",
  "Replay of a real purchase": "Repetición de una compra real",
  "It took {0} ms": "Tardó {0} ms",
  "{0} ticket": "{0} boleto",
  "{0} charge": "{0} cargo",

  // the crowd
  "{0} buyers, all at once": "{0} compradores a la vez",
  "{0} seats": "{0} asientos",
  "With a mutex": "Con un mutex",
  "Instances of inventory: {0}": "Instancias de inventario: {0}",
  "its own mutex": "su propio mutex",
  "one mutex each": "un mutex cada una",
  "With one instance of inventory, a mutex is enough. Start a second instance, and try again.":
    "Con una instancia de inventario, basta un mutex. Arranca otra instancia y repite.",
  "Several let a buyer in at the same time": "Varias dejan pasar a alguien a la vez",
  "Both let a buyer in at the same time": "Ambas dejan pasar a alguien a la vez",

  // the isolation levels
  "Tickets for 1 seat and 2 buyers": "Boletos para 1 asiento y 2 personas",
  "each buyer inside a transaction": "cada una dentro de una transacción",
  "the default": "por defecto",
  "stricter": "más estricto",
  "the strictest": "el más estricto",
  "Read a counter, then write it": "Leer un contador y luego escribirlo",
  "Count the tickets, then add one": "Contar boletos y luego añadir uno",
  "Count and add in one statement": "Contar y añadir en una sentencia",
  "sold twice": "venta doble",
  "with error 40001": "con error 40001",
  "Not live: measured on PostgreSQL by lab 13": "No es en vivo: medido en PostgreSQL (laboratorio 13)",
  "Error 40001: the other buyer must retry": "Error 40001: la otra persona debe reintentar",

  // the lost reply
  "A new key for each call": "Una clave nueva cada vez",
  "The same key again": "La misma clave otra vez",
  "Ana pays twice": "Ana paga dos veces",
  "Ana pays once": "Ana paga una vez",
  "Billing, locks on": "Cobros, con bloqueos",
  "“Charge Ana’s card”": "«Cobra a Ana»",
  "payment key {0}": "clave de pago {0}",
  "reply lost": "respuesta perdida",
  "Ana pays {0} times": "Ana paga {0} veces",
  "Race not reproduced": "No hubo carrera",
  "tries {0} more times": "lo reintenta {0} veces",
  "tries again": "lo reintenta",
};
