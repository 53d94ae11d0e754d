// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    if !shop::is_paid() {
        shop::charge(None);
        shop::record_payment();
    }
}
