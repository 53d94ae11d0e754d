# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    # en: All buyers lock in the same order,
    # en: so they cannot wait for each other in a circle.
    # es: Todos bloquean en el mismo orden, así que no pueden esperarse en círculo.
    # en: Real code needs checked writes in one transaction:
    # en: here, a crash can sell half a cart.
    # es: El código real controla y escribe en una transacción:
    # es: aquí, una caída puede vender medio carrito.
    try:
        for event in sorted(shop.EVENTS):
            shop.lock(event)

        seats = {event: shop.read(event=event).seats for event in shop.EVENTS}
        if all(left > 0 for left in seats.values()):
            for event in shop.EVENTS:
                shop.write(seats[event] - 1, event=event)
    finally:
        for event in shop.EVENTS:
            shop.unlock(event)


buy()
