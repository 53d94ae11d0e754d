// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function pay() {
  // en: Each attempt has the same key, so only one of them charges the card.
  // es: Cada intento lleva la misma clave, así que solo uno cobra a la tarjeta.
  // en: Real code must limit its retries,
  // en: and then keep the payment pending: the buyer may have paid.
  // es: El código real debe limitar los reintentos,
  // es: y luego dejar el pago pendiente: quizá ya se cobró.
  await shop.lock(shop.PURCHASE);
  try {
    if (!(await shop.isPaid())) {
      let answered = false;
      while (!answered) {
        answered = await shop.charge({ key: shop.PURCHASE });
      }
      await shop.recordPayment();
    }
  } finally {
    await shop.unlock(shop.PURCHASE);
  }
}

await pay();
