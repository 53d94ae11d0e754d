# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: The shop refuses the write if the version has changed since the read.
    # es: La tienda rechaza la escritura si la versión cambió desde la lectura.
    done = False
    while not done:
        token = shop.lock("gala")
        stock = shop.read()
        done = stock.seats == 0 or shop.write(stock.seats - 1, token=token, version=stock.version)
        shop.unlock("gala")


buy()
