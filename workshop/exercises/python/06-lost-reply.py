# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def pay() -> None:
    shop.lock(shop.PURCHASE)
    if not shop.is_paid():
        answered = False
        while not answered:
            answered = shop.charge()
        shop.record_payment()
    shop.unlock(shop.PURCHASE)


pay()
