# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def pay() -> None:
    # en: The second click waits for the lock, and then finds the payment.
    # es: El segundo clic espera el bloqueo y luego encuentra el pago.
    # en: Real code must charge with an idempotency key,
    # en: or a retry after a crash can charge again.
    # es: El código real debe cobrar con clave de idempotencia,
    # es: o tras una caída puede cobrar otra vez.
    with shop.lock(shop.PURCHASE):
        if not shop.is_paid():
            shop.charge()
            shop.record_payment()


pay()
