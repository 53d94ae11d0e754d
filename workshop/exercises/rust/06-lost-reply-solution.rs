// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: Each attempt has the same key, so only one of them charges the card.
    // es: Cada intento lleva la misma clave, así que solo uno cobra a la tarjeta.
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
