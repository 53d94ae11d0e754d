// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function pay() {
  // en: The second click waits for the lock, and then finds the payment.
  // es: El segundo clic espera el bloqueo y luego encuentra el pago.
  await shop.lock(shop.PURCHASE);
  if (!(await shop.isPaid())) {
    await shop.charge();
    await shop.recordPayment();
  }
  await shop.unlock(shop.PURCHASE);
}

await pay();
