// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  // en: The other buyer waits here until this one has written.
  // es: El otro comprador espera aquí hasta que este haya escrito.
  // en: Real code must also check each write,
  // en: because a lock can expire: see docs/repair.md.
  // es: El código real debe además controlar cada escritura:
  // es: el bloqueo puede caducar (docs/repair.md).
  await shop.lock("gala");
  try {
    const stock = await shop.read();
    if (stock.seats > 0) {
      await shop.write(stock.seats - 1);
    }
  } finally {
    await shop.unlock("gala");
  }
}

await buy();
