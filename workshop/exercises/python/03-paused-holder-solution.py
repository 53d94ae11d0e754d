# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: The shop refuses a write with an old token.
    # en: Then begin again, with a new token.
    # es: La tienda rechaza una escritura con un token antiguo.
    # es: Entonces se repite con un token nuevo.
    # en: Do not copy this yet: the token alone is not enough,
    # en: as the next exercise shows.
    # es: Aún no lo copies: con el token no basta,
    # es: como muestra el siguiente ejercicio.
    done = False
    while not done:
        with shop.lock("gala") as token:
            stock = shop.read()
            done = stock.seats == 0 or shop.write(stock.seats - 1, token=token)


buy()
