# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: The shop refuses the write if the version has changed since the read.
    # es: La tienda rechaza la escritura si la versión cambió desde la lectura.
    # en: Real code must also limit its retries,
    # en: and give each purchase an idempotency key.
    # es: El código real debe además limitar los reintentos y dar
    # es: a cada compra una clave de idempotencia.
    done = False
    while not done:
        with shop.lock("gala") as token:
            stock = shop.read()
            done = stock.seats == 0 or shop.write(stock.seats - 1, token=token, version=stock.version)


buy()
