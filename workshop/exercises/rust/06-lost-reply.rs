// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    let purchase = shop::purchase();
    shop::lock(&purchase);
    if !shop::is_paid() {
        let mut answered = false;
        while !answered {
            answered = shop::charge(None);
        }
        shop::record_payment();
    }
    shop::unlock(&purchase);
}
