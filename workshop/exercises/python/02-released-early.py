# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    shop.lock("gala")
    stock = shop.read()
    shop.unlock("gala")

    if stock.seats > 0:
        shop.lock("gala")
        shop.write(stock.seats - 1)
        shop.unlock("gala")


buy()
