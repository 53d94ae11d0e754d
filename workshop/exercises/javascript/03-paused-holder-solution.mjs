// en: shop.mjs describes all calls. Write `await` before each one.
// es: shop.mjs describe todas las llamadas. Escribe `await` antes de cada una.
import * as shop from "./shop.mjs";

async function buy() {
  // en: The shop refuses a write with an old token.
  // en: Then begin again, with a new token.
  // es: La tienda rechaza una escritura con un token antiguo.
  // es: Entonces se repite con un token nuevo.
  // en: Do not copy this yet: the token alone is not enough,
  // en: as the next exercise shows.
  // es: Aún no lo copies: con el token no basta,
  // es: como muestra el siguiente ejercicio.
  let done = false;
  while (!done) {
    const token = await shop.lock("gala");
    try {
      const stock = await shop.read();
      done = stock.seats === 0 || (await shop.write(stock.seats - 1, { token }));
    } finally {
      await shop.unlock("gala");
    }
  }
}

await buy();
