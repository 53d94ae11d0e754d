// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: Each attempt has the same key, so only one of them charges the card.
    // es: Cada intento lleva la misma clave, así que solo uno cobra a la tarjeta.
    // en: Real code must limit its retries,
    // en: and then keep the payment pending: the buyer may have paid.
    // es: El código real debe limitar los reintentos,
    // es: y luego dejar el pago pendiente: quizá ya se cobró.
    let purchase = shop::purchase();
    shop::lock(&purchase);
    if !shop::is_paid() {
        let mut answered = false;
        while !answered {
            answered = shop::charge(Some(&purchase));
        }
        shop::record_payment();
    }
    shop::unlock(&purchase);
}
