# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: The other buyer waits here until this one has written.
    # es: El otro comprador espera aquí hasta que este haya escrito.
    shop.lock("gala")
    stock = shop.read()
    if stock.seats > 0:
        shop.write(stock.seats - 1)
    shop.unlock("gala")


buy()
