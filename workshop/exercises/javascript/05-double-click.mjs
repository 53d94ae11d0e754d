// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function pay() {
  if (!(await shop.isPaid())) {
    await shop.charge();
    await shop.recordPayment();
  }
}

await pay();
