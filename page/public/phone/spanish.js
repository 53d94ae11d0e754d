// The Spanish texts of the phones. A poll comes in the presenter's language.

/** @type {Record<string, string>} */
export default {
  "Back to the talk": "Volver a la charla",
  // the lobby
  "Connecting…": "Conectando…",
  "You have joined": "Ya estás dentro",
  "Phones in the room: {0}": "Teléfonos en la sala: {0}",
  "Your score: {0} of {1}": "Tus puntos: {0} de {1}",
  "Keep this page open. The next question will appear here.":
    "Deja esta página abierta. La próxima pregunta aparecerá aquí.",
  // a question
  "Yes": "Sí",
  "There is no protection.": "No hay protección.",
  "There is only a lock.": "Solo hay un bloqueo.",
  "There is a lock, and each write is checked.": "Hay un bloqueo, y se comprueba cada escritura.",
  "There is no lock, but the write has a condition.":
    "No hay bloqueo, pero la escritura tiene una condición.",
  "Each buyer has a transaction, at the default level.":
    "Cada comprador tiene una transacción, con el nivel por defecto.",
  "Each buyer has a transaction, at the strictest level.":
    "Cada comprador tiene una transacción, con el nivel más estricto.",
  "More answers ↓": "Más respuestas ↓",
  "Choose one answer.": "Elige una respuesta.",
  "Sending {0}…": "Enviando {0}…",
  "You chose {0}.": "Elegiste {0}.",
  "Now look up.": "Mira al frente.",
  "The vote is closed.": "La votación está cerrada.",
  "Your last choice came too late.": "Tu última elección llegó tarde.",
  // its result
  "You were right": "Acertaste",
  "You were wrong": "No acertaste",
  "You did not answer": "No respondiste",
  "Your answer was not confirmed": "Tu respuesta no se confirmó",
  "The answer is {0}: {1}": "La respuesta es {0}: {1}",
  "{0} of {1}": "{0} de {1}",
  "Only you see your score.": "Solo tú ves tus puntos.",
  // the sale
  "Can you get a seat?": "¿Conseguirás asiento?",
  "Seats: {0}. Sold: {1}.": "Asientos: {0}. Vendidos: {1}.",
  "Oversold: {0}.": "Vendidos de más: {0}.",
  "Your name (optional)": "Tu nombre (opcional)",
  "Guest {0}": "Visita {0}",
  "Buy a ticket": "Comprar un boleto",
  "The money is not real.": "El dinero no es real.",
  "Buying…": "Comprando…",
  "The shop is busy. Please wait: this page will try again for you.":
    "La tienda está ocupada. Espera: esta página lo reintentará por ti.",
  "Your purchase was cancelled.": "Tu compra se canceló.",
  "All seats are reserved. One may become free again.":
    "Todos los asientos están reservados. Alguno puede quedar libre.",
  "Sold out. You have paid nothing.": "Agotado. No has pagado nada.",
  // the ticket
  "Your ticket · {0}": "Tu boleto · {0}",
  "Seat {0}": "Asiento {0}",
  "Your seat": "Tu asiento",
  "was sold": "se vendió",
  "once": "una vez",
  "{0} times": "{0} veces",
  "you": "tú",
  "The seat is yours alone.": "El asiento es solo tuyo.",
  "You share it with one person.": "Lo compartes con una persona.",
  "You share it with {0} people.": "Lo compartes con {0} personas.",
  "It may have been sold again.": "Quizá se vendió otra vez.",
  "Checking whether it is yours alone…": "Comprobando si es solo tuyo…",
};
