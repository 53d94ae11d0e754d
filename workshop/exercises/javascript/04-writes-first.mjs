// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  let done = false;
  while (!done) {
    const token = await shop.lock("gala");
    const stock = await shop.read();
    done = stock.seats === 0 || (await shop.write(stock.seats - 1, { token }));
    await shop.unlock("gala");
  }
}

await buy();
