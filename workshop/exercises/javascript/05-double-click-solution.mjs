// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function pay() {
  // en: The second click waits for the lock, and then finds the payment.
  // es: El segundo clic espera el bloqueo y luego encuentra el pago.
  // en: Real code must charge with an idempotency key,
  // en: or a retry after a crash can charge again.
  // es: El código real debe cobrar con clave de idempotencia,
  // es: o tras una caída puede cobrar otra vez.
  await shop.lock(shop.PURCHASE);
  try {
    if (!(await shop.isPaid())) {
      await shop.charge();
      await shop.recordPayment();
    }
  } finally {
    await shop.unlock(shop.PURCHASE);
  }
}

await pay();
