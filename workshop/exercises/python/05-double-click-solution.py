# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def pay() -> None:
    # en: The second click waits for the lock, and then finds the payment.
    # es: El segundo clic espera el bloqueo y luego encuentra el pago.
    shop.lock(shop.PURCHASE)
    if not shop.is_paid():
        shop.charge()
        shop.record_payment()
    shop.unlock(shop.PURCHASE)


pay()
