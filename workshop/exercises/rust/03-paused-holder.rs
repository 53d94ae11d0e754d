// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;
// en: Lets the judge control the clock, so that a sleep takes no time.
// es: Deja que el juez controle el reloj, para que un sleep no tarde nada.
#[allow(unused_imports)]
use shop::std;

fn main() {
    shop::lock("gala");
    let stock = shop::read("gala", &[]);
    if stock.seats > 0 {
        shop::write("gala", stock.seats - 1, &[]);
    }
    shop::unlock("gala");
}
