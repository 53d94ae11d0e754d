# en: shop.py describes all calls.
# es: shop.py describe todas las llamadas.
import shop


def pay() -> None:
    # en: Each attempt has the same key, so only one of them charges the card.
    # es: Cada intento lleva la misma clave, así que solo uno cobra a la tarjeta.
    # en: Real code must limit its retries,
    # en: and then keep the payment pending: the buyer may have paid.
    # es: El código real debe limitar los reintentos,
    # es: y luego dejar el pago pendiente: quizá ya se cobró.
    with shop.lock(shop.PURCHASE):
        if not shop.is_paid():
            answered = False
            while not answered:
                answered = shop.charge(key=shop.PURCHASE)
            shop.record_payment()


pay()
