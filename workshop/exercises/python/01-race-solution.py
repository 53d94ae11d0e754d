# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: The other buyer waits here until this one has written.
    # en: `with` then calls `unlock`.
    # es: El otro comprador espera aquí hasta que este haya escrito.
    # es: Luego `with` llama a `unlock`.
    # en: Real code must also check each write,
    # en: because a lock can expire: see docs/repair.md.
    # es: El código real debe además controlar cada escritura:
    # es: el bloqueo puede caducar (docs/repair.md).
    with shop.lock("gala"):
        stock = shop.read()
        if stock.seats > 0:
            shop.write(stock.seats - 1)


buy()
