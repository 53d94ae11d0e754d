# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: One lock covers the read, the decision and the write.
    # es: Un solo bloqueo cubre la lectura, la decisión y la escritura.
    shop.lock("gala")
    stock = shop.read()
    if stock.seats > 0:
        shop.write(stock.seats - 1)
    shop.unlock("gala")


buy()
