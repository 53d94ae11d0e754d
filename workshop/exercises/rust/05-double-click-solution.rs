// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    // en: The second click waits for the lock, and then finds the payment.
    // es: El segundo clic espera el bloqueo y luego encuentra el pago.
    // en: Real code must charge with an idempotency key,
    // en: or a retry after a crash can charge again.
    // es: El código real debe cobrar con clave de idempotencia,
    // es: o tras una caída puede cobrar otra vez.
    let purchase = shop::purchase();
    shop::lock(&purchase);
    if !shop::is_paid() {
        shop::charge(None);
        shop::record_payment();
    }
    shop::unlock(&purchase);
}
