// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;
// en: Lets the judge control the clock, so that a sleep takes no time.
// es: Deja que el juez controle el reloj, para que un sleep no tarde nada.
#[allow(unused_imports)]
use shop::std;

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
