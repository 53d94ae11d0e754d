// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  await shop.lock("gala");
  const stock = await shop.read();
  if (stock.seats > 0) {
    await shop.write(stock.seats - 1);
  }
  await shop.unlock("gala");
}

await buy();
