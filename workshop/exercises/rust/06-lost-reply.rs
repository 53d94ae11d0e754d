// en: shop.rs describes all calls.
// es: shop.rs describe todas las llamadas.
mod shop;
// en: Lets the judge control the clock, so that a sleep takes no time.
// es: Deja que el juez controle el reloj, para que un sleep no tarde nada.
#[allow(unused_imports)]
use shop::std;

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
