// The Spanish words of the hall and of the card statements.

/** @type {Record<string, string>} */
export default {
  "Not run yet": "Aún sin compradores",
  "The result is unknown": "No se sabe el resultado",
  "A promise is broken": "Se rompió una promesa",
  // the hall
  "Tickets sold so far": "Vendidos hasta ahora",
  "One ticket per seat": "Un boleto por asiento",
  "No ticket was sold": "No se vendió ningún boleto",
  "1 ticket too many": "1 boleto de más",
  "{0} tickets too many": "{0} boletos de más",
  "1 seat has several buyers": "1 asiento con varios dueños",
  "{0} seats have several buyers": "{0} asientos con varios dueños",
  "1 is told “sold out”": "1 recibe “agotado”",
  "{0} are told “sold out”": "{0} reciben “agotado”",
  "{0} sold, seat not known": "{0} con asiento desconocido",
  "{0} buyers got the same seat": "{0} recibieron el mismo asiento",
  "Up to {0} buyers got the same seat": "Hasta {0} en el mismo asiento",
  "{0} must share a seat": "{0} comparten asiento",
  // the card statements
  "Each buyer clicks twice…": "Cada uno hace doble clic…",
  "{0} of {1} cards charged twice": "{0} de {1} con cobro doble",
  "No card is charged twice": "Ninguna tarjeta con cobro doble",
  "no charge": "sin cobro",
};
