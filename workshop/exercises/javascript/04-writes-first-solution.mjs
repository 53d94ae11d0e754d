// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  // en: The shop refuses the write if the version has changed since the read.
  // es: La tienda rechaza la escritura si la versión cambió desde la lectura.
  // en: Real code must also limit its retries,
  // en: and give each purchase an idempotency key.
  // es: El código real debe además limitar los reintentos y dar
  // es: a cada compra una clave de idempotencia.
  let done = false;
  while (!done) {
    const token = await shop.lock("gala");
    try {
      const stock = await shop.read();
      done = stock.seats === 0 || (await shop.write(stock.seats - 1, { token, version: stock.version }));
    } finally {
      await shop.unlock("gala");
    }
  }
}

await buy();
