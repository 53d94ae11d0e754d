// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;

fn main() {
    let mut done = false;
    while !done {
        let token = shop::lock("gala");
        let stock = shop::read("gala", &[]);
        let checks = [shop::Token(token)];
        done = stock.seats == 0 || shop::write("gala", stock.seats - 1, &checks);
        shop::unlock("gala");
    }
}
