// The sentences of `../rejections.js` in Spanish.

/** @type {Record<string, string>} */
export default {
  "The shop cannot accept one of these values.": "La tienda no acepta uno de estos valores.",
  "Faults are turned off in this shop.": "Los fallos están desactivados en esta tienda.",
  "The shop is busy. Try again.": "La tienda está ocupada. Inténtalo de nuevo.",
  "A response was lost, so the result is unknown. Try again without changes.":
    "Se perdió una respuesta, así que no se conoce el resultado. Repite sin cambios.",
  "The database is busy or does not respond. Try again.":
    "La base de datos está ocupada o no responde. Inténtalo de nuevo.",
  "A fault was injected on purpose.": "Se provocó un fallo a propósito.",
  "The card was declined. Nothing was charged.": "La tarjeta fue rechazada. No se cobró nada.",
  "The shop does not have this event.": "La tienda no tiene este evento.",
  "The shop does not have this purchase.": "La tienda no tiene esta compra.",
  "Your earlier attempt has created an event after all. Press the button again to create this one too.":
    "Tu intento anterior sí creó un evento. Pulsa el botón otra vez para crear también este.",
  "Sold out. Nothing was bought.": "No quedan suficientes asientos libres. No se compró nada.",
  "The seat reservation expired. Buy again.": "La reserva caducó antes de confirmarse. Compra otra vez.",
  "Your purchase was cancelled. Nothing was charged.": "Tu compra se canceló. No se cobró nada.",
  "This purchase is still in progress.": "Esta compra sigue en curso.",
  "This purchase key belongs to another order. Retry that one without changes: a new key charges again.":
    "Esta clave ya tiene otra compra. Reinténtala sin cambios: una clave nueva cobra otra vez.",
  "This buyer would exceed the event’s ticket limit.":
    "El comprador superaría el límite de boletos de este evento.",
  "The shop rejected this purchase. Nothing was charged.": "La tienda rechazó esta compra. No se cobró nada.",
  "Too many requests for this order are in progress. Try again.":
    "Hay demasiadas peticiones de este pedido en curso. Inténtalo de nuevo.",
  "Other buyers changed the stock during each attempt. Try again.":
    "Otros compradores cambiaron el inventario en cada intento. Inténtalo de nuevo.",
  "The lock was not granted in time. Try again.": "El bloqueo no se concedió a tiempo. Inténtalo de nuevo.",
  "The lock cluster did not grant the lock. Check its members.":
    "El clúster de bloqueo no concedió el bloqueo. Revisa sus miembros.",
  "This strategy needs a server that is missing or does not respond.":
    "Esta estrategia necesita un servidor que falta o no responde.",
  "This step is not possible now.": "Este paso no es posible ahora.",
  "Another round is running. Wait until it ends.": "Ya hay una ronda en curso. Espera a que termine.",
  "The presenter is selling this event step by step. Nothing was done.":
    "El presentador vende este evento paso a paso. No se hizo nada.",
  "This event has too many purchases for an audit.": "El evento tiene demasiadas compras para una auditoría.",
  "Other audits are in progress. Try again.": "Hay otras auditorías en curso. Inténtalo de nuevo.",
  "Some instances did not respond. Try again.": "Algunas instancias no respondieron. Inténtalo de nuevo.",
  "The checkout service does not respond.": "El servicio de compras no responde.",
  "The inventory service does not respond.": "El servicio de inventario no responde.",
  "The billing service does not respond.": "El servicio de facturación no responde.",
  "The payment gateway does not respond.": "La pasarela de pago no responde.",
  "The limit is 1 ticket per buyer.": "El límite es de 1 boleto por comprador.",
  "The limit is {0} tickets per buyer.": "El límite es de {0} boletos por comprador.",
  "The shop cannot accept this name. Write a shorter or simpler one.":
    "La tienda no acepta este nombre. Escribe uno más corto o más sencillo.",
  "The total price is too high. Order fewer tickets.":
    "El precio total es demasiado alto. Pide menos boletos.",
};
