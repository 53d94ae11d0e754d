// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function pay() {
  // en: Each attempt has the same key, so only one of them charges the card.
  // es: Cada intento lleva la misma clave, así que solo uno cobra a la tarjeta.
  await shop.lock(shop.PURCHASE);
  if (!(await shop.isPaid())) {
    let answered = false;
    while (!answered) {
      answered = await shop.charge({ key: shop.PURCHASE });
    }
    await shop.recordPayment();
  }
  await shop.unlock(shop.PURCHASE);
}

await pay();
