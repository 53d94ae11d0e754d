# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def buy() -> None:
    for event in shop.EVENTS:
        shop.lock(event)

    seats = {event: shop.read(event=event).seats for event in shop.EVENTS}
    if all(left > 0 for left in seats.values()):
        for event in shop.EVENTS:
            shop.write(seats[event] - 1, event=event)

    for event in shop.EVENTS:
        shop.unlock(event)


buy()
