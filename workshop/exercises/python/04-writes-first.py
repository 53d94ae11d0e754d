# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    done = False
    while not done:
        token = shop.lock("gala")
        stock = shop.read()
        done = stock.seats == 0 or shop.write(stock.seats - 1, token=token)
        shop.unlock("gala")


buy()
