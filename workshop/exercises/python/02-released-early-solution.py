# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: One lock covers the read, the decision and the write.
    # es: Un solo bloqueo cubre la lectura, la decisión y la escritura.
    # en: Real code must also check each write,
    # en: because a lock can expire: see docs/repair.md.
    # es: El código real debe además controlar cada escritura:
    # es: el bloqueo puede caducar (docs/repair.md).
    with shop.lock("gala"):
        stock = shop.read()
        if stock.seats > 0:
            shop.write(stock.seats - 1)


buy()
