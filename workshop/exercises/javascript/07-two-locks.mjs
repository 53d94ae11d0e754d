// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  for (const event of shop.EVENTS) {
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

  for (const event of shop.EVENTS) {
    await shop.unlock(event);
  }
}

await buy();
