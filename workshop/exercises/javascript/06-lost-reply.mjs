// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function pay() {
  await shop.lock(shop.PURCHASE);
  if (!(await shop.isPaid())) {
    let answered = false;
    while (!answered) {
      answered = await shop.charge();
    }
    await shop.recordPayment();
  }
  await shop.unlock(shop.PURCHASE);
}

await pay();
