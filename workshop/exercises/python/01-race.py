# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    stock = shop.read()
    if stock.seats > 0:
        shop.write(stock.seats - 1)


buy()
