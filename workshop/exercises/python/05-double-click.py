# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def pay() -> None:
    if not shop.is_paid():
        shop.charge()
        shop.record_payment()


pay()
