// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    shop::lock("gala");
    let stock = shop::read("gala", &[]);
    if stock.seats > 0 {
        shop::write("gala", stock.seats - 1, &[]);
    }
    shop::unlock("gala");
}
