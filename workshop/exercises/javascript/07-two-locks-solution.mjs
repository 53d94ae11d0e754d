// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  // en: All buyers lock in the same order,
  // en: so they cannot wait for each other in a circle.
  // es: Todos bloquean en el mismo orden, así que no pueden esperarse en círculo.
  // en: Real code needs checked writes in one transaction:
  // en: here, a crash can sell half a cart.
  // es: El código real controla y escribe en una transacción:
  // es: aquí, una caída puede vender medio carrito.
  try {
    for (const event of [...shop.EVENTS].sort()) {
      await shop.lock(event);
    }

    /** @type {Record<string, number>} */
    const seats = {};
    for (const event of shop.EVENTS) {
      seats[event] = (await shop.read({ event })).seats;
    }
    if (Object.values(seats).every((left) => left > 0)) {
      for (const event of shop.EVENTS) {
        await shop.write(seats[event] - 1, { event });
      }
    }
  } finally {
    for (const event of shop.EVENTS) {
      await shop.unlock(event);
    }
  }
}

await buy();
